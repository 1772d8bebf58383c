"""Decides which failing clusters get more replicas, and judges whether those helped.

Pure functions of an `OverloadSituation`. `planner/moves/scale_up.py` turns their counts into plans.
"""
