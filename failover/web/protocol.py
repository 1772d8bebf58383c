"""The messages between the controller, vantages and clusters, with their paths, headers and limits."""

from dataclasses import dataclass

from failover.model.codec import later
from failover.model.kept_connections import KeptOrder
from failover.model.observation import ProbeDefinition, Reference
from failover.model.packed_checks import PackedChecks

REPORT_BYTES_MAX = 1024 * 1024
OBSERVATIONS_PER_REPORT_MAX = 500
"""So many observations fit into REPORT_BYTES_MAX with every field at its longest. A larger report would be refused for
ever.
"""
DETAIL_MAX = 256
"""Characters of an observation's detail."""
PROBES_PATH = "/v1/vantage/probes"
REPORT_PATH = "/v1/vantage/report"
HEARTBEAT_PATH = "/v1/heartbeat"
SEED_PATH = "/v1/seed"
COMMAND_PATH = "/v1/commands"
VANTAGE_HEADER = "X-Failover-Vantage"
LEADER_HEADER = "X-Failover-Other-Acts"
"""Sent with a report if another controller has just claimed to be leader. A header, because older controllers reject new fields."""
CHECKS_HEADER = "X-Failover-Checks"
"""Sent with a probe list request if the vantage supports checks. The earliest vantages reject a list with a new field."""
CLUSTER_HEADER = "X-Failover-Cluster"


@dataclass(frozen=True, slots=True, kw_only=True)
class ProbeList:
    """The probes that a vantage sends, without secrets. `interval_s` and `timeout_s` also apply to its references."""

    generation: str
    acting: bool
    journal_head: int
    journal_mark: str
    interval_s: float
    timeout_s: float
    jitter: float
    allow_cidrs: tuple[str, ...]
    definitions: tuple[ProbeDefinition, ...]
    references: tuple[Reference, ...]
    by_name: tuple[ProbeDefinition, ...] = later(())
    """Requests to applications through their DNS names. An older vantage ignores this field and still votes."""
    kept: KeptOrder | None = later(None)
    """The connections to keep during a drill. A vantage of an earlier release skips this field too."""
    checks: tuple[PackedChecks, ...] = later(())
    """The inferred checks of applications. Only a vantage that sends `CHECKS_HEADER` gets them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Heartbeat:
    """A sign of life from inside a cluster (H)."""

    boot_id: str
    sequence: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ReportReceipt:
    """The answer to a report: how many observations were accepted, and what is in force now."""

    taken: int
    generation: str
    acting: bool
    journal_head: int
    journal_mark: str
    kept: str = later("")
    """The version of the list's `kept`. A vantage that holds another one fetches the list at once."""
