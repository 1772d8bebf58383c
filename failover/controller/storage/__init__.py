"""Saves and loads what outlives a restart: in the store, and as copies in the clusters. The store's adapters are in `failover/store/`."""
