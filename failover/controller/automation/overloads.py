"""Watches the clusters in which requests fail, and asks `planner/overload/` which of them get more replicas."""

from collections.abc import Collection, Mapping
from fractions import Fraction
from math import ceil, inf

from failover.controller.automation.address_situation import pod_start_times
from failover.controller.decisions.addresses import fleet_as_sent
from failover.controller.state.context import Context
from failover.execution.runs.rises import RiseEntry, standing_rise
from failover.health.checks.samples import HEALTHY_SHARE
from failover.health.checks.significance import FAILURES_MIN, VANTAGES_MIN, significantly_exceeds
from failover.model.checks import RECENT_FAILURE_S
from failover.model.ids import ApplicationName, ClusterName
from failover.model.overloads import RiseRule
from failover.model.policy import Application, Mode, WorkloadRef
from failover.model.service import (
    CHECK_CAUSES,
    OVERLOAD_CAUSES,
    ApplicationPlace,
    FailureCause,
    ServiceHealth,
    ServiceReader,
)
from failover.model.suspensions import AddressReason
from failover.model.values import replace, value_type
from failover.model.verdict import VerdictKind
from failover.planner.clients.needs import outlook_of
from failover.planner.clients.outlook import Outlook
from failover.planner.fleet_view import FleetView
from failover.planner.moves.scale_up import replicas_for_rate, workloads_that_may_rise
from failover.planner.moves.stuck import stuck_in
from failover.planner.overload.judging import judge_rise, settling_s
from failover.planner.overload.rising import RiseDecision, decide_rises
from failover.planner.overload.situation import (
    Errors,
    OverloadPlace,
    OverloadSituation,
    PlaceReplicas,
    Rise,
    RiseOutcome,
)
from failover.planner.target.fleet_capacity import FleetCapacity

DECIDE_EVERY_S = 2.0
"""A cluster that begins to fail is decided at once, and the others at this pace: it takes a view of the whole fleet."""
REST_FACTOR = 10.0
RISE_JUDGED_S = 1800.0
"""An older rise is no longer an answer to the present errors."""
OLD_ERRORS_S = 60.0
"""Errors that are this old when they are first seen must prove that they go on."""
IN_FLIGHT_S = 3.0
"""A request that is answered this soon after pods became ready may not have reached them."""


@value_type
class ReadyTimes:
    """The ready replicas of a watched place, when they last grew, and when a workload last had none."""

    ready: int
    grew_mono: float = -inf
    empty_mono: float = -inf


