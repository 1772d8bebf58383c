"""Plans DNS record changes: removing and adding clusters, and returning traffic in stages."""
