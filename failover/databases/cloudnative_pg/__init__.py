"""The CloudNativePG driver. Roles and fencing use the Cluster resource, and WAL positions come from the API server's pod proxy."""
