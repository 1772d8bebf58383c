"""Cloudflare, through its SDK: the extra `failover[cloudflare]`."""
