"""Defines the input and output of the placement engine, as frozen values.

`solve` takes an `EngineProblem` and returns an `ArraySolution` (solution.py). A *site* is a cluster, a *demand* a workload. To
*shed* is to remove replicas of a less important workload so that another fits. Quantities are whole numbers in the resource's
smallest unit: CPU in millicores, memory in bytes, pods in pods. A site has none of a resource that it does not name.
"""

from collections.abc import Mapping
from dataclasses import field
from enum import StrEnum

from failover.model.policy import OnShortage
from failover.model.values import value_type

HEADROOM_DEFAULT = 0.05
"""The share of a site's free resources left unused, because nodes fill unevenly and a replica must fit on one node."""


class EngineStrategy(StrEnum):
    """How a demand is divided among the sites of one group.

    `balance`: by weight. `most-free`: by weight times the replicas that still fit (by requests, or by live use where that is
    higher). `pack`: the fullest site that fits all replicas, or else the sites that fit most. `cost`: cheapest first.
    """

    BALANCE = "balance"
    MOST_FREE = "most-free"
    PACK = "pack"
    COST = "cost"


class Unsatisfiable(StrEnum):
    """What happens if a spread limit cannot be kept, in the words of Kubernetes' `whenUnsatisfiable`."""

    SCHEDULE_ANYWAY = "ScheduleAnyway"
    DO_NOT_SCHEDULE = "DoNotSchedule"


@value_type
class EngineSite:
    """One cluster.

    `domains`: the name of the failure domain that contains the cluster, by kind (`provider`, `region`, ...). `free`: free
    resources; None if unknown, and the site then takes no replicas. `capacity`: allocatable resources; if empty, `free` is
    used. `largest_free_node`: for each resource, the most that is free on one node; None if unknown, which sets no limit.
    `largest_node`: the same for an empty node; None unless other workloads may free capacity. `price`: of one unit of each
    resource for one hour. `utilisation`: live use, 0 to 1. `open`: whether the site may take replicas; a closed site keeps
    those it has. `closed_because`: the reason, as a sentence.
    """

    name: str
    domains: Mapping[str, str] = field(default_factory=dict)
    free: Mapping[str, int] | None = None
    capacity: Mapping[str, int] = field(default_factory=dict)
    largest_free_node: Mapping[str, int] | None = None
    largest_node: Mapping[str, int] | None = None
    price: Mapping[str, float] = field(default_factory=dict)
    utilisation: float | None = None
    open: bool = True
    closed_because: str = ""


@value_type
class SiteRule:
    """A placement rule for one or more sites. If several rules name a site, the first applies.

    `weight`: each site's share; with 0, a site keeps its replicas and gets only its minimum. `minimum`, `maximum`: replicas at
    each site. `aided`: a higher maximum that applies if other workloads free capacity, because replicas above `maximum` fit on
    no node now; None means `maximum`. `group`: groups are filled in order, and a later group takes only the replicas that do
    not fit in earlier ones.
    """

    sites: tuple[str, ...]
    weight: int = 1
    minimum: int = 0
    maximum: int | None = None
    aided: int | None = None
    group: int = 0


@value_type
class EngineSpread:
    """Spread of one demand over failure domains of one kind (`cluster`: each site is its own domain).

    `at_least`: domains that must hold a replica. `at_most_percent`: of the placed replicas, in any one domain,
    rounded up.
    """

    kind: str
    at_least: int | None = None
    at_most_percent: float | None = None
    when_unsatisfiable: Unsatisfiable = Unsatisfiable.SCHEDULE_ANYWAY


@value_type
class DemandRules:
    """The placement rules of a demand, which many demands may share.

    `standby`: replicas that run in later groups even though the first group has capacity. `whole`: all replicas run at one site
    or none run (a single writer).
    """

    choices: tuple[SiteRule, ...]
    spread: tuple[EngineSpread, ...] = ()
    strategy: EngineStrategy = EngineStrategy.BALANCE
    standby: int = 0
    whole: bool = False
    on_shortage: OnShortage = OnShortage.PARTIAL


@value_type
class EngineDemand:
    """Describes one workload to place.

    `replicas` is the wanted total. `current` gives the replicas at sites that still serve; their requests are already
    subtracted from those sites' `free`. `tier` 1 is the most important. `request` holds the resources of one replica, `pods`
    included; a workload without a request is not placed.

    `may_give_up` allows shedding replicas for a more important tier, except from a single writer (`rules.whole`). `freed` is
    the least that a shed replica frees, which can be below `request` if the workload differs between clusters; None means
    `request`.
    """

    key: str
    tier: int
    replicas: int
    request: Mapping[str, int]
    rules: DemandRules
    current: Mapping[str, int] = field(default_factory=dict)
    may_give_up: bool = True
    freed: Mapping[str, int] | None = None
    keeps: int = 0
    """Replicas at each site that are never shed."""
    pending: Mapping[str, int] | None = None
    """The replicas of `current` that have no node. Shedding these frees no capacity."""
    borrows_at: Mapping[str, int] | None = None
    """Lower tiers shed only until the demand has this many replicas at a site, and not at all at other sites. None: no limit."""
    borrows_up_to: int | None = None
    """The same for the replicas of all sites together."""


@value_type
class EngineProblem:
    """The whole fleet. `headroom`: share of free resources that stays unused. `moves`: running replicas that may move
    for a better placement; 0: only missing replicas are placed.
    """

    sites: tuple[EngineSite, ...]
    demands: tuple[EngineDemand, ...]
    headroom: float = HEADROOM_DEFAULT
    moves: int = 0


@value_type
class EngineNote:
    """An invalid part of the problem, or a preference that could not be kept.

    `code`: stable, kebab-case. `subject`: the demand's key or the site's name. `amount`: replicas concerned.
    """

    code: str
    subject: str
    sentence: str
    amount: int = 0


@value_type
class EngineShed:
    """Records that replicas of the lower-tier demand `victim` are removed at `site` to free capacity for `made_room_for`.

    Replicas that fit elsewhere appear in the victim's `ArraySolution.placed`. The rest stop until capacity is free.
    """

    victim: str
    site: str
    replicas: int
    made_room_for: str


@value_type
class ReplicaCountReason:
    """Why a demand got its number of replicas at a site. `rule`: the rule that decided, kebab-case. `sentence`: for
    people. `would_change`: what would give another answer; empty if nothing in the problem would.
    """

    demand: str
    site: str
    replicas: int
    rule: str
    sentence: str
    would_change: str = ""
