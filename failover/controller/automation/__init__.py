"""Automatic decisions: the response to an outage (`loop.py`), and the jobs that `jobs.py` runs.

This package changes no cluster or zone itself. It opens runs, which `controller/runs/` carries out.
"""
