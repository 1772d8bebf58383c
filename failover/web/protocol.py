"""Defines the HTTP messages that vantages and clusters exchange with a controller, with their paths, headers and limits.

A vantage fetches a `ProbeList`, posts reports of its probe results (observations), and gets a `ReportReceipt` for each report.
`later(default)` marks a field that was added in a later version, and is omitted from the JSON while it has its default.
"""

from dataclasses import dataclass

from failover.model.bursts import BurstOrder
from failover.model.codec import later
from failover.model.kept_connections import KeptOrder
from failover.model.observation import ProbeDefinition, Reference
from failover.model.packed_checks import PackedChecks
from failover.model.rechecks import Look

REPORT_BYTES_MAX = 1024 * 1024
OBSERVATIONS_PER_REPORT_MAX = 500
"""This many observations fit into REPORT_BYTES_MAX with every field at its longest. A larger report would never be accepted."""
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
OPTIONS_HEADER = "X-Failover-Probe-Options"
"""Sent with a probe list request if the vantage supports `ProbeDefinition.options`. Other vantages get no such probe."""
NEW_FIELDS_HEADER = "X-Failover-New-Fields"
"""Sent with a probe list if the controller skips unknown fields. The earliest controllers reject a report that has one."""
CLUSTER_HEADER = "X-Failover-Cluster"


@dataclass(frozen=True, slots=True, kw_only=True)
class ProbeList:
    """Tells a vantage which probes to send. It contains no secrets.

    `generation` identifies the active policy. `acting`: the answering controller is the leader. `journal_head`, `journal_mark`:
    the leader's last journal entry, or 0 from a standby; the vantage reports them back, so that lost entries are
    noticed. `references`: addresses with which the vantage tests its own network; `interval_s` and `timeout_s` apply
    to them too.
    """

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
    """The keep-alive connections to hold open during a drill. An older vantage ignores this field too."""
    checks: tuple[PackedChecks, ...] = later(())
    """Requests that failover has inferred for testing applications. Only a vantage that sends `CHECKS_HEADER` gets them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Heartbeat:
    """A sign of life from inside a cluster. `boot_id` is new at each start of the sender, and `sequence` counts its heartbeats."""

    boot_id: str
    sequence: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ReportReceipt:
    """The controller's answer to a report. `taken`: how many observations it accepted. The other fields are as in `ProbeList`."""

    taken: int
    generation: str
    acting: bool
    journal_head: int
    journal_mark: str
    kept: str = later("")
    """The current version of `ProbeList.kept`. A vantage that has another version fetches the list at once."""
    bursts: BurstOrder | None = later(None)
    """The probes to repeat now. Only the leader sends it, and only to a vantage that sends `CHECKS_HEADER`."""
    looks: tuple[Look, ...] = later(())
    """The endpoints to recheck at once. Every controller sends its own, to the same vantages."""
