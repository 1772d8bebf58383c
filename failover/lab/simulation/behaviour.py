"""How the applications of a simulated fleet behave under load, and how their team monitors them."""

from dataclasses import dataclass, replace
from math import ceil, inf
from random import Random

from failover.model.codec import later

from .load_effects import Strain

HEALTH_PATH = "/healthz"
"""This path uses no dependency, so it can pass while every page fails."""
HEADROOM_RANGE = (1.1, 2.0)
START_MAX_S = 120.0
HEALTH_PATH_SHARE, OBJECTIVE_SHARE = 0.3, 0.5
"""The fractions of seeds whose probe asks `HEALTH_PATH`, and whose policy limits latency."""
OBJECTIVE_MS = 1000.0
ADAPTIVE_SHARES = {"shop": 0.6, "ledger": 0.4}
"""The fraction of seeds in which each application has `traffic: adaptive`. For `ledger`, with its single writer, that only returns clients."""
STATED_LOAD_SHARE, STATED_LOAD_ERROR = 1 / 3, 0.25
"""The fraction of seeds whose policy states its load, and by how much of the true load it may be wrong."""
HOT_HEADROOM_RANGE = (1.05, 1.4)
"""The controller assumes 1.5, and at least 1.2 where it is cautious."""
HOT_COLLAPSE_SHARE, HOT_RETRY_SHARE, HOT_RETRIES = 0.5, 0.5, 2
HOT_CPU_RANGE = (0.4, 0.8)


@dataclass(frozen=True, slots=True, kw_only=True)
class Behaviour:
    """Scenarios, and saved seeds that name no behaviour, rely on these defaults."""

    headroom: float = 1.5
    """The multiple of its usual load that a replica carries. Further requests fail."""
    start_s: float = 1.0
    """How long a new pod takes to become ready."""
    probes_feel_load: bool = False
    """Whether a vantage's requests fail for too few replicas, as those of clients do."""
    probe_path: str = "/shop"
    objective_ms: float | None = None
    """The policy's latency objective. Clients give up after this time, or else after the probes' timeout."""
    adaptive: tuple[str, ...] = later(())
    """The applications with `traffic: adaptive`."""
    stated_utilisation: float | None = later(None)
    """The usual utilisation according to the policy, from 0 to 1. The true one is 1 / `headroom`."""
    faults_wait_for_clients: bool = later(False)
    """Whether the times of faults count from the clients' arrival, and not from second 0. Slow pods delay the first deploy."""
    collapses: bool = later(False)
    """Whether overloaded replicas soon answer nobody."""
    retries: int = later(0)
    """The further attempts that a client makes at the same address after a failure."""
    cpu_at_limit: float | None = later(None)
    """The CPU utilisation that autoscalers report for a replica that carries all it can. None if they report none."""

    @property
    def is_possible(self) -> bool:
        numbers = (self.headroom, self.start_s, self.objective_ms, self.cpu_at_limit)
        if self.stated_utilisation is not None and not 0 < self.stated_utilisation <= 1:
            return False
        return all(one is None or 0 < one < inf for one in numbers) and self.probe_path.startswith("/")

    def new_strain(self) -> Strain:
        return Strain(collapses=self.collapses, retries=self.retries)

    def safe_floor(self, floor: int) -> int:
        """Raise a policy's `floor` so that it permits no overload. From a headroom of 1.5, the planner's two thirds suffice."""
        return max(floor, ceil(100 / max(1.0, self.headroom))) if self.headroom < 1.5 else floor

    def __str__(self) -> str:
        objective = f"{self.objective_ms:g} ms" if self.objective_ms else "none"
        return (
            f"headroom {self.headroom:g}, pods start in {self.start_s:g} s, "
            f"the probe asks {self.probe_path}, latency objective {objective}"
            + "".join(f", {name} is adaptive" for name in self.adaptive)
            + (f", stated utilisation {self.stated_utilisation:.0%}" if self.stated_utilisation else "")
            + (", replicas collapse" if self.collapses else "")
            + (f", clients retry {self.retries} times" if self.retries else "")
            + (f", {self.cpu_at_limit:.0%} CPU at the limit" if self.cpu_at_limit else "")
        )


PLAIN_BEHAVIOUR = Behaviour()


def draw_behaviour(seed: int) -> Behaviour:
    """Draw the behaviour of a seed. Start times are even on a logarithmic scale: half of them are above 11 s."""
    dice = Random(f"behaviour/{seed}")  # noqa: S311 - reproducible, not secret
    headroom = round(dice.uniform(*HEADROOM_RANGE), 2)
    return Behaviour(
        headroom=headroom,
        start_s=round(START_MAX_S ** dice.random(), 1),
        probes_feel_load=True,
        probe_path=HEALTH_PATH if dice.random() < HEALTH_PATH_SHARE else PLAIN_BEHAVIOUR.probe_path,
        objective_ms=OBJECTIVE_MS if dice.random() < OBJECTIVE_SHARE else None,
        adaptive=tuple(name for name, share in ADAPTIVE_SHARES.items() if dice.random() < share),
        stated_utilisation=_draw_stated_utilisation(seed, headroom),
        faults_wait_for_clients=True,
    )


def draw_hot_behaviour(seed: int) -> Behaviour:
    """Draw replicas that suit none of the controller's assumptions. Their limit is not the CPU, but memory or connections."""
    dice = Random(f"hot/{seed}")  # noqa: S311 - reproducible, not secret
    headroom = round(dice.uniform(*HOT_HEADROOM_RANGE), 2)
    return replace(
        draw_behaviour(seed),
        headroom=headroom,
        stated_utilisation=_draw_stated_utilisation(seed, headroom),
        collapses=dice.random() < HOT_COLLAPSE_SHARE,
        retries=HOT_RETRIES if dice.random() < HOT_RETRY_SHARE else 0,
        cpu_at_limit=round(dice.uniform(*HOT_CPU_RANGE), 2),
    )


def _draw_stated_utilisation(seed: int, headroom: float) -> float | None:
    """A headroom of 1.25 is a utilisation of 80 %, which a policy states as 60 to 100 %."""
    dice = Random(f"stated-load/{seed}")  # noqa: S311 - reproducible, not secret
    if dice.random() >= STATED_LOAD_SHARE:
        return None
    error = dice.uniform(-STATED_LOAD_ERROR, STATED_LOAD_ERROR)
    return min(1.0, round((1 + error) / headroom, 2))
