"""Starts and runs drills, and measures recovery from real incidents with the same test requests."""