class OverloadWatch:
    """`decisions`: by application, as of the last `keep_up`. The rises are kept in `Context.rises`."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self.decisions: dict[ApplicationName, RiseDecision] = {}
        self.overloaded: dict[ApplicationName, Collection[ClusterName]] = {}
        """The clusters that fail under other clusters' clients, and for which a rise is the answer."""
        self._watched: dict[ApplicationPlace, float] = {}
        """The places that are watched, and since when."""
        self._next_decision = self._rests_until = -inf
        self._ready: dict[ApplicationPlace, ReadyTimes] = {}

    def keep_up(self, failing: Mapping[ApplicationPlace, ServiceHealth]) -> None:
        context, began = self._context, self._context.now().mono
        watched = self._places_to_watch(failing)
        is_due = began >= self._next_decision or watched != self._watched.keys()
        if began < self._rests_until or not is_due:
            return
        self._watched = {place: self._watched.get(place, began) for place in watched}
        self.decisions, self.overloaded = {}, {}
        names = {name for name, _ in watched}
        self._ready = {place: seen for place, seen in self._ready.items() if place in watched}
        applications = [
            application
            for application in context.policy.applications
            if application.name in names and application.mode is Mode.AUTO
        ]
        if applications:
            fleet = fleet_as_sent(context)
            capacity = FleetCapacity(fleet)
            for application in applications:
                self._decide(fleet, capacity, application)
        ended = context.now().mono
        self._next_decision, self._rests_until = ended + DECIDE_EVERY_S, ended + REST_FACTOR * (ended - began)

    def _places_to_watch(self, failing: Mapping[ApplicationPlace, ServiceHealth]) -> set[ApplicationPlace]:
        """Those that fail, are suspended, or have a rise or a recent step down.

        A lost cluster takes no replicas, and would only cost time.
        """
        context, history = self._context, self._context.history
        rises = {}
        for place, entries in history.rises.items():
            if rise := self._latest_rise(place, entries):
                rises[place] = rise
        context.rises = rises
        places = {
            place
            for place, health in failing.items()
            if health.failure_for(ServiceReader.RISE)
            or any(failure.cause is FailureCause.NO_REPLICA for failure in health.failures)
        }
        places |= {suspension.place for suspension in history.suspensions.values() if suspension.active}
        places |= {
            place
            for place, rise in rises.items()
            if rise.outcome not in (RiseOutcome.HELPED, RiseOutcome.NEEDLESS)
        }
        places |= history.stepped_down(context.now().wall).keys()
        lost = {
            verdict.subject.cluster
            for verdict in context.judgement.verdicts
            if verdict.kind is VerdictKind.DOWN and not verdict.subject.application
        }
        return {place for place in places if place[1] not in lost}

    def _latest_rise(self, place: ApplicationPlace, entries: Mapping[RiseRule, RiseEntry]) -> Rise | None:
        if (entry := standing_rise(entries)) is None:
            return None
        opened_mono = self._mono_of(entry)
        if self._context.now().mono - opened_mono > RISE_JUDGED_S:
            return None
        if (known := self._context.rises.get(place)) and known.run == entry.run:
            return known
        return Rise(
            run=entry.run,
            opened_mono=opened_mono,
            before={row.workload: row.before for row in entry.rows},
            after={row.workload: row.after for row in entry.rows},
            ready_before={row.workload: min(row.ready, row.before) for row in entry.rows},
        )

    def _watched_step(self, place: ApplicationPlace) -> RiseEntry | None:
        return self._context.history.stepped_down(self._context.now().wall).get(place)

    def _mono_of(self, entry: RiseEntry | None) -> float:
        now = self._context.now()
        return -inf if entry is None else now.mono - (now.wall - entry.at).total_seconds()

    def _decide(self, fleet: FleetView, capacity: FleetCapacity, application: Application) -> None:
        context = self._context
        outlook = outlook_of(fleet, application)
        situation = OverloadSituation(
            places=tuple(
                self._place(fleet, capacity, application, outlook, name) for name in application.clusters
            ),
            now_mono=context.now().mono,
            start_s=max(dict(pod_start_times(fleet, application)).values(), default=None),
        )
        places = []
        for place in situation.places:
            rise = place.rise and judge_rise(situation, place, place.rise)
            if place.rise is not None and rise is not None:
                context.rises[application.name, place.cluster] = rise
                if rise.outcome is RiseOutcome.HELPED and place.rise.outcome is not RiseOutcome.HELPED:
                    self._remember(application.name, place.cluster, rise, outlook)
            places.append(replace(place, rise=rise))
        self.decisions[application.name] = decide_rises(replace(situation, places=tuple(places)))
        may_rise = {place.cluster for place in places if place.replicas and not place.rose_in_vain}
        self.overloaded[application.name] = may_rise.intersection(outlook.overloaded())

    def _remember(
        self, application: ApplicationName, cluster: ClusterName, rise: Rise, outlook: Outlook
    ) -> None:
        predicted = outlook.now().clusters.get(cluster)
        for ref, replicas in rise.ready_before.items():
            if predicted and replicas:
                self._context.failed_counts.note(
                    (application, cluster, ref),
                    replicas=replicas,
                    share=float(predicted.clients),
                    now=self._context.now().wall,
                )

    def _place(
        self,
        fleet: FleetView,
        capacity: FleetCapacity,
        application: Application,
        outlook: Outlook,
        cluster: ClusterName,
    ) -> OverloadPlace:
        context, place = self._context, (application.name, cluster)
        entries, rise = context.history.rises.get(place, {}), context.rises.get(place)
        health, suspension = fleet.snapshot.services.get(place), fleet.snapshot.suspensions.get(place)
        is_suspended = suspension is not None and suspension.active and not suspension.percent
        replicas = {}
        if place in self._watched:
            share = _share_to_serve(outlook, cluster, is_suspended=is_suspended)
            replicas = self._replicas(fleet, capacity, application, outlook, cluster, share)
        times = self._note_ready(place, replicas.values())
        has_clients = (
            cluster in outlook.shares if outlook.clients.known else health is None or health.has_clients
        )
        return OverloadPlace(
            cluster=cluster,
            replicas=replicas,
            has_clients=has_clients,
            errors=(self._errors(place, health, rise) if health else None)
            or self._errors_of_step(place, rise),
            rise=rise,
            has_extra_clients=outlook.has_extra_clients(cluster),
            is_suspended=is_suspended,
            has_relapsed=bool(
                suspension and suspension.relapses and suspension.cause is AddressReason.OUTLIER
            ),
            is_lossy=context.checks.is_lossy(*place) or not fleet.probes.answers(cluster),
            is_claimed=self._is_claimed(application, cluster),
            grew_mono=times.grew_mono,
            empty_mono=times.empty_mono,
            taken_back_mono=self._mono_of(entries.get(RiseRule.TAKEN_BACK)),
        )

    def _note_ready(self, place: ApplicationPlace, replicas: Collection[PlaceReplicas]) -> ReadyTimes:
        if place not in self._watched:
            return ReadyTimes(ready=0)
        ready, now = sum(own.ready for own in replicas), self._context.now().mono
        known = self._ready.get(place, ReadyTimes(ready=ready))
        has_pods = bool(replicas) and all(own.ready for own in replicas)
        self._ready[place] = ReadyTimes(
            ready=ready,
            grew_mono=now if ready > known.ready else known.grew_mono,
            empty_mono=known.empty_mono if has_pods else now,
        )
        return self._ready[place]

    def _replicas(
        self,
        fleet: FleetView,
        capacity: FleetCapacity,
        application: Application,
        outlook: Outlook,
        cluster: ClusterName,
        share: Fraction,
    ) -> dict[WorkloadRef, PlaceReplicas]:
        step = self._watched_step((application.name, cluster))
        before_step = {row.workload: row.before for row in step.rows} if step else {}
        replicas = {}
        for workload, state, most in workloads_that_may_rise(fleet, application, cluster):
            need = outlook.needs[workload.ref]
            replicas[workload.ref] = PlaceReplicas(
                asked=max(state.asked, self._context.observed.requested_replicas(cluster, workload.ref) or 0),
                ready=min(state.ready, state.wanted),
                baseline=need.resting.get(cluster, 0),
                for_clients=ceil(share * need.demand),
                for_rate=replicas_for_rate(fleet, application, workload, cluster),
                most=most,
                has_room=capacity.places(cluster, workload, state) > 0,
                is_stuck=cluster in stuck_in(fleet, application, workload),
                before_step=before_step.get(workload.ref, 0),
            )
        return replicas

    def _errors(self, place: ApplicationPlace, health: ServiceHealth, rise: Rise | None) -> Errors | None:
        failure = health.failure_for(ServiceReader.RISE)
        # An application is also down for an expired certificate or a missing route, which no replica mends.
        if failure is None or any(other.cause in CHECK_CAUSES - OVERLOAD_CAUSES for other in health.failures):
            return None
        now = self._context.now().mono
        since = now if health.since_mono is None else health.since_mono
        # A standby that has just got its clients still shows the failure of its time without pods.
        may_be_over = now - since > OLD_ERRORS_S and now - self._watched.get(place, now) < RECENT_FAILURE_S
        # Requests that the cluster's own probe loses too never reach a replica.
        own_failures = self._context.checks.logs.latest_failures((place[1], ""), now - 2 * RECENT_FAILURE_S)
        was_silent = len(own_failures) >= VANTAGES_MIN
        errors = Errors(
            share=float(health.measured_share),
            since_mono=since,
            recent=failure.recent and not (may_be_over or was_silent),
            outlier=health.outlier,
            averaged=failure.cause is FailureCause.TRAFFIC,
        )
        if rise is None or now < rise.ready_mono:
            return errors
        if errors.averaged:
            is_settled = now >= rise.ready_mono + settling_s(errors)
            return replace(errors, share_since_ready=errors.share) if is_settled else errors
        tally = self._context.checks.tally_since(*place, rise.ready_mono + IN_FLIGHT_S)
        if tally.among and tally.failed < FAILURES_MIN:
            return replace(errors, recent=False)
        # A collapse outlasts its overload, so its first errors say nothing.
        tally = self._context.checks.tally_since(*place, rise.ready_mono + rise.settling_s)
        # A few lucky requests must not pass for an improvement, which would double the replicas again.
        return replace(errors, share_since_ready=tally.share_at_most)

    def _errors_of_step(self, place: ApplicationPlace, rise: Rise | None) -> Errors | None:
        """The errors that a step down has caused.

        With one replica too few, so few requests fail that the checks need minutes to call it a failure.
        """
        if (step := self._watched_step(place)) is None:
            return None
        stepped_mono = self._mono_of(step)
        tally = self._context.checks.tally_since(*place, stepped_mono)
        if rise is not None and stepped_mono < rise.opened_mono:
            # The checks drop rare errors from their tally, so these count until the returning pods are ready.
            fails = self._context.now().mono <= rise.ready_mono
        else:
            fails = significantly_exceeds(tally.failed, tally.among, 100 * HEALTHY_SHARE)
        return Errors(share=tally.share, since_mono=stepped_mono, outlier=True) if fails else None

    def _is_claimed(self, application: Application, cluster: ClusterName) -> bool:
        """Whether a failover waits for capacity for another application, which may run in this cluster.

        One that fails here itself has no target for that reason, and capacity would not help it.
        """
        waiting = {
            refusal.application
            for refusals in self._context.refusals.values()
            for refusal in refusals
            if refusal.code == "no-target" and refusal.application != application.name
        }
        return any(
            other.name in waiting
            and other.tier <= application.tier
            and cluster in other.clusters
            and not self._context.services.of(other.name, cluster).failures
            for other in self._context.policy.applications
            if waiting
        )


def _share_to_serve(outlook: Outlook, cluster: ClusterName, *, is_suspended: bool) -> Fraction:
    """The largest share of the clients that the cluster may have. For a suspended one, that which keeps it from returning."""
    if not is_suspended:
        predicted = outlook.now().clusters.get(cluster)
        return predicted.clients if predicted else Fraction()
    shares = outlook.with_returned({cluster: 100})
    returned = outlook.cautious.with_shares(shares).clusters.get(cluster)
    return returned.clients if returned and returned.overloaded else Fraction()
