"""Finds the clusters whose replicas of one application need replacements, by the application's service values.

For every policy, that is a cluster in which the application is down, or which the DNS provider withholds. For an adaptive
application it is also a dead endpoint, an outlier or a suspended address. If such an application fails partly in its only active
cluster, a standby starts for comparison.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from math import inf

from failover.controller.state.context import Context
from failover.health.service.suspension import FOLLOW_S
from failover.model.guard_settings import AddReplicas
from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import Application, Mode
from failover.model.service import FailureCause, ServiceHealth, ServiceReader, ServiceState, Strength
from failover.model.suspensions import AddressReason, Suspension, why_not_adaptive
from failover.model.values import value_type
from failover.planner.clients.latest_probes import LatestProbes

SCAN_S = 0.2
SCAN_S_PER_APPLICATION = 0.002
"""The scan of many failing applications is repeated less often, so that it does not delay their failover."""

PlaceValues = Mapping[ClusterName, ServiceHealth]


@value_type
class ReplicaCall:
    """An application needs its whole demand outside the `sources`."""

    application: ApplicationName
    sources: tuple[ClusterName, ...]
    suspended: bool = False
    trial_since: float | None = None
    """Set if a standby only starts for comparison: when the failure began."""
    withheld: bool = False
    """The sources pass their probes, but fail the DNS provider's health checks."""


class FailingPlaces:
    """Scans the applications that show any sign of failure. The result is shared by the jobs of one tick."""

    def __init__(self, context: Context) -> None:
        self._context, self._next_scan = context, -inf
        self._values: dict[ApplicationName, PlaceValues] = {}
        self._calls: list[ReplicaCall] = []
        self._all_down_mono: dict[ApplicationName, float] = {}

    def calls(self) -> list[ReplicaCall]:
        self._scan()
        return self._calls

    def adaptive_values(self) -> Mapping[ApplicationName, PlaceValues]:
        """The values of each adaptive application that fails somewhere, or has a suspended address."""
        self._scan()
        return self._values

    def _scan(self) -> None:
        context, now = self._context, self._context.now().mono
        if now < self._next_scan:
            return
        suspended = defaultdict[ApplicationName, list[Suspension]](list)
        for one in context.history.suspensions.values():
            if one.active:
                suspended[one.application].append(one)
        probes = LatestProbes(judgement=context.judgement, fleet=context.policy.fleet, now_mono=now)
        suspects = self._suspects(probes).union(suspended)
        self._next_scan = now + SCAN_S + SCAN_S_PER_APPLICATION * len(suspects)
        self._values, self._calls = {}, []
        singles = context.observed.single_by_volume() if suspects else frozenset()
        for application in context.policy.applications if suspects else ():
            if application.name not in suspects or application.mode is not Mode.AUTO:
                continue
            values = context.services.of_application(application).places
            places = {name: values[name] for name in application.clusters}
            if why_not_adaptive(application, singles):
                call = self._outage_call(application, places, probes)
            else:
                self._values[application.name] = places
                call = self._adaptive_call(application, places, suspended[application.name])
            if call.sources:
                self._calls.append(call)
        if self._on_suspicion and context.observed.withheld.values:
            self._calls += self._withheld_calls(probes)

    def _withheld_calls(self, probes: LatestProbes) -> Iterator[ReplicaCall]:
        for application in (one for one in self._context.policy.applications if one.mode is Mode.AUTO):
            withheld = self._context.observed.withheld.lasting_clusters(application)
            if sources := tuple(sorted(one for one in withheld if probes.serves(one, application))):
                yield ReplicaCall(application=application.name, sources=sources, withheld=True)

    def _suspects(self, probes: LatestProbes) -> set[ApplicationName]:
        context = self._context
        down = (one.subject for one in context.judgement.verdicts if one.kind.no_longer_serves)
        found = {one.application for one in down if one.application and probes.answers(one.cluster)}
        return found.union(name for name, _ in context.services.failing(only_adaptive=True))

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
        out = {one.cluster for one in suspended if early or one.cause is AddressReason.OUTLIER}
        if used.keys() - {one.cluster for one in suspended} <= failing:
            # Nothing in DNS works, so the clients will go to the suspended clusters that have recovered.
            out = {name for name in out if name in places and places[name].failures}
        if not (failing or suspended) and len(used) == 1:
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
