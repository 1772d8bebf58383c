"""Renders the live status page and run reports as HTML, using only the store.

The dashboard runs in its own process, is read-only, and loads nothing from other hosts.
"""
