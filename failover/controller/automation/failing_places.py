"""Finds, from present facts alone, where applications need more replicas. Each finding is a `ReplicaCall` for pre-scaling.

For every policy, the sources of a call are clusters whose loss is suspected, in which the application is down, or which the DNS
provider withholds. For an adaptive application they are also dead endpoints, outliers and suspended addresses. If it fails
partly in its only active cluster, a standby starts for comparison. Wherever requests fail, `OverloadWatch` may call for a rise.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from enum import Enum, auto
from math import inf

from failover.controller.automation.overloads import OverloadWatch
from failover.controller.state.context import Context
from failover.health.service.evidence import outage_of
from failover.health.service.suspension import FOLLOW_S
from failover.model.guard_settings import AddReplicas
from failover.model.ids import ApplicationName, ClusterName, RegionName
from failover.model.overloads import WorkloadPlace
from failover.model.policy import Application, Mode
from failover.model.service import (
    NEEDS,
    ApplicationPlace,
    FailureCause,
    ServiceHealth,
    ServiceReader,
    ServiceState,
    Strength,
)
from failover.model.suspensions import AddressReason, Suspension, why_not_adaptive
from failover.model.values import value_type
from failover.model.verdict import Verdict
from failover.planner.clients.latest_probes import LatestProbes
from failover.planner.clients.load_sources import READING_LAG_S

SCAN_S = 0.2
SCAN_S_PER_APPLICATION = 0.002
"""The scan of many failing applications is repeated less often, so that it does not delay their failover."""

PlaceValues = Mapping[ClusterName, ServiceHealth]


class CallCause(Enum):
    CLUSTER_LOSS = auto()
    """A quorum sees the sources down, and their loss is not confirmed yet. The call is for all their applications."""
    FAILURE = auto()
    WITHHELD = auto()
    """The sources pass their probes, but fail the DNS provider's health checks."""
    OVERLOAD = auto()
    """Requests fail in the sources, which get the replicas themselves."""
    TAKE_BACK = auto()
    """The sources lose the replicas of a rise again."""


@value_type
class ReplicaCall:
    """An application needs its whole demand outside the `sources`, or more replicas in them if they are overloaded."""

    application: ApplicationName | None
    sources: tuple[ClusterName, ...]
    cause: CallCause = CallCause.FAILURE
    suspended: bool = False
    trial_since: float | None = None
    """Set if a standby only starts for comparison: when the failure began."""
    counts: tuple[tuple[WorkloadPlace, int], ...] = ()
    """The replicas that a rise, or its taking back, asks for."""


