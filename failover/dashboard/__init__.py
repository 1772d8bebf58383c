"""Renders the live status page and the reports of incidents and runs, using only the store.

The dashboard runs in its own process, is read-only, and loads nothing from other hosts.
"""
