"""The list of obstacles: faults that make a move useless although its plan is complete.

`validate --live`, the forecast, `status` and the planning of planned moves all read this list, through `planner/obstacles.py`.
A fault that shows in the plan itself, such as a missing workload or a record that failover cannot write, is not on it.

To add an obstacle, add its kind here. If only a check of a zone, cluster or database can find it, let that check set
`PermissionProblem.defeats`. Then add a case to `tests/controller/test_obstacles.py`.
"""

from enum import Enum, StrEnum, auto

from failover.model.values import value_type


class ObstacleKind(StrEnum):
    """Reasons why moving replicas or DNS records would fail. The status stores these values."""

    REVERTED_REPLICAS = "reverted-replicas"
    """A delivery tool sets the replica count back, and the cluster holds no counts."""
    SCALING_REFUSED = "scaling-refused"
    """The cluster denies the change: a permission or the fence is missing, or an admission policy objects."""
    NO_ZONE = "no-zone"
    """No DNSZone of the policy contains the DNS name."""
    OTHER_OWNER = "other-owner"
    """Another tool, such as external-dns, writes the DNS name, and restores it."""
    UPDATES_REFUSED = "updates-refused"
    """The name server or the provider denies changes of the DNS name."""
    DELEGATED = "delegated"
    """Clients ask other name servers for the DNS name."""
    FOREIGN_RECORD = "foreign-record"
    """The DNS name points to no cluster of the policy."""
    UNMOVED_RECORD = "unmoved-record"
    """A record that no run changes, such as an HTTPS record or an unadopted AAAA record, leads clients of the DNS name to a cluster."""
    ROLE_CHANGE_REFUSED = "role-change-refused"
    """A database member lets failover read, but neither promote nor demote it."""


class Likelihood(Enum):
    """Only a certain obstacle refuses a move, or appears in the status."""

    CERTAIN = auto()
    UNKNOWN = auto()
    """A fact could not be read, and the answer depends on it. The forecast is `unknown`."""
    SUSPECTED = auto()
    """The forecast mentions it, and keeps its answer."""


@value_type
class ObstacleScope:
    """The DNS names, workloads or database members that a problem of a zone, cluster or database blocks.

    `subject`: one DNS name (absolute), workload (`kind/namespace/name`) or database member's cluster; "" for all of them. `record_type`: "" for every
    type of that DNS name. `clusters`: where an unmoved record leads, if that is known. `application`: set if only its
    DNS names are concerned.
    """

    kind: ObstacleKind
    subject: str = ""
    record_type: str = ""
    clusters: tuple[str, ...] = ()
    application: str = ""
