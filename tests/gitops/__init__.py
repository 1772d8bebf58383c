"""failover beside real delivery tools."""
