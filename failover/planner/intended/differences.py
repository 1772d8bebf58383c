"""Compares the intended state of each application with the observed one. A part that cannot be read is unknown, and no difference."""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, Policy, WorkloadRef
from failover.model.snapshot import Snapshot
from failover.model.text import counted, some
from failover.model.zones import DNSName
from failover.planner.failback.failback import placed_in, workload_returns
from failover.planner.failback.returns import WorkloadFailback
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.intended.difference import Difference
from failover.planner.intended.members import intended_answers
from failover.planner.intended.name_differences import of_former_names, of_name
from failover.planner.intended.names import Duties, Duty, duties_of
from failover.planner.intended.shortage import missing_replicas, torn_now
from failover.planner.intended.versions import VERSION, intended_release, lacking_in, plan_renewal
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
            for one in of_name(fleet, application, name, values, duties)
        ]
        if application.name in busy:
            explain = f"failover explain {application.name}"  # every other command would find it busy
            urgent = (one for one in differences if one.failing or one.code == "member-on")
            differences = [replace(one, command=explain) for one in urgent]
        else:
            differences += (*_of_versions(fleet, application), *_of_replicas(fleet, application, returns))
            differences += _left_behind(fleet, application)
        differences += of_former_names(fleet, application)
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
