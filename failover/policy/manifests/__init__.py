"""Reads each application's folder of Kubernetes manifests. A folder is accepted or rejected as a whole, independently of others.

An error in manifests does not invalidate the policy. Messages and events never quote manifest values, which may be secret.
"""

from failover.policy.manifests.effective import LoadedManifests, read_all
from failover.policy.manifests.folder import files_below

__all__ = ["LoadedManifests", "files_below", "read_all"]
