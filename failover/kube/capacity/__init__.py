"""How many more replicas fit into a cluster: nodes, requests, quotas, scheduling rules and node autoscalers."""
