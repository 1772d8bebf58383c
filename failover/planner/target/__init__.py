"""Computes the target: the replica count that each workload should have in each cluster.

The target follows from the policy, the baseline (the replicas of normal operation), the moves awaiting failback, and the
fleet's current free capacity and health. This package never reads a run.
"""
