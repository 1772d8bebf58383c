"""Builds the status document: everything that `status` and `explain` show, as plain data in the store.

Among its keys, `doubt` says why the journal needs a person's review, `owed` lists changes that unreachable clusters missed,
`torn` reports a cluster that runs only part of an application, and `intended` is the desired state.

Times are absolute (RFC 3339), never ages, so that the document of an unchanged fleet does not change.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import msgspec

from failover.controller.state.context import Context
from failover.controller.state.facts import Facts
from failover.controller.state.new_names import is_unpublished
from failover.controller.state.observed import ObservedFleet
from failover.controller.state.starting import is_first_deploy, starting_clusters
from failover.controller.state.stopped import stops_or_starts, volume_downtime
from failover.controller.status.addresses import dead_address_rows
from failover.controller.status.cron_jobs import stranded_cron_jobs
from failover.controller.status.drift_rows import DriftRows, move_rows, unlisted_rows, with_lacking_replicas
from failover.controller.status.history_rows import HistoryRows
from failover.controller.status.not_returned import not_returned
from failover.controller.status.obstacles import obstacle_rows
from failover.controller.status.placement import survives_row
from failover.controller.status.prepared import (
    preparation_rows,
    rise_rows,
    starting_standbys,
    without_prepared,
)
from failover.controller.status.records import record_row
from failover.controller.status.run_rows import recent_runs
from failover.controller.status.service import ServiceRows
from failover.controller.status.steps import status_step_rows
from failover.controller.status.suspensions import add_suspensions
from failover.controller.status.unserved import Unserved, has_just_returned, has_never_answered, is_reached
from failover.controller.status.waiting import rollout_rows, waiting_rows
from failover.controller.status.zone_rows import zone_rows
from failover.controller.watches.pending_changes import (
    PendingClusterChanges,
    find_pending_changes,
    pending_row,
)
from failover.execution.runs.external_changes import OverwrittenScale, find_overwritten_scales
from failover.health.sentences import commonest_failure
from failover.model.baseline_records import Spares
from failover.model.codec import to_plain
from failover.model.endpoints import is_reachable
from failover.model.ids import ApplicationName, ClusterName, Subject, VantageName
from failover.model.inventory import WorkloadState
from failover.model.journal import Run, RunState
from failover.model.operator_state import OperatorState
from failover.model.plan import Plan, RunKind
from failover.model.policy import Application, ClusterEntry, Policy, VantageEntry, WorkloadRef
from failover.model.reasons import Problem, Refusal
from failover.model.service import ServiceReader
from failover.model.snapshot import Displacement
from failover.model.steps import ScaleStep
from failover.model.suspensions import why_not_adaptive
from failover.model.team_steps import MoveKind
from failover.model.time import Now
from failover.model.verdict import Alert, Judgement, Verdict
from failover.planner.clients.failing_checks import steps_may_repair
from failover.planner.databases.situation import NO_WRITER
from failover.planner.target.holds import orphaned_holds
from failover.status import document as rows
from failover.status.controller_rows import Leader

STATUS_KEY = "status"
STATUS_SCHEMA = 1


@dataclass(frozen=True, slots=True, kw_only=True)
class Moves:
    """The moves that runs have made, derived once for all rows of the status.

    `away` has the (cluster, application) pairs that were evacuated or drained, and `displaced` the moves that await failback.
    `overwritten` lists replica changes that somebody else undid. `prepared` has the replicas added before a loss was confirmed.
    """

    runs: Sequence[Run]
    away: frozenset[tuple[ClusterName, ApplicationName]]
    displaced: tuple[Displacement, ...]
    overwritten: tuple[OverwrittenScale, ...]
    prepared: Spares


def build_status(
    context: Context,
    facts: Facts,
    drift: DriftRows,
    unserved: Unserved,
    service: ServiceRows,
    kept: HistoryRows,
    *,
    problems: Iterable[Problem],
    alerts: Iterable[Alert],
    vantages_seen: Mapping[VantageName, float],
    recommendations: Iterable[tuple[Plan, Sequence[ApplicationName]]],
    jobs: Iterable[rows.ScheduleRow],
    notifiers: Iterable[rows.NotifierRow],
    outlook: rows.Details | None,
) -> rows.Status:
    """Builds the whole document. Every list is sorted, and nothing in it is secret."""
    now, policy, judgement, observed = context.now(), context.policy, context.judgement, context.observed
    people, history, pending = context.operator_state, context.history, find_pending_changes(context)
    runs, held = history.runs, context.blocked_reasons()
    desired, differences = drift.rows(facts.comparison)
    unserved_since = unserved.since(judgement, now)
    published, in_use = facts.published, facts.used_again
    moves = _moves(context, history.away - in_use, now)
    failing = {name for name, health in facts.health.items() if health.fails_for(ServiceReader.PLAN)}
    status: rows.Status = {
        "schema": STATUS_SCHEMA,
        "at": to_plain(now.wall),
        "fleet": policy.fleet.name,
        "generation": policy.generation,
        "stable_s": policy.fleet.timing.stable_s,
        "policy_problems": [str(problem) for problem in problems],
        "leader": _leader_row(context),
        "doubt": context.doubt,
        "pause": to_plain(people.pause) if people.pause else None,
        "cordons": to_plain(people.cordons),
        "freeze": to_plain(judgement.freeze) if judgement.freeze else None,
        "warm_up": to_plain(judgement.warm_up) if judgement.warm_up else None,
        "alerts": to_plain(tuple(alerts)),
        "refusals": _refusal_rows(context.refusals),
        "notices": context.notices.recent(now),
        "recommendations": [_recommendation(plan, names) for plan, names in recommendations],
        "clusters": _cluster_rows(context, moves, published, unserved_since, now),
        "applications": _application_rows(context, facts, kept, desired, differences, moves, pending, now),
        "differences": differences,
        "unlisted": unlisted_rows(context),
        "moves": move_rows(context, in_use),
        "owed": [pending_row(pending_change) for pending_change in pending],
        "survivability": survives_row(
            context.survives, failing | {name for name, _ in context.checks.uncovered()}
        ),
        "vantages": [
            _vantage_row(item, vantages_seen, judgement, people, now) for item in policy.fleet.vantages
        ],
        "zones": zone_rows(context, recent_runs(runs), now),
        "preparations": preparation_rows(history, moves.prepared, observed),
        "rises": rise_rows(history, moves.prepared),
        "runs": kept.runs(history, observed, held),
        "schedules": list(jobs),
        "notifiers": list(notifiers),
        "outlook": outlook,
    }
    if steps := status_step_rows(context):
        status["steps"] = steps
    if obstacles := obstacle_rows(context, status):
        status["obstacles"] = obstacles
    service.add_to(status, facts)
    add_suspensions(context, status)
    observed.zone_health.refusals.drop_ended_needs(status)
    return status


def _moves(context: Context, away: frozenset[tuple[ClusterName, ApplicationName]], now: Now) -> Moves:
    history = context.history
    return Moves(
        runs=history.runs,
        away=away,
        displaced=history.displacements,
        overwritten=find_overwritten_scales(
            history.scale_changes, context.observed.inventories.values(), now
        ),
        prepared=context.prepared(),
    )


def _leader_row(context: Context) -> Leader:
    leadership = context.leadership
    return {
        "holder": context.ports.identity.holder,
        "epoch": int(leadership.epoch) if leadership.epoch is not None else None,
        "trouble": context.journal_trouble or leadership.trouble,
        "disk": context.ports.store.disk_warning,
        "journal_head": context.journal.head,
        "pod": context.ports.identity.pod,
    }


def _refusal_rows(refusals: Mapping[str, Iterable[Refusal]]) -> list[rows.RefusalRow]:
    """Returns a row for each refusal by a safety rule.

    Its `about` is what automation wanted to act on: `REGION`, `REGION/NAMES` of applications or clusters, or `zone/ZONE`.
    """
    return [to_plain(item) | {"about": about} for about, found in refusals.items() for item in found]


def _cluster_rows(
    context: Context,
    moves: Moves,
    published: Mapping[ApplicationName, frozenset[ClusterName]],
    unserved_since: Mapping[ClusterName, str],
    now: Now,
) -> list[rows.ClusterRow]:
    """Returns a row for each cluster. `published`: the clusters to which each application's DNS names point."""
    policy, judgement, observed = context.policy, context.judgement, context.observed
    people, history = context.operator_state, context.history
    return [
        {
            **_cluster_row(policy, entry.name, judgement, observed, people, moves, now),
            "holds": _holds_row(context, entry),
            "stranded_cron_jobs": stranded_cron_jobs(context, entry.name),
            "unserved_since": unserved_since.get(entry.name),
            "not_returned": not_returned(policy, entry.name, judgement, history, published),
        }
        for entry in policy.fleet.clusters
    ]


