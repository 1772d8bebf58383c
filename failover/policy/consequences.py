"""Lists the consequences of a policy change: what is no longer protected, and which unfinished runs or pending failbacks are
affected.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace

from failover.model.dns_names import absolute_name, canonical_value
from failover.model.dropped_names import NameKey, listed_names, release_command, subject_of
from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import Application, ClusterEntry, Mode, Policy, Workload
from failover.model.reasons import Refusal
from failover.model.records import OwnedName, RecordType, label_of
from failover.model.served_records import with_possible_ipv6
from failover.model.text import join_abbreviated
from failover.policy.selection import ignores


@dataclass(frozen=True, slots=True, kw_only=True)
class OngoingMove:
    """A finished move that awaits failback, or an unfinished `run`.

    `title`: for example `drain of region/west`. `stand_ins`: the clusters, other than the sources, in which the move has
    changed or waits for something.
    """

    title: str
    run: str = ""
    sources: tuple[ClusterName, ...]
    stand_ins: tuple[ClusterName, ...]
    applications: tuple[ApplicationName, ...]
    suspended: bool = False
    """The sources' addresses are only suspended, and return without a failback."""

    def __str__(self) -> str:
        if self.suspended:
            return f"the {self.title}"
        return (
            f"the unfinished {self.title} (run {self.run})"
            if self.run
            else f"the {self.title} (awaiting failback)"
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class PolicyChangeContext:
    """The state that a policy change may affect. `owned`: the DNS names managed by failover."""

    moves: tuple[OngoingMove, ...] = ()
    owned: frozenset[OwnedName] = frozenset()


@dataclass(frozen=True, slots=True, kw_only=True)
class Consequence:
    """One effect of a policy change. `cause`: the changed part, as `application/NAME`, `cluster/NAME` or `zone/NAME`.

    `refusal`: why a push with this effect is refused now; None if the push is allowed.
    """

    code: str
    subject: str
    cause: str
    sentence: str
    refusal: Refusal | None = None


def consequences_of(
    before: Policy, after: Policy, moves: Sequence[OngoingMove], owned: Collection[OwnedName]
) -> tuple[Consequence, ...]:
    """Lists the applications, DNS names and clusters that `after` drops from `before`, and the `moves` that the change affects."""
    change = _TwoPolicies(before, after, owned)
    lasting = [one for one in moves if one.run or change.could_fail_back(one)]
    return (
        *_cluster_consequences(change, lasting),
        *_application_consequences(change),
        *_workload_consequences(change),
        *_step_consequences(change),
        *_dns_name_consequences(change),
        *_zone_consequences(change),
        *(found for one in lasting for found in _move_consequences(change, one)),
    )


class _TwoPolicies:
    """Both policies, indexed by names."""

    def __init__(self, before: Policy, after: Policy, owned: Collection[OwnedName]) -> None:
        both = (before, after)
        self.old_clusters, self.new_clusters = ({one.name: one for one in p.fleet.clusters} for p in both)
        self.old_applications, self.new_applications = (
            {one.name: one for one in p.applications} for p in both
        )
        self.old_zones, self.new_zones = ({one.name: one for one in p.zones} for p in both)
        self.old_names, self.new_names = listed_names(before), listed_names(with_possible_ipv6(after))
        self.owners: dict[NameKey, set[ApplicationName]] = {}
        for zone, owner, name, kind in owned:
            self.owners.setdefault((zone, name, kind), set()).add(owner)

    def could_fail_back(self, move: OngoingMove) -> bool:
        """Whether the old policy still has a source and an application of the move. Otherwise the move cannot fail back and
        restricts no change.
        """
        return any(one in self.old_clusters for one in move.sources) and any(
            one in self.old_applications for one in move.applications
        )


# -- clusters ----------------------------------------------------------------------------------------------------------


def _cluster_identifiers(entry: ClusterEntry) -> frozenset[str]:
    """Returns descriptions of the endpoints and access settings that identify this cluster."""
    access = entry.access
    marks = {f"the endpoint {one}" for one in entry.ipv4}
    marks |= {f"the endpoint {canonical_value(RecordType.AAAA, one)}" for one in entry.ipv6}
    if entry.hostname:
        marks.add(f"the endpoint {absolute_name(entry.hostname)}")
    if access.in_cluster:
        marks.add("the access setting `inCluster`")
    elif access.context or access.kubeconfig:
        context = f"the context {access.context}" if access.context else "the current context"
        marks.add(f"{context} of {access.kubeconfig or 'the default kubeconfig'}")
    return frozenset(marks)


def _find_renamed_clusters(change: _TwoPolicies) -> dict[ClusterName, tuple[ClusterName, list[str]]]:
    """Maps each renamed cluster's old name to its new name and the endpoints or access settings that match.

    A setting that a remaining cluster also has, such as a shared load balancer, is ignored.
    """
    old, new = change.old_clusters, change.new_clusters
    added = {name: _cluster_identifiers(entry) for name, entry in new.items() if name not in old}
    if not added:
        return {}
    shared = {
        mark
        for name in old.keys() & new.keys()
        for mark in _cluster_identifiers(old[name]) & _cluster_identifiers(new[name])
    }
    found = {}
    for name in old.keys() - new.keys():
        marks = _cluster_identifiers(old[name]) - shared
        heir = max(added, key=lambda one: len(marks & added[one]))
        if same := marks & added[heir]:
            found[name] = (heir, sorted(same))
    return found


def _cluster_consequences(change: _TwoPolicies, moves: Sequence[OngoingMove]) -> Iterator[Consequence]:
    renames = _find_renamed_clusters(change)
    for name in sorted(change.old_clusters.keys() - change.new_clusters.keys()):
        if name in renames:
            yield _rename_consequence(name, *renames[name], moves)
        else:
            yield Consequence(
                code="cluster-leaves",
                subject=name,
                cause=f"cluster/{name}",
                sentence=f"cluster {name} leaves the fleet and is no longer probed, so an outage there will not be detected. Its "
                "workloads keep running, and its address stays in any DNS records that contain it",
            )


def _rename_consequence(
    old: ClusterName, new: ClusterName, marks: list[str], moves: Sequence[OngoingMove]
) -> Consequence:
    """Reports a rename, and refuses it during a move: the journal knows clusters only by name, so the move could not be undone."""
    sentence, refusal = f"cluster {old} is renamed to {new}, which counts as a new cluster", None
    if held := [one for one in moves if old in (*one.sources, *one.stand_ins)]:
        sentence = (
            f"cluster {old} cannot be renamed to {new} during {held[0]}, which recorded the old name: keep the "
            f"name {old} until {'the run has ended' if held[0].run else 'the address has returned' if held[0].suspended else 'the failback'}"
        )
        evidence = (
            *(f"{old} and {new} appear to be the same cluster: both have {mark}" for mark in marks),
            *(f"{old} is {_role_of(old, one)} of {one}" for one in held),
        )
        refusal = Refusal(code="renamed-in-move", sentence=sentence, evidence=evidence)
    return Consequence(
        code="cluster-renamed", subject=old, cause=f"cluster/{old}", sentence=sentence, refusal=refusal
    )


def _role_of(cluster: ClusterName, move: OngoingMove) -> str:
    return (
        "a source cluster" if cluster in move.sources else "a target cluster" if move.sources else "a cluster"
    )


# -- applications, names and zones -------------------------------------------------------------------------------------


def _application_consequences(change: _TwoPolicies) -> Iterator[Consequence]:
    for name, old in sorted(change.old_applications.items()):
        new = change.new_applications.get(name)
        if new is None:
            code = "application-leaves"
            sentence = f"application {name} is no longer protected: its workloads keep running, but will not be moved after an outage"
        elif new.mode.rank < old.mode.rank and old.mode.rank >= Mode.APPROVE.rank:
            code = "mode-lowered"
            waits = (
                "waits for an approval" if new.mode is Mode.APPROVE else "fails over only by a manual command"
            )
            sentence = f"application {name} goes from mode {old.mode} to {new.mode}: after an outage the application {waits}"
        else:
            continue
        yield Consequence(code=code, subject=name, cause=f"application/{name}", sentence=sentence)


def _workload_consequences(change: _TwoPolicies) -> Iterator[Consequence]:
    """Yields the workloads that lose protection. An application with its own placement also protects workloads named only in its
    manifests.
    """
    yield from _selector_consequences(change)
    listed = {one.ref for application in change.new_applications.values() for one in application.workloads}
    for name, old in sorted(change.old_applications.items()):
        new = change.new_applications.get(name)
        for workload in old.workloads if new is not None and not new.placement else ():
            if (
                workload.released is None
                and workload.ref not in listed
                and not _stays_selected(change, workload)
            ):
                yield Consequence(
                    code="workload-leaves",
                    subject=str(workload.ref),
                    cause=f"application/{name}",
                    sentence=f"workload {workload.ref} of application {name} is no longer protected: the workload keeps "
                    "running, but its replicas will not be replaced after an outage",
                )


def _stays_selected(change: _TwoPolicies, workload: Workload) -> bool:
    """Whether the new policy selects it. Labels are unknown here, so `_selector_consequences` reports changes to them."""
    nameless = replace(workload.ref, name="")
    return any(
        one.template.ref == nameless and (workload.by_selector or not one.labels)
        for application in change.new_applications.values()
        if not ignores(application, workload.ref.name)
        for one in application.selectors
    )


def _selector_consequences(change: _TwoPolicies) -> Iterator[Consequence]:
    """Yields the selectors that the new policy removes or narrows."""
    kept = [one for application in change.new_applications.values() for one in application.selectors]
    for name, old in sorted(change.old_applications.items()):
        for selector in old.selectors if name in change.new_applications else ():
            alike = (one for one in kept if one.template.ref == selector.template.ref)
            if not any(set(one.labels) <= set(selector.labels) for one in alike):
                yield Consequence(
                    code="workload-leaves",
                    subject=str(selector),
                    cause=f"application/{name}",
                    sentence=f"application {name} no longer selects all {selector}: those that no other entry covers are not protected",
                )


def _step_consequences(change: _TwoPolicies) -> Iterator[Consequence]:
    """Yields the steps that no longer run, and the applications whose steps need permissions that no step needed before."""
    granted = {
        (cluster, template)
        for old in change.old_applications.values()
        if old.steps_in(None)
        for cluster in change.old_clusters
        for template in old.step_templates_at(cluster)
    }
    for name, new in sorted(change.new_applications.items()):
        old, kept = change.old_applications.get(name), {step.name for step in new.steps}
        if removed := [step.name for step in (old.steps if old else ()) if step.name not in kept]:
            yield Consequence(
                code="step-leaves",
                subject=name,
                cause=f"application/{name}",
                sentence=f"application {name} loses steps, so later moves neither run them nor wait for them: "
                f"{join_abbreviated(removed)}",
            )
        lacking = [
            cluster
            for cluster in (change.new_clusters if new.steps_in(None) else ())
            if any((cluster, template) not in granted for template in new.step_templates_at(cluster))
        ]
        if lacking:
            yield Consequence(
                code="step-needs-permissions",
                subject=name,
                cause=f"application/{name}",
                sentence=f"the Jobs of application {name} need new permissions in {join_abbreviated(lacking)}: unless "
                "that is done already, a cluster administrator runs `failover join CONTEXT` again "
                "for each of these clusters",
            )


def _dns_name_consequences(change: _TwoPolicies) -> Iterator[Consequence]:
    for key, old in sorted(change.old_names.items()):
        zone, name, kind = key
        new, owners = change.new_names.get(key), change.owners.get(key, set())
        what = f"{label_of(name, kind)} in zone {zone}"
        if new is None:
            code = "name-leaves"
            sentence = (
                f"{what} is no longer protected: addresses of failed clusters will not "
                f"be removed from it. {_describe_monitoring(change, key)}"
            )
        elif (
            old in owners
            and new not in owners
            and kind != RecordType.STEERED
            and not change.new_zones[zone].adopt
        ):
            code = "name-needs-adoption"
            sentence = (
                f"DNS name {what} moves from application {old} to {new}, and is not "
                f"protected until you run `failover dns adopt {zone}`"
            )
        else:
            continue
        yield Consequence(code=code, subject=subject_of(key), cause=f"application/{old}", sentence=sentence)


def _describe_monitoring(change: _TwoPolicies, key: NameKey) -> str:
    """Returns a message on whether `status` keeps watching a DNS name that is removed from the policy."""
    zone, name, kind = key
    if zone not in change.new_zones:
        return "The DNS name is no longer monitored, because its zone is also removed from the policy"
    if key not in change.owners:
        return "The DNS name is no longer monitored, because failover has never written or adopted it"
    if kind == RecordType.STEERED:
        return (
            "`failover status` keeps reporting the DNS name while any of its routing records differs from "
            f"its normal setting. To stop these reports, run `{release_command(name)}`"
        )
    return f"`failover status` keeps monitoring the DNS name until you run `{release_command(name)}`"


def _zone_consequences(change: _TwoPolicies) -> Iterator[Consequence]:
    for zone in sorted(change.old_zones.keys() - change.new_zones.keys()):
        managed = sorted({name for at, name, _ in change.owners if at == zone})
        unwatched = (
            f": the records that failover has written in this zone for {join_abbreviated(managed)} are no longer monitored"
            if managed
            else ""
        )
        yield Consequence(
            code="zone-leaves",
            subject=zone,
            cause=f"zone/{zone}",
            sentence=f"DNS zone {zone} is removed from the policy, so failover no longer reads it{unwatched}",
        )


# -- open moves --------------------------------------------------------------------------------------------------------


def _move_consequences(change: _TwoPolicies, move: OngoingMove) -> Iterator[Consequence]:
    touches = (
        *(
            (f"cluster/{one}", _describe_cluster_change(change, move, one))
            for one in (*move.sources, *move.stand_ins)
        ),
        *(
            (f"application/{one}", _describe_application_change(change, move, one))
            for one in move.applications
        ),
    )
    for cause, what in touches:
        if what:
            yield Consequence(
                code="move-touched",
                subject=move.run or move.title,
                cause=cause,
                sentence=f"{move} is affected: {what}",
            )


def _describe_cluster_change(change: _TwoPolicies, move: OngoingMove, name: ClusterName) -> str:
    """Describes how a change to one of its clusters affects a move, or returns "" if the move is unaffected."""
    old, new = change.old_clusters.get(name), change.new_clusters.get(name)
    who = f"{name}, {_role_of(name, move)} of that operation,"
    if old is None:
        return ""
    if new is None:
        if move.run:
            return f"{who} is removed from the policy, so the run can no longer change that cluster"
        if move.suspended:
            return f"{name} is removed from the policy, so its address stays out of DNS"
        lost = (
            "return traffic or replicas to that cluster"
            if name in move.sources
            else "remove the replicas that were added to that cluster"
        )
        return f"{who} is removed from the policy, so a failback will not {lost}"
    if _cluster_identifiers(old) != _cluster_identifiers(new):
        return f"{who} gets a different endpoint or kubeconfig context"
    if moved := [str(one) for one in new.domains() if one not in old.domains()]:
        return f"{who} now belongs to a different failure domain: {join_abbreviated(moved)}"
    return ""


def _describe_application_change(change: _TwoPolicies, move: OngoingMove, name: ApplicationName) -> str:
    """Describes how a change to one of its applications affects a move, or returns "" if the move is unaffected."""
    old, new = change.old_applications.get(name), change.new_applications.get(name)
    if old is None:
        return ""
    if new is None:
        stays = (
            "the run may end without completing its plan"
            if move.run
            else "the address stays out of its DNS names; restore it first with `failover failback`"
            if move.suspended
            else "will not be included in the failback"
        )
        return f"application {name} is removed from the policy, and {stays}"
    keys = ((one.zone, absolute_name(one.name), one.record_type.value) for one in old.dns)
    if gone := sorted({key[1] for key in keys if key not in change.new_names}):
        return f"application {name} no longer lists the DNS name {join_abbreviated(gone)}, so its records stay as they are now"
    if old.steps != new.steps and not move.suspended:
        follows = "the run keeps its original steps" if move.run else "the failback will use the new steps"
        return f"the steps of application {name} change, and {follows}"
    if _placement_changed(old, new) and not move.suspended:
        follows = "the run keeps its original plan" if move.run else "the failback will use the new placement"
        return f"the placement of application {name} changes, and {follows}"
    return ""


def _placement_changed(old: Application, new: Application) -> bool:
    """Whether the placement changed. Compares only workloads in both policies, because the active one also has those of deployed
    manifests.
    """
    placements = {one.ref: one.placement for one in old.workloads}
    selected = {str(one): one.template.placement for one in old.selectors}
    if any(selected.get(str(one)) not in (None, one.template.placement) for one in new.selectors):
        return True
    return old.placement != new.placement or any(
        placements.get(one.ref, one.placement) != one.placement for one in new.workloads
    )
