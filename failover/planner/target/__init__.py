"""The target: the replicas that each workload should have in each cluster.

It follows from the policy, the resting replicas, the open moves, and the fleet's present room and health. Nothing here reads a run.
"""
