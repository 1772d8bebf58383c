"""Builds the parts of `failover status` that compare the fleet with its desired state.

They show each application's desired state, the regions and clusters that await failback (`moves`), and drift with its age.
Drift (`differences`) is a deviation from the desired state, for example a DNS record that somebody deleted.
"""

from collections.abc import Collection, Mapping

from failover.controller.state.context import Context
from failover.controller.state.facts import FleetComparison
from failover.controller.state.published import published_clusters
from failover.controller.status.start_time import StableStartTime
from failover.execution.journal.run_history import RunHistory
from failover.execution.runs.fold import may_have_applied
from failover.model.codec import to_plain
from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName, ClusterName
from failover.model.journal import Run, RunState
from failover.model.plan import RunKind
from failover.model.steps import last_stops
from failover.model.text import join_abbreviated
from failover.model.values import replace
from failover.planner import DesiredState, DriftItem
from failover.planner.desired.replica_drift import OverloadedCluster
from failover.status import document


class DriftRows:
    """Remembers when each drift was first seen."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._since: dict[tuple[str, str, ApplicationName], StableStartTime] = {}

    def rows(
        self, comparison: FleetComparison
    ) -> tuple[dict[ApplicationName, document.DesiredRow], list[document.DifferenceRow]]:
        """Returns the desired state of each application, and all drift."""
        now = self._context.now()
        # These keys are those of the drift as it was found, so its age continues when the checks begin to fail.
        keys = [(drift.code, drift.subject, drift.application) for drift in comparison.drift]
        hidden = {key: at for key, at in self._since.items() if self._may_be_hidden(key[2])}
        self._since = hidden | {key: self._since.get(key) or StableStartTime(now) for key in keys}
        differences = [
            document.DifferenceRow(
                code=drift.code,
                subject=drift.subject,
                application=drift.application,
                sentence=drift.sentence,
                command=drift.command,
                failing=list(drift.failing),
                dropped=drift.dropped,
                since=self._since[key].text(now),
            )
            for key, drift in zip(keys, map(self._trusting_checks, comparison.drift), strict=True)
        ]
        return {name: _desired_state_row(state) for name, state in comparison.desired.items()}, differences

    def _trusting_checks(self, drift: DriftItem) -> DriftItem:
        """The drift without the failing clusters whose checks pass. If none is left, it only warns."""
        if not drift.by_counts:
            return drift
        if failing := tuple(name for name in drift.failing if not self._is_served(drift.application, name)):
            return replace(drift, failing=failing)
        sentence = (
            f"{drift.application} passes its checks in {join_abbreviated(drift.failing)}, although its workloads lack "
            "replicas there; if another workload answers, such as Flagger's primary, add it to `workloads`, or a "
            "failover will not scale it"
        )
        return replace(drift, code="served-without-replicas", sentence=sentence, failing=())

    def _is_served(self, application: ApplicationName, cluster: ClusterName) -> bool:
        return self._context.services.of(application, cluster).is_seen_to_serve

    def _may_be_hidden(self, application: ApplicationName) -> bool:
        """Whether the application's drift may be invisible: after a run, none shows until the clusters have been read again."""
        context = self._context
        changed, limit_s = (
            context.history.changed_at.get(application),
            context.policy.fleet.timing.inventory_max_age_s,
        )
        return changed is not None and (context.now().wall - changed).total_seconds() < limit_s


def _desired_state_row(found: DesiredState) -> document.DesiredRow:
    names = [
        document.DesiredName(
            name=absolute_name(name.name), type=name.record_type.value, zone=name.zone, values=sorted(values)
        )
        for name, values in found.names.items()
    ]
    return document.DesiredRow(
        clusters=list(found.clusters),
        version=found.version,
        replicas=sum(found.replicas.values()),
        own={str(name): count for name, count in found.own.items()},
        target={str(name): count for name, count in found.target.items()},
        starved=list(map(_shortage_row, found.starved)),
        rebalancing_helps=found.rebalancing_helps,
        lopsided=list(map(_shortage_row, found.lopsided)),
        other_release=found.other_release,
        unclear=list(found.unclear),
        reverted=found.reverted,
        helpful_returns=list(found.helpful_returns),
        loads=to_plain(found.present_loads),
        names=names,
    )


