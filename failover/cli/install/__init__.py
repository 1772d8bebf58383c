"""Implements `failover install` and `failover uninstall`, using the user's own permissions.

The installation's state is read from the clusters. Each step compares before it changes anything, so repeating an interrupted
command finishes the work.
"""
