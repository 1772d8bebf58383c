"""`make e2e`: failover on real Kubernetes nodes, judged by real clients. docs/development/real-nodes.md describes the rig and the scenarios."""
