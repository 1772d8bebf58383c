"""Plans the moves of applications away from clusters.

An evacuation leaves a dead cluster, and a drain a healthy one. Steering moves traffic away but leaves the cluster's workloads
running. Pre-scaling starts replicas elsewhere before an outage is confirmed.
"""
