"""The scratch DNS names on which `failover dns selftest` works. No application may publish such a name (I14)."""

from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName

SCRATCH = ApplicationName("failover-selftest")
"""The label below a zone's apex, and the application of its fence. It has no underscore: BIND refuses addresses under one."""


def scratch_root(apex: str) -> str:
    """The absolute name below which a zone's scratch names lie."""
    return f"{SCRATCH}.{absolute_name(apex)}"


def is_scratch(name: str, apex: str) -> bool:
    return f".{absolute_name(name)}".endswith(f".{scratch_root(apex)}")
