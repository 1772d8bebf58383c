"""How fast a fleet is probed and judged. Durations are in seconds (`_s`)."""

from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property

from failover.model.objective import Objective


class Profile(StrEnum):
    """Named sets of timings; `docs/reference/policy.md` lists them."""

    BALANCED = "balanced"
    FAST = "fast"


@dataclass(frozen=True, kw_only=True)
class Timing:
    """Intervals, limits and waits. The defaults are those of the profile `balanced`; the loader checks how they relate."""

    profile: Profile = Profile.BALANCED
    interval_s: float = 5.0
    jitter: float = 0.1
    timeout_s: float = 3.0
    fall: int = 3
    rise: int = 6
    confirm_s: float = 30.0
    confirm_without_dissent_s: float = 30.0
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
