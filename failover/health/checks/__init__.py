"""Judges whether an application answers requests in a cluster: `serving`, `failing` or `unverified`.

A "check" is the vantages' request for one DNS name at one cluster. No cluster's verdict depends on checks, so a check never
starts an automatic move. This package is pure: no clocks and no I/O.
"""