def _holds_row(context: Context, entry: ClusterEntry) -> rows.ReplicaHoldsRow | None:
    seen = context.observed.inventories.get(entry.name)
    if seen is None or not (entry.hold_replicas or seen.holds.held):
        return None
    return {
        "enabled": entry.hold_replicas,
        "ability": seen.holds.ability.value,
        "held": list(seen.holds.held),
        "orphaned": orphaned_holds(context.policy, context.history.moves, seen),
    }


def _cluster_row(
    policy: Policy,
    name: ClusterName,
    judgement: Judgement,
    observed: ObservedFleet,
    people: OperatorState,
    moves: Moves,
    now: Now,
) -> rows.ClusterRow:
    entry = policy.fleet.cluster(name)
    verdict = judgement.of_cluster(name)
    seen = observed.inventories.get(name)
    serves = not (verdict and verdict.kind.no_longer_serves)
    ready = sum(state.ready for state in seen.workloads) if seen else None
    domains = {str(domain) for domain in entry.domains()} if people.cordons else ()
    return {
        "provider": entry.provider,
        "region": entry.region,
        "datacenter": entry.datacenter,
        "name": name,
        "verdict": verdict.kind.value if verdict else "UNKNOWN",
        "since": to_plain(verdict.since) if verdict else None,
        "sentence": verdict.sentence if verdict else "no health verdict yet",
        "confirmed": bool(verdict and verdict.confirmed),
        "hold_down_until": to_plain(verdict.hold_down_until) if verdict and verdict.hold_down_until else None,
        "signals": _signals(verdict, now),
        "cordoned": sorted(cordon.target for cordon in people.cordons if cordon.target in domains),
        "fence": entry.fence.value if entry.fence else None,
        "inventory_at": _time_text(now, seen.taken_mono) if seen else None,
        "inventory_fresh": _is_inventory_fresh(policy, observed, name, now),
        "inventory_error": observed.inventory_errors.get(name, ""),
        "nodes_ready": seen.nodes_ready if seen else None,
        "nodes_total": seen.nodes_total if seen else None,
        "uid": observed.identities.get(name, ""),
        "reachable": is_reachable(entry),
        "witness": name in policy.fleet.witnesses,
        "confirm_s": verdict.confirm_needed_s if verdict else 0.0,
        "reached": verdict is not None
        and any(seen(verdict, policy.fleet.timing, now) for seen in (is_reached, has_just_returned)),
        "blocked": verdict.blocked if verdict else 0,
        "dead_addresses": dead_address_rows(policy, entry, judgement, observed.zones),
        "never_answered": verdict is not None and has_never_answered(verdict),
        "serves": serves,
        "replicas_ready": ready if serves or ready is None else 0,
        "replicas_last_seen": ready,
        "replicas_wanted": sum(state.wanted for state in seen.workloads) if seen else None,
        "nodes": _signal_row(observed, Subject(cluster=name), now),
        "duplicates": _duplicate_replicas(policy, name, judgement, observed, moves, now),
        "taken_back": [str(item) for item in moves.overwritten if item.cluster == name],
        "odd": list(seen.odd) if seen else [],
        "unread": [str(ref) for ref, _ in seen.unread] if seen else [],
    }


