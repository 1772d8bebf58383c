"""failover beside the real Argo CD, Flux and Helm."""
