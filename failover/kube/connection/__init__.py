"""The way to one API server: kubeconfigs, credentials, proxies, requests and their errors. It knows no workloads."""
