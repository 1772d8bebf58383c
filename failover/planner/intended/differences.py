"""Compares the intended state of each application with the observed one. A part that cannot be read is unknown, and no difference."""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from failover.model.dns_names import absolute_name, canonical_value, memory_name
from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, Policy, WorkloadRef
from failover.model.records import RecordSet
from failover.model.snapshot import Snapshot
from failover.model.text import counted, some
from failover.model.zones import DNSName
from failover.planner.failback.failback import placed_in, workload_returns
from failover.planner.failback.returns import WorkloadFailback
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.intended.members import intended_answers, intended_set, switched_on
from failover.planner.intended.names import Duties, Duty, duties_of, owners_of, should_leave
from failover.planner.intended.shortage import missing_replicas, torn_now
from failover.planner.intended.versions import VERSION, intended_release, lacking_in, plan_renewal
from failover.planner.records.ramp import light_values
from failover.planner.records.record_changes import current_set, is_ours, switches, unwritable, values_of
from failover.planner.together.groups import runs_in_each
from failover.planner.together.returning import keep_whole
from failover.planner.together.torn import torn_sentence


@dataclass(frozen=True, slots=True, kw_only=True)
class Intended:
    """The intended state of one application. `version`: "" without manifests. `names`: only those whose zone could be read."""

    clusters: tuple[ClusterName, ...]
    version: str
    replicas: Mapping[WorkloadRef, int]
    own: Mapping[ClusterName, int]
    """The replicas of each cluster while no move is open, without those of workloads that run in each."""
    names: Mapping[DNSName, frozenset[str]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Difference:
    """`command` ends it. `failing`: clusters that get clients and do not serve them."""

    code: str
    subject: str
    application: ApplicationName
    sentence: str
    command: str
    failing: tuple[ClusterName, ...] = ()


def compare(
    snapshot: Snapshot, policy: Policy
) -> dict[ApplicationName, tuple[Intended, tuple[Difference, ...]]]:
    """The intended state and the differences of each application. While a run changes one, only failing clients count."""
    domain = Domain(kind=DomainKind.FLEET, name=policy.fleet.name)
    fleet = view_fleet(
        snapshot, policy, PlanRequest(run_kind=RunKind.SYNC, domain=domain, sources=(), by_person=True)
    )
    busy, found = {name for name, _ in snapshot.busy}, {}
    for application in fleet.policy.applications:
        duties, returns = duties_of(fleet, application), workload_returns(fleet, application)
        intended = _intended(fleet, application, duties, returns)
        differences = [
            one
            for name, values in intended.names.items()
            for one in _of_name(fleet, application, name, values, duties)
        ]
        if application.name in busy:
            explain = f"failover explain {application.name}"  # every other command would find it busy
            differences = [replace(one, command=explain) for one in differences if one.failing]
        else:
            differences += (*_of_versions(fleet, application), *_of_replicas(fleet, application, returns))
            differences += _left_behind(fleet, application)
        differences += _of_former_names(fleet, application)
        found[application.name] = (intended, tuple(differences))
    return found


def _intended(
    fleet: FleetView, application: Application, duties: Duties, returns: tuple[WorkloadFailback, ...]
) -> Intended:
    release = intended_release(fleet, application)
    running = {
        name
        for item in returns
        for name, level in item.account.level.items()
        if level and name not in item.account.absent
    }
    serving = {name for name, duty in duties.items() if duty is Duty.SERVES}
    own: Counter[ClusterName] = Counter()
    for item in returns:
        own.update({} if runs_in_each(fleet, item.workload) else item.account.own)
    return Intended(
        own=own,
        clusters=tuple(sorted(running | serving)),
        version=release.version if release is not None else "",
        replicas={
            item.workload.ref: sum(
                level for name, level in item.account.level.items() if name not in item.account.absent
            )
            if runs_in_each(fleet, item.workload)
            else item.account.total
            for item in returns
        },
        names={
            name: intended_answers(fleet, application, name, duties)
            for name in application.dns
            if name.zone in fleet.zones
        },
    )


def _sync(application: Application) -> str:
    return f"failover sync {application.name}"


def _of_name(
    fleet: FleetView, application: Application, name: DNSName, goal: frozenset[str], duties: Duties
) -> Iterator[Difference]:
    held = current_set(fleet, name)
    current, what = values_of(name, held), name.label
    ours = is_ours(fleet, application.name, name)
    command = _sync(application) if ours else f"failover dns adopt {name.zone}"

    def difference(
        code: str, sentence: str, command: str = command, failing: tuple[ClusterName, ...] = ()
    ) -> Difference:
        subject = f"{name.zone}/{absolute_name(name.name)}/{name.record_type}"
        return Difference(
            code=code,
            subject=subject,
            application=application.name,
            sentence=sentence,
            command=command,
            failing=failing,
        )

    def clusters(values: frozenset[str]) -> list[ClusterName]:
        return sorted({one for value in values for one in owners_of(fleet, name, value)})

    if refusal := unwritable(fleet, application.name, name):
        command, goal = f"failover dns discover {name.zone}", current
        yield difference("name-unwritable", refusal.sentence, command)
    if held is None:
        if goal:
            yield difference(
                "name-deleted"
                if (name.zone, application.name, absolute_name(name.name), name.record_type.value)
                in fleet.snapshot.owned
                else "name-missing",
                f"{what} does not exist, and {some(clusters(goal))} can serve {application.name}",
            )
        return
    if not ours and not clusters(current):
        return  # it leads to something else, which is not ours to replace
    on = (
        switched_on(fleet, application, held, duties)
        if switches(name, held) and not _is_moving(fleet, application)
        else []
    )
    if on:
        sentence = f"{what} sends clients to {some(clusters(frozenset(on)))} again, which was moved away from: somebody has switched it on"
        sentence = (
            sentence
            if set(on) & current
            else f"somebody has switched {some(on)} on again in {what}, which was moved away from"
        )
        yield difference("member-on", sentence, command if refusal else f"failover dns repair {name.zone}")
    whys = {
        value: [_why_not(fleet, application, name, duties, one) for one in owners_of(fleet, name, value)]
        for value in sorted(current)
    }
    failing = {
        one: why
        for value, found in whys.items()
        if all(found)
        for one, why in zip(owners_of(fleet, name, value), found, strict=True)
    }
    if failing:
        first, why = next(iter(failing.items()))
        lost = (
            fleet.kind(first).no_longer_serves
            and (first, application.name) not in fleet.snapshot.away
            and first in name.clusters
        )
        remedy = (
            f"failover evacuate cluster/{first}"
            if lost and ours and not refusal
            else command
            if goal != current or refusal
            else f"failover explain {application.name}"
        )
        more = f" (and {len(failing) - 1} more)" if len(failing) > 1 else ""
        yield difference(
            "dead-address", f"{what} sends clients to {first}, which {why}{more}", remedy, tuple(failing)
        )
    if departed := [
        one
        for one in clusters(current - goal - set(on))
        if one not in failing and should_leave(name, duties, one) and not held.is_standby(one)
    ]:
        yield difference(
            "name-holds", f"{what} holds {some(departed)}, which the policy does not list for it"
        )
    if lacking := clusters(goal - current):
        yield difference("name-lacks", f"{what} lacks {some(lacking)}, which can serve {application.name}")
    elif light := [
        one for one in clusters(light_values(fleet, name, held)) if duties.get(one) is Duty.SERVES
    ]:
        yield difference("name-lacks", f"{what} gives {some(light)} less than its resting weight")
    elif (
        switches(name, held)
        and not refusal
        and (left := _left_switched(fleet, application, name, held, duties))
    ):
        yield difference("name-lacks", f"{what} has {some(left)} switched, although no open move needs that")


def _left_switched(
    fleet: FleetView, application: Application, name: DNSName, held: RecordSet, duties: Duties
) -> list[str]:
    """Standbys that are still raised, and secondaries that are still off."""
    goal = intended_set(fleet, application, name, held, duties)
    return [
        one
        for one in held.values
        if held.is_standby(one) and goal.resting_weight(one) == goal.weight_of(one) != held.weight_of(one)
    ]


def _is_moving(fleet: FleetView, application: Application) -> bool:
    return any(name == application.name for name, _ in fleet.snapshot.busy)


def _of_former_names(fleet: FleetView, application: Application) -> Iterator[Difference]:
    """Names of ours that have left the policy. No run may change them (I14)."""
    for zone, owner, name, kind in sorted(one for one in fleet.snapshot.owned if one[1] == application.name):
        held = fleet.record_sets.get((zone, name, kind))
        listed = (one for other in fleet.policy.applications for one in other.dns if one.zone == zone)
        if held is None or any(
            (absolute_name(one.name), one.record_type.value) == (name, kind) for one in listed
        ):
            continue
        if held.steered:
            yield from _of_former_members(owner, zone, held)
            continue
        values = (canonical_value(held.record_type, value) for value in held.answered)
        clusters = sorted(
            {one for value in values for one in fleet.owners.get((held.record_type, value), ())}
        )
        dead = tuple(
            one for one in clusters if fleet.kind(one).no_longer_serves and fleet.verdicts[one].confirmed
        )
        if clusters:
            yield Difference(
                code="dead-address" if dead else "name-dropped",
                subject=f"{zone}/{name}/{kind}",
                application=owner,
                sentence=f"{name} {kind} has left the policy, and still sends clients to {some(dead or clusters)}; "
                "list it there again, or delete it in its zone",
                command=f"failover dns status {zone}",
                failing=dead,
            )


def _of_former_members(owner: ApplicationName, zone: str, held: RecordSet) -> Iterator[Difference]:
    """A steered name is its owner's again once it has left the policy, unless members are still switched."""
    if switched := [one.value for one in held.resting if not one.overwritten]:
        yield Difference(
            code="name-dropped",
            subject=f"{zone}/{held.name}/{held.record_type}",
            application=owner,
            sentence=f"{held.name} has left the policy with {some(switched)} still switched; list it there again until the "
            f"failback, or set what the TXT record {memory_name(*held.key)} remembers",
            command=f"failover dns status {zone}",
        )


def _left_behind(fleet: FleetView, application: Application) -> Iterator[Difference]:
    """Only a person's command deletes objects (I36), so no sync ends this."""
    name, placed = application.name, set(placed_in(application))
    for cluster in fleet.entries if name in fleet.releases else ():
        if cluster not in placed and (cluster, name) in fleet.snapshot.hosting:
            yield Difference(
                code="left-behind",
                subject=f"{name}@{cluster}",
                application=name,
                sentence=f"{cluster} has left the placement of {name}, and keeps its workloads",
                command=f"failover prune {name} --cluster {cluster}",
            )


def _why_not(
    fleet: FleetView, application: Application, name: DNSName, duties: Duties, cluster: ClusterName
) -> str:
    """Why the clients that a name sends to a cluster fail; "" if they do not, or if that is not known."""
    verdict = fleet.verdicts.get(cluster)
    if verdict is not None and verdict.kind.no_longer_serves:
        return f"is {verdict.kind}" if verdict.confirmed or verdict.data_confirmed else ""
    duty = duties.get(cluster, Duty.EITHER) if cluster in name.clusters else Duty.EITHER
    # The application's own probe may show that other clusters answer for it.
    forwarded = not application.together and duty is Duty.EMPTY and _is_forwarded(fleet, application, cluster)
    return f"{duty.value} {application.name}" if duty.leaves and not forwarded else ""


def _is_forwarded(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    return len(application.workloads) > 1 and fleet.application_serves(application.name, cluster)


def _of_versions(fleet: FleetView, application: Application) -> Iterator[Difference]:
    name, release = application.name, intended_release(fleet, application)
    here = [
        one
        for one in placed_in(application)
        if (one, name) not in fleet.snapshot.away and fleet.carries(one) and fleet.fresh(one)
    ]
    others = {
        one: other for one in here if (other := fleet.snapshot.other_versions.get((one, name))) is not None
    }

    def difference(code: str, sentence: str, command: str) -> Difference:
        return Difference(code=code, subject=name, application=name, sentence=sentence, command=command)

    if (version := fleet.unproven.get(name)) is not None:
        back = (
            f"; `failover deploy {name} --previous` goes back to {release.version}"
            if release is not None
            else ""
        )
        if unproven := [one for one, other in others.items() if other.unproven]:
            sentence = (
                f"{some(unproven)} has version {version} of {name}, whose rollout has not succeeded{back}"
            )
            yield difference("unproven-version", sentence, f"failover deploy {name}")
        else:
            yield difference(
                "rollout-stopped",
                f"the rollout of version {version} of {name} has stopped{back}",
                f"failover deploy {name}",
            )
    if release is None:
        return
    if old := [one for one, other in others.items() if not other.unproven]:
        objects = some(map(str, others[old[0]].objects), 2)
        held = [one for one in plan_renewal(fleet, application, old, ()).refusals if one.code != VERSION]
        sentence = f"{some(old)} {'lacks' if len(old) == 1 else 'lack'} version {release.version} of {name} in {objects}"
        yield difference(
            "old-version",
            "; ".join((sentence, *(one.sentence for one in held[:1]))),
            "".join((_sync(application), *dict.fromkeys(f" --override {one.code}" for one in held))),
        )
    elif lacking := {
        one: found for one in here if one not in others and (found := lacking_in(fleet, application, one))
    }:
        objects = some((str(item.ref) for item in next(iter(lacking.values()))), 2)
        yield difference(
            "old-version",
            f"{some(lacking)} lacks {objects} of version {release.version} of {name}",
            _sync(application),
        )


def _of_replicas(
    fleet: FleetView, application: Application, returns: tuple[WorkloadFailback, ...]
) -> Iterator[Difference]:
    name = application.name

    def difference(
        code: str, subject: object, sentence: str, command: str = _sync(application)
    ) -> Difference:
        return Difference(
            code=code, subject=str(subject), application=name, sentence=sentence, command=command
        )

    if any(item.substitutes for item in returns):
        returns, _ = keep_whole(fleet, application, returns, frozenset())
    for item in returns:
        ref, total = item.workload.ref, item.account.total
        if missing := missing_replicas(fleet, application, item.workload, item.account):
            yield difference(
                "too-few-replicas",
                ref,
                f"{name} has {total - missing} of {counted(total, 'replica')} of {ref}",
            )
        if extra := {one.cluster: one.state.wanted - one.after for one in item.substitutes}:
            what = (
                f"{counted(sum(extra.values()), 'replica')} of {ref}"
                if any(extra.values())
                else f"a raised minimum of {ref}"
            )
            yield difference(
                "surplus-replicas", ref, f"{name} has {what} in {some(extra)} that no open move needs"
            )
    if application.name not in fleet.unproven and (torn := torn_now(fleet, application)):
        command = f"failover deploy {name}" if application.predates_together else _sync(application)
        yield difference("torn", name, torn_sentence(application, torn), command)
