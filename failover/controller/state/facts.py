"""Computes the facts that automation, guards and status share: where clients go, and whether enough replicas serve them.

Only the tick calls `FactFinder.take`, so no decision depends on whether, or how often, anybody builds the status.
"""

from collections import defaultdict
from collections.abc import Mapping
from copy import copy
from math import inf

from failover.controller.state.context import Context
from failover.controller.state.published import cached_places, published_clusters, used_again
from failover.controller.state.services import PlaceState, Services
from failover.controller.state.shortages import SeenShortages, follow_shortages
from failover.controller.state.stopped import stops_or_starts
from failover.health.service.clock import FailureClock
from failover.model.deletion import runs_pods
from failover.model.ids import ApplicationName, ClusterName
from failover.model.service import ApplicationHealth, ApplicationPlace
from failover.model.values import replace, value_type
from failover.planner import DesiredState, DriftItem, find_drift
from failover.planner.desired.dns_drift import removed_application_drift

CURRENT_S = 1.0
"""The status shows the tick's facts for this long, unless one of their inputs has changed."""
REST_FACTOR, REST_MAX_S = 5.0, 5.0
"""In a large fleet, the tick rests for this multiple of the time that the facts took."""
REUSE_FACTOR, QUICK_S = 10.0, 0.02
"""A slow comparison is reused for this multiple of its duration, unless the policy or the runs have changed."""

PublishedClusters = Mapping[ApplicationName, frozenset[ClusterName]]


@value_type
class FleetComparison:
    """The fleet against its desired state. `about` and `reused_until`: for which policy and runs it holds, and how long."""

    desired: Mapping[ApplicationName, DesiredState]
    drift: tuple[DriftItem, ...]
    shortages: Mapping[ApplicationName, SeenShortages]
    about: object
    reused_until: float


@value_type
class Facts:
    """`used_again`: the clusters that await an application's failback, but have its clients again."""

    comparison: FleetComparison
    published: PublishedClusters
    used_again: frozenset[tuple[ClusterName, ApplicationName]]
    health: Mapping[ApplicationName, ApplicationHealth]
    clocks: Mapping[ApplicationName, FailureClock]


