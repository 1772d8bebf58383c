"""Reads an application's folder of Kubernetes manifests: each folder whole or not at all, and by itself.

What is wrong with manifests is no error of the policy. No sentence and no event quotes a value of theirs: it may be secret.
"""

from failover.policy.manifests.folder import files_below
from failover.policy.manifests.in_force import LoadedManifests, read_all

__all__ = ["LoadedManifests", "files_below", "read_all"]
