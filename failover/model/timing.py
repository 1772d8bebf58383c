"""The policy's timing settings for probes, outage confirmation, cluster inventories and the leader's lease. `_s` means seconds."""

from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property

from failover.model.codec import later
from failover.model.objective import Objective


class Profile(StrEnum):
    """Named sets of timings; `docs/reference/policy/fleet.md` lists them."""

    BALANCED = "balanced"
    FAST = "fast"


@dataclass(frozen=True, kw_only=True)
class Timing:
    """Intervals, limits and waits. The defaults are those of the profile `balanced`; the policy loader checks how they relate.

    * `interval_s`, `jitter`, `timeout_s`: the timing of probes.
    * `fall`, `rise`: the failed or successful probes in a row after which a vantage votes down or up.
    * `confirm_s`: how long an outage must last before automation acts. `confirm_without_dissent_s` applies while the quorum
    needs every reporting vantage, so that none is left to contradict it.
    * `suspend_after_s`: the policy's explicit `confirm`, for which a suspension waits too; otherwise 0.
    * `hold_down_*`: when a cluster counts as flapping, and for how long it then receives no replicas.
    * `stable_s`: how long a region must be healthy before a failback.
    * `objective`: the errors and latency that still count as healthy.
    """

    profile: Profile = Profile.BALANCED
    interval_s: float = 5.0
    jitter: float = 0.1
    timeout_s: float = 3.0
    fall: int = 3
    rise: int = 6
    confirm_s: float = 30.0
    confirm_without_dissent_s: float = 30.0
    suspend_after_s: float = later(0.0)
    inventory_interval_s: float = 10.0
    inventory_max_age_s: float = 30.0
    lease_s: float = 15.0
    lease_renew_s: float = 5.0
    lease_margin_s: float = 5.0
    hold_down_changes: int = 3
    hold_down_window_s: float = 600.0
    hold_down_base_s: float = 300.0
    hold_down_max_s: float = 21600.0
    stable_s: float = 1800.0
    objective: Objective = field(default_factory=Objective)

    @cached_property
    def evidence_max_age_s(self) -> float:
        """Evidence and votes are fresh for two intervals and the timeout (I2)."""
        return 2 * self.interval_s + self.timeout_s