def _signals(verdict: Verdict | None, now: Now) -> list[dict[str, Any]]:
    """Returns the vantages' votes on a cluster's endpoint and on its API server."""
    if verdict is None:
        return []
    return [
        {
            "signal": view.signal.value,
            "state": view.state.value,
            "quorum": view.quorum,
            "configured": view.configured,
            "votes": [
                {
                    "vantage": vote.vantage,
                    "vote": str(vote.vote),
                    "outcome": str(vote.outcome) if vote.outcome else None,
                    "seen_at": _time_text(now, vote.measured_mono),
                    "failures": vote.failures,
                    "successes": vote.successes,
                    "reason": vote.reason,
                    "hidden": vote.hidden,
                    "rising": vote.rising,
                }
                for vote in view.votes
            ],
        }
        for view in (verdict.data, verdict.control)
    ]


def _time_text(now: Now, mono: float | None) -> str | None:
    """RFC 3339, several times faster than by `to_plain`. A status has a dozen of these for each cluster."""
    return None if mono is None else str(msgspec.to_builtins(now.wall_of(mono)))


def _signal_row(observed: ObservedFleet, subject: Subject, now: Now) -> dict[str, Any] | None:
    """Returns the latest state of nodes or workloads, as the API server reports it. No verdict depends on it."""
    signal = observed.workload_signals.get(subject)
    if signal is None:
        return None
    return {
        "probe": signal.probe.value,
        "outcome": signal.result.outcome.value,
        "detail": signal.result.detail,
        "seen_at": _time_text(now, signal.at_mono),
    }


