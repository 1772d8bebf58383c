"""Periodic checks that report monitoring gaps, drift, overwritten replica counts, missing objects and pending deploys or
deletions.
"""