class FailingPlaces:
    """Scans the applications that show any sign of failure. The result is shared by the jobs of one tick."""

    def __init__(self, context: Context) -> None:
        self._context, self._next_scan = context, -inf
        self._values: dict[ApplicationName, PlaceValues] = {}
        self._calls: list[ReplicaCall] = []
        self._all_down_mono: dict[ApplicationName, float] = {}
        self._falling_mono: dict[RegionName, float] = {}
        self._overloads = OverloadWatch(context)
        self._overloaded_mono: dict[ApplicationPlace, float] = {}

    def calls(self) -> list[ReplicaCall]:
        self._scan()
        return [*self._suspected_losses(), *self._calls]

    def overloaded_in(self, clusters: Collection[ClusterName]) -> set[ApplicationName]:
        return {
            name
            for name, overloaded in self._overloads.overloaded.items()
            if set(clusters) <= set(overloaded)
        }

    def adaptive_values(self) -> Mapping[ApplicationName, PlaceValues]:
        """The values of each adaptive application that fails somewhere, or has a suspended address."""
        self._scan()
        return self._values

    def _suspected_losses(self) -> list[ReplicaCall]:
        """One call for each region with an unconfirmed loss."""
        context, now, fleet = self._context, self._context.now().mono, self._context.policy.fleet
        verdicts = [
            verdict for entry in fleet.clusters if (verdict := context.judgement.of_cluster(entry.name))
        ]
        down = [verdict for verdict in verdicts if is_suspected(verdict)] if self._on_suspicion else []
        unconfirmed = (verdict for verdict in down if not (verdict.confirmed or verdict.data_confirmed))
        regions = sorted({fleet.region_of[verdict.subject.cluster] for verdict in unconfirmed})
        self._falling_mono = {region: self._falling_mono.get(region, now) for region in regions}
        calls = []
        for region, since in self._falling_mono.items():
            here = [verdict for verdict in verdicts if fleet.region_of[verdict.subject.cluster] == region]
            # Its other clusters fall within a probe interval, and must get no replicas.
            if now - since >= fleet.timing.interval_s or not any(map(_is_starting_to_fail, here)):
                sources = tuple(sorted(verdict.subject.cluster for verdict in here if is_suspected(verdict)))
                calls.append(ReplicaCall(application=None, sources=sources, cause=CallCause.CLUSTER_LOSS))
        return calls

    def _scan(self) -> None:
        context, now = self._context, self._context.now().mono
        if now < self._next_scan:
            return
        suspended = defaultdict[ApplicationName, list[Suspension]](list)
        for one in context.history.suspensions.values():
            if one.active:
                suspended[one.application].append(one)
        probes = LatestProbes(judgement=context.judgement, fleet=context.policy.fleet, now_mono=now)
        failing = context.services.failing()
        suspects = self._suspects(probes, failing).union(suspended)
        self._next_scan = (
            now + SCAN_S + SCAN_S_PER_APPLICATION * len({name for name, _ in failing} | suspects)
        )
        self._values, self._calls = {}, []
        singles = context.observed.single_by_volume() if suspects else frozenset()
        for application in context.policy.applications if suspects else ():
            if application.name not in suspects or application.mode is not Mode.AUTO:
                continue
            values = context.services.of_application(application).places
            places = {name: values[name] for name in application.clusters}
            if why_not_adaptive(application, singles):
                self._calls.append(self._outage_call(application, places, probes))
            else:
                self._values[application.name] = places
        self._overloads.keep_up(failing)
        for name, adaptive in self._values.items():
            overloaded = self._overloads.overloaded.get(name, ())
            self._overloaded_mono |= {(name, cluster): now for cluster in overloaded}
            self._calls.append(
                self._adaptive_call(context.policy.application(name), adaptive, suspended[name])
            )
        if self._on_suspicion and context.observed.withheld.values:
            self._calls += self._withheld_calls(probes)
        self._calls += self._rise_calls()
        self._calls = [call for call in self._calls if call.sources]

    def _rise_calls(self) -> Iterator[ReplicaCall]:
        for name, decision in self._overloads.decisions.items():
            for cause, wanted in (
                (CallCause.OVERLOAD, decision.rises),
                (CallCause.TAKE_BACK, decision.take_backs),
            ):
                for cluster, counts in wanted.items():
                    by_place = tuple(((name, cluster, ref), count) for ref, count in counts.items())
                    yield ReplicaCall(application=name, sources=(cluster,), cause=cause, counts=by_place)

    def _withheld_calls(self, probes: LatestProbes) -> Iterator[ReplicaCall]:
        for application in (one for one in self._context.policy.applications if one.mode is Mode.AUTO):
            withheld = self._context.observed.withheld.lasting_clusters(application)
            if sources := tuple(sorted(one for one in withheld if probes.serves(one, application))):
                yield ReplicaCall(application=application.name, sources=sources, cause=CallCause.WITHHELD)

    def _suspects(self, probes: LatestProbes, failing: Iterable[ApplicationPlace]) -> set[ApplicationName]:
        context = self._context
        down = (one.subject for one in context.judgement.verdicts if one.kind.no_longer_serves)
        found = {one.application for one in down if one.application and probes.answers(one.cluster)}
        return found.union(context.services.adaptive().intersection(name for name, _ in failing))

    def in_use(self, application: Application, places: PlaceValues) -> PlaceValues:
        away = self._context.history.away
        return {
            name: one
            for name, one in places.items()
            if one.expected
            and (one.has_clients or not application.dns)
            and (name, application.name) not in away
        }

    @property
    def _on_suspicion(self) -> bool:
        return self._context.policy.guards.add_replicas is AddReplicas.ON_SUSPICION

    def _outage_call(
        self, application: Application, places: PlaceValues, probes: LatestProbes
    ) -> ReplicaCall:
        """The application's own unconfirmed outages. A lost cluster is pre-scaled for all its applications together."""
        used = self.in_use(application, places) if self._on_suspicion else {}
        sources = (
            name
            for name in self._down_alone(application, used)
            if (failure := used[name].failure_for(ServiceReader.PRESCALING))
            if failure.cause is FailureCause.APPLICATION_DOWN and failure.strength is Strength.QUORUM
            if probes.answers(name) and not probes.serves(name, application)
        )
        return ReplicaCall(application=application.name, sources=tuple(sorted(sources)))

    def _adaptive_call(
        self, application: Application, places: PlaceValues, suspended: list[Suspension]
    ) -> ReplicaCall:
        """With `addReplicas: on-verdict` only a partial failure calls for replicas, because it never gets a verdict."""
        used, early = self.in_use(application, places), self._on_suspicion
        failing = {
            name
            for name, one in used.items()
            if (failure := one.failure_for(ServiceReader.SUSPENSION))
            if not failure.dead or (early and failure.cause is FailureCause.CLUSTER_DOWN)
        }.union(self._down_alone(application, used) if early else ())
        # An overloaded cluster keeps its clients. Its errors still show for a while after its new replicas are ready.
        since = self._context.now().mono - READING_LAG_S
        overloaded = {
            name for name in used if self._overloaded_mono.get((application.name, name), -inf) > since
        }
        failing -= overloaded
        out = {one.cluster for one in suspended if early or one.cause is AddressReason.OUTLIER}
        if used.keys() - {one.cluster for one in suspended} <= failing:
            # Nothing in DNS works, so the clients will go to the suspended clusters that have recovered.
            out = {name for name in out if name in places and places[name].failures}
        if not (failing or suspended or overloaded) and len(used) == 1:
            ((name, value),) = used.items()
            if value.check is ServiceState.FAILING and not value.failure_for(ServiceReader.PRESCALING):
                return ReplicaCall(
                    application=application.name, sources=(name,), trial_since=value.since_mono
                )
        return ReplicaCall(
            application=application.name,
            sources=tuple(sorted(places.keys() & (failing | out))),
            suspended=bool(suspended),
        )

    def _down_alone(self, application: Application, used: PlaceValues) -> list[ClusterName]:
        """The clusters in which the application is down, if it has since passed in another, or no other has clients.

        After it was down in all, the others get `FOLLOW_S` to follow the first that recovers.
        """
        down = {
            name: found for name, one in used.items() if (found := one.failure_for(ServiceReader.PRESCALING))
        }
        others, now = [one for name, one in used.items() if name not in down], self._context.now().mono
        if len(down) > 1 and not others:
            self._all_down_mono[application.name] = now
        if now - self._all_down_mono.get(application.name, -inf) < FOLLOW_S:
            return []
        return [
            name
            for name, failure in down.items()
            if len(used) == 1 or any(one.has_passed_since(failure.since_mono or -inf) for one in others)
        ]


def is_suspected(verdict: Verdict | None) -> bool:
    """Reads the failure that a verdict adds to each value in its cluster, so that a tick need not compute them all."""
    return (outage := outage_of(verdict)) is not None and NEEDS[ServiceReader.PRESCALING].met_by(outage)


def _is_starting_to_fail(verdict: Verdict) -> bool:
    """Whether probes of a cluster fail, and no quorum sees it down yet."""
    return verdict.first_failure_mono is not None and not verdict.kind.no_longer_serves
