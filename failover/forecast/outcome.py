"""The results of a forecast: for one application after one loss, for one loss, and for the fleet."""

from collections.abc import Mapping
from dataclasses import field
from enum import StrEnum

from failover.forecast.witnesses import Witnesses
from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.policy import Application, WorkloadRef
from failover.model.resources import Resources
from failover.model.values import value_type
from failover.planner.databases.surviving import LostWriter


class Answer(StrEnum):
    """Whether an application is served again after a loss. The best answer comes first."""

    AUTOMATIC = "automatic"
    PERSON = "person"
    UNKNOWN = "unknown"
    NO = "no"

    @property
    def rank(self) -> int:
        return list(Answer).index(self)


@value_type
class Obstacle:
    """A reason why an application's clients may not be served. `certain`: they would fail; otherwise the outcome is unknown."""

    application: ApplicationName
    sentence: str
    certain: bool
    other_release: bool = False
    """Clients would get another release, which no drill may cause."""


@value_type
class ReplicaShortfall:
    """A workload that would end with `missing` replicas less than it has."""

    application: ApplicationName
    workload: WorkloadRef
    missing: int


@value_type
class ApplicationForecast:
    """What one loss would do to one application.

    `commands`: what a person must type. `recovery_s`: set only if no person is in the way. `load_percent`: of the busiest
    remaining cluster, as a share of what its replicas can serve.
    """

    application: ApplicationName
    answer: Answer
    why: str = ""
    commands: tuple[str, ...] = ()
    recovery_s: float | None = None
    load_percent: int | None = None
    load_assumed: bool = False
    """Nothing states or measures the usual load, so it is taken to be two thirds."""


@value_type
class LossOutcome:
    """The result of losing one domain, or a pair.

    `lost`, `replaced`, `waiting`, `unplaced` and `shed` count replicas. `waiting`: single writers that fit elsewhere but that
    only a person moves. `tightest`: the resource with the least headroom afterwards, which is `headroom_percent`. `short`:
    workloads that end with fewer replicas. `waits`: applications with such a single writer. `unseen`: clusters without a
    recent inventory: lost ones may run more than is counted, and others may have capacity for replicas that count as neither
    replaced nor unplaced. `broken`: applications that miss their `survives` objective;
    `unshown`: those that cannot be checked. `witnessed`: the vantages would confirm this loss.
    """

    domains: tuple[Domain, ...]
    lost: int
    replaced: int
    unplaced: int
    shed: int
    tightest: str
    headroom_percent: float
    forecasts: tuple[ApplicationForecast, ...] = ()
    """One for each application that the loss touches."""
    waiting: int = 0
    short: tuple[ReplicaShortfall, ...] = ()
    waits: tuple[ApplicationName, ...] = ()
    refused: tuple[ApplicationName, ...] = ()
    """Applications that a guard keeps automation from moving. Their mode and a pause do not count."""
    unseen: tuple[ClusterName, ...] = ()
    broken: tuple[ApplicationName, ...] = ()
    unshown: tuple[ApplicationName, ...] = ()
    witnessed: bool = True
    capacity_lost: int = 0
    """Replicas of workloads that run in each cluster; they are not replaced, and not among `lost`."""
    need_new_nodes: tuple[ApplicationName, ...] = ()
    """Applications whose survival relies on nodes that clusters add."""
    names: tuple[Obstacle, ...] = ()
    """DNS names that would keep clients at the lost clusters, or might, and other obstacles to the move."""
    databases: tuple[LostWriter, ...] = ()
    uncertain: tuple[str, ...] = ()
    """Why replicas that were counted as placed may find no node, or may not serve."""
    unproven: tuple[str, ...] = ()
    """Sentences about standbys that would start images which were never seen to run there."""
    clients: Mapping[ApplicationName, Mapping[ClusterName, int]] = field(default_factory=dict)
    """The percent of each application's clients that each cluster gets after the loss."""
    needs: Mapping[ClusterName, Resources] = field(default_factory=dict)
    """What each cluster must have free, so that every lost replica is replaced and none is shed."""
    promised: tuple[ApplicationName, ...] = ()
    """The applications whose `survives` objective covers this loss."""
    broken_by_checks: tuple[ApplicationName, ...] = ()
    """The applications in `broken` that would meet their objective if every check passed."""
    broken_by_outage: tuple[ApplicationName, ...] = ()
    """Those that miss it only while another region is out of service."""

    @property
    def survives(self) -> bool | None:
        """Everything is placed again without shedding, and no rule asks for a person; None if unknown."""
        if self.unplaced or self.shed or self.waiting or self.refused or not self.witnessed:
            return False
        if any(one.certain for one in self.names) or not all(one.automatic for one in self.databases):
            return False
        return None if self.unseen or self.names else True

    @property
    def answer(self) -> Answer:
        """The worst answer of its applications."""
        answers = (forecast.answer for forecast in self.forecasts)
        return max(answers, key=lambda answer: answer.rank, default=Answer.AUTOMATIC)


@value_type
class IdleWorkload:
    """A workload that has no replica in any cluster. `promised`: its application has a `survives` objective."""

    application: ApplicationName
    workload: WorkloadRef
    promised: bool


@value_type
class Survivability:
    """Holds the outcomes of all assumed losses, widest domains first.

    `unknown` says why some clusters cannot take replicas. `witnesses` lists the vantages that would detect each region's loss.
    `idle` lists the workloads that lose nothing because they run nowhere.
    """

    outcomes: tuple[LossOutcome, ...]
    unknown: tuple[str, ...] = ()
    witnesses: tuple[Witnesses, ...] = ()
    idle: tuple[IdleWorkload, ...] = ()
    notes: tuple[str, ...] = ()
    free: Mapping[ClusterName, Resources] = field(default_factory=dict)
    """The free capacity of the clusters that were read recently."""
    promises: Mapping[ApplicationName, DomainKind] = field(default_factory=dict)
    """The `survives` objectives of the policy."""

    @property
    def broken(self) -> tuple[tuple[ApplicationName, Domain], ...]:
        """Each application that misses its `survives` objective, with the domain whose loss it would not survive."""
        return tuple((name, item.domains[0]) for item in self.outcomes for name in item.broken)

    @property
    def broken_by_checks(self) -> frozenset[tuple[ApplicationName, Domain]]:
        """The entries of `broken` whose objective would be met if every check passed."""
        return frozenset((name, item.domains[0]) for item in self.outcomes for name in item.broken_by_checks)

    @property
    def broken_by_outage(self) -> frozenset[tuple[ApplicationName, Domain]]:
        """The entries of `broken` whose objective is met again when the present outage ends."""
        return frozenset((name, item.domains[0]) for item in self.outcomes for name in item.broken_by_outage)

    @property
    def unshown(self) -> tuple[tuple[ApplicationName, Domain], ...]:
        """Each application whose `survives` objective cannot be checked, with the domain concerned."""
        return tuple((name, item.domains[0]) for item in self.outcomes for name in item.unshown)


def objective_covers(application: Application, domains: tuple[Domain, ...]) -> bool:
    """Whether the application's `survives` objective covers this loss: one domain, of that kind or a smaller one."""
    if application.survives is None or len(domains) != 1:
        return False
    levels = list(DomainKind)
    return levels.index(domains[0].kind) >= levels.index(application.survives)
