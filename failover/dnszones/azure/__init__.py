"""Azure, through its SDKs: the extra `failover[azure]`."""
