"""Starts drills, conducts them, and measures real incidents by the same requests."""