class FactFinder:
    """`every_s`: the longest time between two takes."""

    def __init__(self, context: Context, every_s: float) -> None:
        self._context, self._every_s = context, every_s
        self._latest: Facts | None = None
        self._inputs: object = None
        self._taken_at = self._rests_until = -inf

    def keep_up(self) -> None:
        """Takes the facts if they are due, or one of their inputs has changed."""
        now = self._context.now().mono
        if now < self._rests_until:
            return
        if now - self._taken_at >= self._every_s or self._inputs != self._present_inputs():
            self.take()

    def take(self) -> None:
        """Computes the facts, and makes them those on which decisions rest."""
        context, began = self._context, self._context.now()
        before, facts = self._latest, self._gather(context.services)
        # Only the leader knows which replicas runs have moved.
        if context.leadership.acting(began) and (before is None or before.comparison is not facts.comparison):
            self._note_usual_replicas(facts.comparison)
        self._latest, self._inputs, self._taken_at = facts, self._present_inputs(), context.now().mono
        self._rests_until = self._taken_at + min(REST_MAX_S, REST_FACTOR * (self._taken_at - began.mono))

    def current(self) -> Facts:
        """The facts for the status. If the tick's are outdated, these are computed on the side, and change nothing."""
        now = self._context.now().mono
        is_recent = now < max(self._taken_at + CURRENT_S, self._rests_until)
        if self._latest is not None and is_recent and self._inputs == self._present_inputs():
            return self._latest
        return self._gather(copy(self._context.services))

    def _present_inputs(self) -> object:
        context, observed = self._context, self._context.observed
        return (
            context.policy,
            context.leadership.acting(context.now()),
            context.people_version,
            context.journal.owned,
            len(context.runs),
            [(run.id, run.state) for run in context.open_runs()],
            [(verdict.subject, verdict.kind, verdict.confirmed) for verdict in context.judgement.verdicts],
            (context.checks.changes, context.services.due(), sorted(observed.zone_errors)),
            [seen.workloads for seen in observed.inventories.values()],
            [zone.record_sets for zone in observed.zones.values()],
            observed.withheld.values,
        )

    def _gather(self, services: Services) -> Facts:
        context, history = self._context, self._context.history
        comparison = self._compare()
        inherited = history.written_before(context.started_at)
        published = published_clusters(context.policy, history.written, context.observed.zones, inherited)
        health = services.advance(published, self._places(comparison))
        return Facts(
            comparison=comparison,
            published=published,
            used_again=used_again(history, published),
            health=health,
            clocks=services.clocks,
        )

    def _compare(self) -> FleetComparison:
        context, began = self._context, self._context.now().mono
        before = self._latest.comparison if self._latest else None
        about = (context.policy, len(context.runs), len(context.open_runs()), context.journal.owned)
        if before is not None and before.about == about and began < before.reused_until:
            return before
        hosting = frozenset(
            (cluster, row.application)
            for cluster, rows in context.ledger.owned.items()
            for row in rows.values()
            if runs_pods(row.ref)
        )
        snapshot = replace(
            context.snapshot(),
            hosting=hosting,
            left_running=context.observed.former.running,
            zones=tuple(context.observed.zones_since_changes().values()),
            changed_at=context.history.changed_at,
        )
        compared = find_drift(snapshot, context.policy)
        desired, drift, shortages = {}, list[DriftItem](), {}
        for application in context.policy.applications:
            name = application.name
            state, items = compared[name]
            if application.restored_workloads and stops_or_starts(context, application):
                # During a planned move, DNS names the stopped source, and then a target whose probes lag.
                items = tuple(item for item in items if item.code != "dead-address")
            known = before.shortages.get(name, ()) if before else ()
            shortages[name] = follow_shortages(context, application, known, state.starved)
            desired[name] = replace(state, starved=tuple(seen.found for seen in shortages[name]))
            drift += items
        drift += removed_application_drift(snapshot, context.policy)
        took_s = context.now().mono - began
        return FleetComparison(
            desired=desired,
            # A DNS name that several applications have owned in turn is found for each of them.
            drift=tuple({(item.code, item.subject, item.sentence): item for item in drift}.values()),
            shortages=shortages,
            about=about,
            reused_until=began + REUSE_FACTOR * took_s if took_s > QUICK_S else began,
        )

    def _places(self, comparison: FleetComparison) -> dict[ApplicationPlace, PlaceState]:
        """Only the places that differ from the default. A healthy fleet has none."""
        context = self._context
        places = defaultdict[ApplicationPlace, PlaceState](PlaceState)
        for place in cached_places(context.policy, context.history.runs, context.now().wall):
            places[place] = replace(places[place], cached=True)
        for item in comparison.drift:
            for cluster in item.failing:
                if self._lacks_replicas(item, cluster):
                    places[item.application, cluster] = replace(places[item.application, cluster], empty=True)
        for name, desired in comparison.desired.items():
            for short in reversed(desired.starved):
                place = (name, short.cluster)
                places[place] = replace(places[place], shortage=(short.ready, short.needed))
        return dict(places)

    def _lacks_replicas(self, drift: DriftItem, cluster: ClusterName) -> bool:
        """Workloads that have not run lately never served the clients, so their count means nothing where the checks pass."""
        context, name = self._context, drift.application
        if not drift.by_counts or context.demand.has_run(context.policy.application(name)):
            return True
        return not context.services.of(name, cluster).is_seen_to_serve

    def _note_usual_replicas(self, comparison: FleetComparison) -> None:
        context = self._context
        loads = {
            (name, ref): load
            for name, desired in comparison.desired.items()
            for ref, load in desired.loads.items()
        }
        workloads = {
            (application.name, workload.ref)
            for application in context.policy.applications
            for workload in application.workloads
        }
        context.demand.usual.note(loads, workloads, context.now().mono)