def _is_inventory_fresh(policy: Policy, observed: ObservedFleet, name: ClusterName, now: Now) -> bool:
    """Whether the inventory of a cluster is young enough to plan with."""
    seen = observed.inventories.get(name)
    return seen is not None and now.mono - seen.taken_mono <= policy.fleet.timing.inventory_max_age_s


def _duplicate_replicas(
    policy: Policy,
    name: ClusterName,
    judgement: Judgement,
    observed: ObservedFleet,
    moves: Moves,
    now: Now,
) -> list[rows.Duplicates]:
    """Replicas that run again in a cluster that a run moved them away from (I27). They are reported, never deleted.

    Counted are only replicas above the number that the run left, in an inventory taken after its end: pods that still
    terminate are no duplicates. Each replica is reported once, for the last run that moved it.
    """
    verdict, seen = judgement.of_cluster(name), observed.inventories.get(name)
    fresh = _is_inventory_fresh(policy, observed, name, now)
    if seen is None or not fresh or verdict is None or verdict.kind.no_longer_serves:
        return []
    found: list[rows.Duplicates] = []
    told: set[WorkloadRef] = set()
    for item in reversed(moves.displaced):
        if name not in item.plan.sources or now.wall_of(seen.taken_mono) <= item.finished_at:
            continue
        steps = [step for step in item.plan.steps if isinstance(step, ScaleStep)]
        left = {step.workload: step.after for step in steps if step.cluster == name}
        moved = {
            step.workload for step in steps if step.cluster != name and (name, step.application) in moves.away
        }
        moved |= {
            row.workload
            for part in item.plan.applications
            if (name, part.application) in moves.away
            for row in part.placements
            if row.before < min(row.after, observed.requested_replicas(row.cluster, row.workload) or 0)
        }
        moved -= told
        told |= moved
        if item.plan.keep_running:  # these replicas run because a person has asked for it
            continue
        replicas = sum(
            state.pods
            for state in seen.workloads
            if state.ref in moved
            and state.wanted > left.get(state.ref, 0)
            and (name, state.ref) not in moves.prepared
        )
        if replicas:
            found.append({"run": item.run, "replicas": replicas, "domain": str(item.domain)})
    return found[::-1]


