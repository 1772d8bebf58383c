"""The controller's RBAC permissions in a cluster: which it needs, how they are granted, and how they are checked."""