def _shortage_row(one: OverloadedCluster) -> document.StarvedRow:
    return document.StarvedRow(cluster=one.cluster, ready=one.ready, needed=one.needed, stuck=one.stuck)


def with_lacking_replicas(row: document.ApplicationRow, history: RunHistory) -> document.ApplicationRow:
    """Counts shed and unplaced replicas as needed, although no cluster is asked to run them."""
    name, desired = ApplicationName(row["name"]), row.get("intended")
    if borrowers := history.shed_for.get(name):
        row = {**row, "shed_for": sorted(borrowers)}
    if desired and (borrowers or name in history.left_unplaced):
        row = {**row, "wanted": max(row["wanted"], desired["replicas"])}
    return row


def unlisted_rows(context: Context) -> list[document.UnlistedRow]:
    """The workloads in protected namespaces that no application lists."""
    return [
        document.UnlistedRow(application=one.application, workload=str(one.ref), clusters=list(one.clusters))
        for one in context.observed.workload_lists.unlisted(context.policy)
    ]


def move_rows(
    context: Context, used_again: Collection[tuple[ClusterName, ApplicationName]]
) -> list[document.MoveRow]:
    """Returns a row for each domain that awaits failback. Omits clusters and applications that have left the policy."""
    found: dict[str, document.MoveRow] = {}
    clusters, known = context.policy.fleet.region_of, {one.name for one in context.policy.applications}
    for item in context.history.displacements:
        moved = known.intersection(item.moved)
        sources = {name for one in moved for name in item.awaited(one) if name in clusters}
        if sources and moved:
            domain = str(item.domain)
            before = found.get(domain)
            found[domain] = document.MoveRow(
                domain=domain,
                run_kind=item.plan.run_kind.value,
                clusters=sorted({*sources, *(before["clusters"] if before else ())}),
                applications=sorted({*moved, *(before["applications"] if before else ())}),
                since=before["since"]
                if before and before["run_kind"] == item.plan.run_kind.value
                else to_plain(item.finished_at),
                used_again=(before is None or before["used_again"])
                and all((cluster, name) in used_again for cluster in sources for name in moved),
                had_failed=(before is not None and before["had_failed"])
                or any(kind.no_longer_serves for name, kind in item.plan.verdicts if name in sources),
            )
    last = {
        (cluster, name): context.runs.get(item.run)
        for item in context.history.displacements
        for cluster in item.plan.sources
        for name in item.moved
    }
    for move in found.values():
        borrowed = (rows for name, rows in context.history.borrowed.items() if name in move["applications"])
        if owners := {row.owner for rows in borrowed for row in rows}:
            move["shed"] = sorted(owners)
        kept = {
            name
            for (cluster, name), run in last.items()
            if cluster in move["clusters"] and run is not None and _leaves_running(run, cluster, name)
        }
        if running := [name for name in move["applications"] if name in kept]:
            move["keep_running"] = running
        if move["run_kind"] == RunKind.STEERING and (names := _maybe_in_dns(context, move, last)):
            move["maybe_in_dns"] = names
    return list(found.values())


def _maybe_in_dns(
    context: Context, move: document.MoveRow, last: Mapping[tuple[ClusterName, ApplicationName], Run | None]
) -> list[str]:
    """A complete run has read its changes back. After any other, only the zone can tell."""
    unproven = [
        (cluster, name)
        for (cluster, name), run in last.items()
        if cluster in move["clusters"] and run is not None and not _is_complete(run, name)
    ]
    read = published_clusters(context.policy, (), context.observed.zones) if unproven else {}
    return sorted({name for cluster, name in unproven if cluster in read.get(name, ())})


def _is_complete(run: Run, application: ApplicationName) -> bool:
    parts = (one for one in run.plan.applications if one.application == application)
    return run.state is RunState.DONE and not any(one.held_back for one in parts)


def _leaves_running(run: Run, cluster: ClusterName, application: ApplicationName) -> bool:
    """True for a drain with --keep-running, and for a drain that was aborted before it stopped the replicas."""
    if run.plan.run_kind is not RunKind.DRAIN:
        return False
    stops = [
        one for one in last_stops(run.plan.scales) if (one.cluster, one.application) == (cluster, application)
    ]
    return run.plan.keep_running or (
        bool(stops) and not any(may_have_applied(run.steps[one.id]) for one in stops)
    )
