"""Connects to one API server: kubeconfigs, credentials, proxies, requests and their errors. Has no knowledge of workloads."""
