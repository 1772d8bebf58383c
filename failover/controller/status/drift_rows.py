"""Builds the parts of `failover status` that compare the fleet with its desired state.

They show each application's desired state, the regions and clusters that await failback (`moves`), and drift with its age.
Drift (`differences`) is a deviation from the desired state, for example a DNS record that somebody deleted.
"""

from collections.abc import Collection, Mapping

from failover.controller.state.context import Context
from failover.controller.state.stopped import stops_or_starts
from failover.controller.status.published import published_clusters
from failover.controller.status.shortages import KnownShortages
from failover.controller.status.start_time import StableStartTime
from failover.execution.journal.run_history import RunHistory
from failover.execution.runs.fold import may_have_applied
from failover.model.codec import to_plain
from failover.model.deletion import runs_pods
from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName, ClusterName
from failover.model.journal import Run, RunState
from failover.model.plan import RunKind
from failover.model.policy import Application
from failover.model.service import ApplicationPlace
from failover.model.steps import last_stops
from failover.model.text import join_abbreviated
from failover.model.values import replace
from failover.planner import DesiredState, DriftItem, find_drift
from failover.planner.desired.dns_drift import removed_application_drift
from failover.planner.desired.replica_drift import OverloadedCluster
from failover.status import document

REUSE_FACTOR = 10.0
"""After a slow comparison, its result is reused for this many times its duration, unless the journal has changed."""
QUICK_S = 0.02
Compared = Mapping[ApplicationName, tuple[DesiredState, tuple[DriftItem, ...]]]


class DriftRows:
    """Compares the fleet with its desired state, and remembers when each drift was first seen."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._found: Compared = {}
        self._shortages = KnownShortages(context)
        self._of_departed: tuple[DriftItem, ...] = ()
        self._holds: tuple[object, float] = (None, float("-inf"))
        self._since: dict[tuple[str, str, ApplicationName], StableStartTime] = {}

    def rows(self) -> tuple[dict[ApplicationName, document.DesiredRow], list[document.DifferenceRow]]:
        """Returns the desired state of each application, and all drift."""
        found, now = self._compare(), self._context.now()
        differences = _without_duplicates(
            *(one for _, some in found.values() for one in some), *self._of_departed
        )
        keys = [(one.code, one.subject, one.application) for one in differences]
        # `keys` are those of the drift as it was found, so its age continues when the checks begin to fail.
        shown = map(self._trusting_checks, differences)
        self._since = {key: at for key, at in self._since.items() if self._may_be_hidden(key[2])} | {
            key: self._since.get(key) or StableStartTime(now) for key in keys
        }
        return {name: _desired_state_row(one) for name, (one, _) in found.items()}, [
            document.DifferenceRow(
                code=one.code,
                subject=one.subject,
                application=one.application,
                sentence=one.sentence,
                command=one.command,
                failing=list(one.failing),
                dropped=one.dropped,
                since=self._since[key].text(now),
            )
            for key, one in zip(keys, shown, strict=True)
        ]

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

    def empty_places(self) -> set[ApplicationPlace]:
        """Where the last `rows` call found a cluster in DNS without a ready replica.

        Workloads that have not run lately never served the clients, so their count means nothing where the checks pass.
        """
        drift = _without_duplicates(
            *(one for _, some in self._found.values() for one in some), *self._of_departed
        )
        has_run, named = self._context.demand.has_run, self._context.policy.application
        return {
            (one.application, cluster)
            for one in drift
            for cluster in one.failing
            if not one.by_counts
            or has_run(named(one.application))
            or not self._is_served(one.application, cluster)
        }

    def shortages(self) -> dict[ApplicationPlace, tuple[int, int]]:
        """The ready and the needed replicas, where the last `rows` call found too few."""
        return {
            (name, one.cluster): (one.ready, one.needed)
            for name, (desired, _) in self._found.items()
            for one in reversed(desired.starved)
        }

    def is_stopped(self, application: Application) -> bool:
        """Whether the last `rows` call found the application stopped, or its probes have not yet seen it start."""
        found = self._found.get(application.name)
        return (found is not None and found[0].stopped) or stops_or_starts(self._context, application)

    def _may_be_hidden(self, application: ApplicationName) -> bool:
        """Whether the application's drift may be invisible: after a run, none shows until the clusters have been read again."""
        context = self._context
        changed, limit_s = (
            context.history.changed_at.get(application),
            context.policy.fleet.timing.inventory_max_age_s,
        )
        return changed is not None and (context.now().wall - changed).total_seconds() < limit_s

    def _compare(self) -> Compared:
        """Returns each application's desired state and drift. The result of a slow comparison is reused for a while."""
        context, began = self._context, self._context.now().mono
        about = (
            context.policy.generation,
            len(context.runs),
            len(context.open_runs()),
            context.journal.owned,
        )
        if self._holds[0] == about and began < self._holds[1]:
            return self._found
        zones = context.observed.zones_since_changes()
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
            zones=tuple(zones.values()),
            changed_at=context.history.changed_at,
        )
        self._found = found = find_drift(snapshot, context.policy)
        for application in context.policy.applications:
            desired, drift = found[application.name]
            if application.restored_workloads and stops_or_starts(context, application):
                # During a planned move, DNS names the stopped source, and then a target whose probes lag.
                drift = tuple(difference for difference in drift if difference.code != "dead-address")
                found[application.name] = desired, drift
            if (starved := self._shortages.follow(application, desired.starved)) != desired.starved:
                found[application.name] = replace(desired, starved=starved), drift
        self._note_usual_replicas()
        self._of_departed = tuple(removed_application_drift(snapshot, context.policy))
        took_s = context.now().mono - began
        self._holds = (about, began + REUSE_FACTOR * took_s if took_s > QUICK_S else began)
        return self._found

    def _note_usual_replicas(self) -> None:
        """Updates the normal replica counts by which overload is detected. Only the leader knows which replicas runs have moved."""
        context, now = self._context, self._context.now()
        if context.leadership.acting(now):
            found = self._found.items()
            loads = {(name, ref): load for name, (one, _) in found for ref, load in one.loads.items()}
            known = {(one.name, item.ref) for one in context.policy.applications for item in one.workloads}
            context.demand.usual.note(loads, known, now.mono)


def _without_duplicates(*differences: DriftItem) -> list[DriftItem]:
    """Removes duplicates. A DNS name that several applications have owned in turn is reported for each of them."""
    return list({(one.code, one.subject, one.sentence): one for one in differences}.values())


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
