"""The data recorded about one simulation: a snapshot for each second, the controller's changes, the faults, and the final state.

`witness.py` fills in the record. The "judge" (`rules.py`) then decides from this record alone whether clients were harmed, data
was at risk, or operators were misled.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from failover.lab.simulation.load_effects import Strain

NO_ADDRESS, FOREIGN = "(no address)", "(foreign address)"
"""Pseudo cluster names for a DNS name that has no answer, or points outside the fleet. Clients of an outside address count as
served.
"""


class Failures(NamedTuple):
    """Shares of an application's requests, by the cause of their failure."""

    dead_addresses: float = 0.0
    errors: float = 0.0
    too_few_replicas: float = 0.0
    no_writer: float = 0.0


class ServedPlace(NamedTuple):
    """One application in one cluster.

    * `answers`: the share of requests that succeed; 0 if the cluster is down.
    * `carries`: the share of the application's total traffic that the ready replicas can handle; 0 if any of its workloads has
    none.
    * `writes`: whether the application reaches a database member that accepts writes; True without a database.
    """

    answers: float
    carries: float
    writes: bool = True


def failures_of(shares: Mapping[str, float], endpoints: Mapping[str, ServedPlace]) -> Failures:
    """The shares of an application's requests that fail, by cause. For example, a third goes to a dead cluster: 33 % fail."""
    dead = errors = overload = no_writer = 0.0
    for name, share in shares.items():
        if name == FOREIGN or share <= 0:
            continue
        endpoint = endpoints.get(name)
        if endpoint is None or not endpoint.answers or not endpoint.carries:
            dead += share
        elif not endpoint.writes:
            no_writer += share
        else:
            carried = min(share, endpoint.carries)
            overload += share - carried
            errors += carried * (1.0 - endpoint.answers)
    return Failures(dead, errors, overload, no_writer)


def strained(
    strain: Strain, shares: Mapping[str, float], endpoints: Mapping[str, ServedPlace]
) -> dict[str, ServedPlace]:
    """Lets a second pass in a copy of the fleet, and returns its endpoints with the capacity that collapses and retries leave."""
    after = {}
    for name, endpoint in endpoints.items():
        strain.pass_second(
            name, load=shares.get(name, 0.0), capacity=endpoint.carries, answers=endpoint.answers
        )
        after[name] = endpoint._replace(carries=endpoint.carries * strain.useful_share(name))
    return after


class ClientTraffic(NamedTuple):
    """One application in the fleet or in a copy of it: each cluster's share of the clients, and how it serves them."""

    clients: Mapping[str, float]
    endpoints: Mapping[str, ServedPlace]

    def failing_in(self, clusters: Collection[str]) -> float:
        """The share of all requests that fail in these clusters."""
        theirs = {name: share for name, share in self.clients.items() if name in clusters}
        return sum(failures_of(theirs, self.endpoints))

    @property
    def failing(self) -> float:
        return self.failing_in(self.clients)


class Unavoidable(NamedTuple):
    """Shares of an application's requests that fail because of the controller, although it has made no mistake.

    * `shedding`: for lack of replicas that the policy sheds, and that the more important application needs.
    * `second_fault`: moved clients meet a new fault, which cannot have been detected and answered yet.
    """

    shedding: float = 0.0
    second_fault: float = 0.0


class Mandate(NamedTuple):
    """Automation's permissions for one application. By default it has none.

    * `acts`: the mode is `auto`, and no person's order, freeze or fault stops the leader.
    * `returns`: it may also return clients to a recovered cluster without a person.
    * `leaves`: the failing clusters from which it may move the clients.
    """

    acts: bool = False
    returns: bool = False
    leaves: frozenset[str] = frozenset()


