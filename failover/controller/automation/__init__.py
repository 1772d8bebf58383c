"""What the controller decides by itself: the answer to an outage (`loop.py`), and the jobs that `jobs.py` runs.

Nothing here changes a cluster or a zone. It opens runs, and `controller/runs/` carries them out.
"""