def _application_rows(
    context: Context,
    facts: Facts,
    kept: HistoryRows,
    desired: Mapping[ApplicationName, rows.DesiredRow],
    differences: Sequence[rows.DifferenceRow],
    moves: Moves,
    pending: Sequence[PendingClusterChanges],
    now: Now,
) -> list[rows.ApplicationRow]:
    """Returns a row for each application."""
    judgement, observed, published = context.judgement, context.observed, facts.published
    placements = kept.placements(context.history, dict(context.windows()))
    incomplete = {one["application"]: one["sentence"] for one in differences if one["code"] == "torn"}
    single_writers = observed.single_by_volume()
    downtimes = {item.name: volume_downtime(context, item) for item in context.policy.applications}
    found: list[rows.ApplicationRow] = [
        {
            **_application_row(
                item, judgement, observed, moves, published[item.name], desired.get(item.name), now
            ),
            "torn": incomplete.get(item.name, ""),
            "intended": desired.get(item.name),
            "adaptive": why_not_adaptive(item, single_writers) is None,
            "stopped": facts.comparison.desired[item.name].stopped or stops_or_starts(context, item),
            "moves_volumes": bool(downtimes[item.name]),
            "downtime": downtimes[item.name],
            "unpublished": is_unpublished(context, item),
            "first_deploy": is_first_deploy(context, item),
            "starting": sorted(
                {
                    *starting_clusters(context, item, published[item.name]),
                    *starting_standbys(item.name, moves.prepared, judgement).difference(published[item.name]),
                }
            ),
            "placement": placements[item.name],
            "owed": [
                pending_row(pending_change)
                for pending_change in pending
                if pending_change.application == item.name
            ],
        }
        for item in context.policy.applications
    ]
    return [with_lacking_replicas(row, context.history) for row in found]


def _application_row(
    application: Application,
    judgement: Judgement,
    observed: ObservedFleet,
    moves: Moves,
    published: Collection[ClusterName],
    desired: rows.DesiredRow | None,
    now: Now,
) -> rows.ApplicationRow:
    clusters: list[rows.PlaceRow] = []
    for name in application.clusters:
        verdict = judgement.of(Subject(cluster=name, application=application.name))
        whole = judgement.of_cluster(name)
        serves = not any(item is not None and item.kind.no_longer_serves for item in (verdict, whole))
        states = _workload_states(application, name, observed)
        ready = None if states is None else sum(state.ready for state in states)
        clusters.append(
            {
                "cluster": name,
                "verdict": verdict.kind.value if verdict else None,
                "confirmed": bool(verdict and verdict.confirmed),
                "since": to_plain(verdict.since) if verdict else None,
                "hold_down_until": to_plain(verdict.hold_down_until) if verdict else None,
                "sentence": verdict.sentence if verdict else "",
                "probe_failure": commonest_failure(verdict.data) if verdict and not serves else "",
                "serves": serves,
                "published": name in published,
                "ready": 0 if ready and whole and whole.kind.no_longer_serves else ready,
                "last_seen": ready,
                "wanted": None if states is None else sum(state.wanted for state in states),
                "workloads": _signal_row(observed, Subject(cluster=name, application=application.name), now),
                "waiting": waiting_rows(application, name, observed, now),
                "rollouts": rollout_rows(application, name, observed),
            }
        )
    ready, wanted = _ready_and_needed(
        application.name, clusters, moves, desired.get("reverted", 0) if desired else 0
    )
    return {
        "name": application.name,
        "mode": application.mode.value,
        "on_shortage": application.on_shortage.value,
        "floor": application.floor,
        "steps_may_repair": steps_may_repair(application, MoveKind.FAILBACK),
        "ready": ready,
        "wanted": wanted,
        "clusters": clusters,
        "records": [record_row(application, item, observed, moves.prepared) for item in application.dns],
        "fences": _fence_rows(application.name, observed),
        "unread": [
            name for name in application.clusters if observed.unread(name, application.workloads_at(name))
        ],
    }


