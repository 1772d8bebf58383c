"""The temporary (`scratch`) DNS names with which `failover dns selftest` tests a DNS provider.

In the zone `example.com`, they lie under `failover-selftest.example.com`. No application may publish such a name (invariant
I14).
"""

from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName

SCRATCH = ApplicationName("failover-selftest")
"""The DNS label of the test names, which also serves as the application name in the test's fence (a TXT record that blocks former
leaders). It has no underscore, because BIND refuses address records under one.
"""


def scratch_root(apex: str) -> str:
    """The absolute name below which a zone's scratch names lie."""
    return f"{SCRATCH}.{absolute_name(apex)}"


def is_scratch(name: str, apex: str) -> bool:
    return f".{absolute_name(name)}".endswith(f".{scratch_root(apex)}")
