"""Plans the moves away from clusters: evacuation, steering, drain, and the replicas that start before a loss is confirmed."""
