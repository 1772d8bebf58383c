"""Reads policy files: YAML documents, checks with `file:line:column`, JSON Schema, and the compiled Policy.

Reads only the files that it is given. Never asks a cluster or a name server: `failover validate --live` does that.
"""

from failover.policy.files import find_ignored_files, policy_files
from failover.policy.loader import LoadResult, load, load_directory

__all__ = ["LoadResult", "find_ignored_files", "load", "load_directory", "policy_files"]