class Second(NamedTuple):
    """A snapshot of the fleet, taken once per second.

    * `failures`: failed requests by application, with resolvers caching each answer for its TTL.
    * `word`: the first word of `failover status`; None if there is no leader.
    * `pages`: the conditions of severity `page` that a running controller exports to Prometheus, as `code/subject`.
    * `received`: the pages that are open at a notifier's receiver.
    * `broken`: whether a cluster is down, returns errors or has lost a workload, or the database does not have exactly one writer.
    * `writers`: the database members that accept writes.
    * `reference`: by application, the share that would fail under the reference operator; None if it was not measured.
    * `untouched`: by application, the share that fails in the copy without a controller; None if it was not measured.
    * `mandates`: by application, what automation may do; None if it was not measured.
    * `stranded`: by application, the share of the clients that go to a cluster which automation may leave.
    * `shed_needlessly`: by application, the share that fails for lack of shed replicas which no other application needs.
    * `unavoidable`: by application, the harm that is no mistake of the controller.
    * `leader_known`: whether a running controller believes that there is a leader, as a standby does for seconds after a crash.
    * `outage_suspected`: whether the metrics show a failing application, or a region that cannot be judged.
    """

    at: float
    failures: Mapping[str, Failures]
    word: str | None = "OK"
    pages: frozenset[str] = frozenset()
    received: frozenset[str] = frozenset()
    broken: bool = False
    writers: tuple[str, ...] = ()
    reference: Mapping[str, float] | None = None
    untouched: Mapping[str, float] | None = None
    mandates: Mapping[str, Mandate] | None = None
    stranded: Mapping[str, float] | None = None
    shed_needlessly: Mapping[str, float] | None = None
    unavoidable: Mapping[str, Unavoidable] | None = None
    leader_known: bool = False
    outage_suspected: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class JudgedChange:
    """A change by the controller, with the share of requests that would fail just `before` and just `after` it.

    `accepted` means that the harm is permitted: the policy scales this application down for a more important one, or a person
    overrode the capacity floor.
    """

    at: float
    application: str
    what: str
    run: str
    before: float
    after: float
    accepted: bool = False


@dataclass(slots=True, kw_only=True)
class PageableFault:
    """A fault that can justify a page. `ended` is None while the fault lasts, and for an instantaneous fault such as a crash."""

    name: str
    began: float
    ended: float | None = None


class WorkloadCounts(NamedTuple):
    """A workload in one cluster. `limits`: its autoscaler's minimum and maximum."""

    wanted: int
    limits: tuple[int, int] | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class JudgedFleet:
    """The replicas and DNS names of a fleet. `replicas`: by workload and cluster. `published`: the clusters in each application's name."""

    replicas: Mapping[str, Mapping[str, WorkloadCounts]]
    published: Mapping[str, frozenset[str]]


@dataclass(frozen=True, slots=True, kw_only=True)
class BeforeAndAfter:
    """The fleet before the first fault (`first`), and after the faults ended and an operator ran the commands that `status`
    suggests (`last`).

    The two should match, apart from the exceptions recorded here.

    * `set_by_others`: (workload, cluster, replica count) of each scaling by a person or another tool.
    * `divided_anew`: workloads whose replicas may rightly be spread differently now, for example after a rebalance. Only their
    total is compared.
    * `unlisted`: (application, cluster) pairs that people have taken out of a DNS name.
    * `takeover`: by workload and cluster, the further replicas that the clients of those clusters need.
    * `together`: workloads of which a cluster must run all or none.
    * `lost_writes`: how many acknowledged writes the database's primary lacks.
    """

    first: JudgedFleet
    last: JudgedFleet
    set_by_others: frozenset[tuple[str, str, int]] = frozenset()
    divided_anew: frozenset[str] = frozenset()
    unlisted: frozenset[tuple[str, str]] = frozenset()
    takeover: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    together: frozenset[str] = frozenset()
    lost_writes: int = 0


@dataclass(slots=True, kw_only=True)
class JudgeRecord:
    """Everything that the judge knows.

    * `commands`: when the controller accepted a person's command that changes something.
    * `loss_accepted_at`, `second_writer_accepted_at`: since when the policy or a person has accepted lost writes, or two writers.
    * `pod_start_s`: how long a new pod takes to become ready.
    * `ending`: None until the fleet has settled.
    """

    ttl_s: Mapping[str, int]
    pod_start_s: float = 0.0
    seconds: list[Second] = field(default_factory=list)
    changes: list[JudgedChange] = field(default_factory=list)
    commands: list[float] = field(default_factory=list)
    troubles: list[PageableFault] = field(default_factory=list)
    loss_accepted_at: float = float("inf")
    second_writer_accepted_at: float = float("inf")
    ending: BeforeAndAfter | None = None