def _workload_states(
    application: Application, name: ClusterName, observed: ObservedFleet
) -> list[WorkloadState] | None:
    """The application's workloads in the last inventory of a cluster; None without an inventory, or if one is unread."""
    seen = observed.inventories.get(name)
    if seen is None or observed.unread(name, application.workloads_at(name)):
        return None
    found = map(seen.workload, (*(one.ref for one in application.workloads), *application.deleted))
    return [state for state in found if state is not None]


def _ready_and_needed(
    name: ApplicationName, clusters: Sequence[rows.PlaceRow], moves: Moves, reverted: int
) -> tuple[int, int]:
    """(ready replicas in clusters that serve clients, replicas that clients need).

    A cluster that a run moved the application away from counts for neither; replicas there are duplicates (I27). During a
    run, and after an incomplete one, the need is the demand that the run was planned for.
    `reverted` replicas are needed too, unless those that they replaced still count.
    """
    run = next(
        (
            item
            for item in reversed(moves.runs)
            if name in item.applications and item.plan.run_kind is not RunKind.PREPARATION
            if not item.plan.run_kind.about_addresses
        ),
        None,
    )
    home = run is not None and not run.state.final and run.plan.run_kind is RunKind.FAILBACK
    here = [item for item in clusters if home or (item["cluster"], name) not in moves.away]
    ready, wanted = sum(item["ready"] or 0 for item in here), sum(item["wanted"] or 0 for item in here)
    ready, wanted = without_prepared(name, moves.prepared, ready, wanted)
    wanted += max(0, reverted - sum(item["wanted"] or 0 for item in here if not item["serves"]))
    part = next((one for one in run.plan.applications if one.application == name), None) if run else None
    if (
        part is not None
        and any(one.code == NO_WRITER for one in part.held_back)
        and not all(one["serves"] for one in here)
    ):
        return ready, part.demand
    if run is None or run.state in (RunState.DONE, RunState.ABORTED, RunState.FAILED, RunState.REFUSED):
        return ready, wanted
    needed = next(part.demand for part in run.plan.applications if part.application == name)
    return ready, max(needed, wanted) if run.state is RunState.PARTIAL else needed or wanted


def _fence_rows(application: ApplicationName, observed: ObservedFleet) -> list[dict[str, Any]]:
    return [
        {
            "zone": name,
            "owner": fence.owner,
            "epoch": int(fence.epoch),
            "plan": fence.plan,
            "holder": fence.holder,
        }
        for name, state in sorted(observed.zones.items())
        if (fence := state.fence(application)) is not None
    ]


def _vantage_row(
    entry: VantageEntry,
    seen: Mapping[VantageName, float],
    judgement: Judgement,
    people: OperatorState,
    now: Now,
) -> rows.VantageRow:
    last = seen.get(entry.name)
    state = "ok"
    if last is None:
        state = "never seen"
    elif entry.name in judgement.silent_vantages:
        state = "silent"
    elif entry.name in judgement.suspect_vantages:
        state = "suspects itself"
    return {
        "name": entry.name,
        "region": entry.region,
        "controller": entry.controller,
        "state": state,
        "seen_at": to_plain(now.wall_of(last)) if last is not None else None,
        "cordoned": entry.name in people.cordoned_vantages,
    }


def _recommendation(plan: Plan, applications: Sequence[ApplicationName]) -> rows.Recommendation:
    return {
        "run_kind": plan.run_kind.value,
        "domain": str(plan.domain),
        "plan": plan.short_hash,
        "applications": list(applications),
        "reasons": list(plan.reasons),
    }
