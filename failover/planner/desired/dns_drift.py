"""Finds DNS drift for `status`: DNS names that send clients to the wrong clusters, and routing records that are wrongly on or off.

For example, `shop.example.com` still points to the dead `east`, or lacks the healthy `west`. A steered DNS name has routing
records that another tool owns, and failover only turns them off and on.

`held` is the record set now in the zone, and `held.resting` has the original weights that failover saved. `duties` says for
each cluster whether it should get clients.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from failover.model.dns_names import absolute_name, baseline_txt_name, canonical_value
from failover.model.dropped_names import NameKey, dropped_names, release_command, subject_of
from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.inventory import WaitCause
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, Policy
from failover.model.records import RecordSet
from failover.model.snapshot import Snapshot
from failover.model.text import join_abbreviated
from failover.model.values import replace
from failover.model.zones import DNSName
from failover.planner.desired.difference import DriftItem
from failover.planner.desired.names import Duties, TrafficDuty, duties_of, owners_of, should_leave
from failover.planner.desired.no_replicas import is_stopped
from failover.planner.desired.routing_weights import desired_record_set, reenabled_by_others
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.records.addresses import failing_values, misdirected
from failover.planner.records.ramp import reduced_weight_values
from failover.planner.records.record_changes import (
    current_set,
    foreign_record_refusal,
    is_managed,
    is_steered_by_weight,
    publishes_one,
    unwritable_refusal,
    values_of,
)
from failover.planner.together.groups import scales_to_zero


@dataclass(frozen=True, slots=True)
class _ApplicationDNSName:
    """One DNS name of an application. `duties`: whether each of its clusters should get clients."""

    fleet: FleetView
    application: Application
    name: DNSName
    duties: Duties

    def difference(
        self, code: str, sentence: str, command: str = "", failing: Iterable[ClusterName] = ()
    ) -> DriftItem:
        """Build a `DriftItem` for this DNS name. The command defaults to `sync`, or to `dns adopt` if the name is unmanaged."""
        managed = is_managed(self.fleet, self.application.name, self.name)
        usual = (
            f"failover sync {self.application.name}" if managed else f"failover dns adopt {self.name.zone}"
        )
        return DriftItem(
            code=code,
            subject=f"{self.name.zone}/{absolute_name(self.name.name)}/{self.name.record_type}",
            application=self.application.name,
            sentence=sentence,
            command=command or usual,
            failing=tuple(failing),
        )

    def clusters(self, values: Iterable[str]) -> list[ClusterName]:
        return sorted({one for value in values for one in owners_of(self.fleet, self.name, value)})


def dns_name_drift(
    fleet: FleetView,
    application: Application,
    name: DNSName,
    goal: frozenset[str],
    duties: Duties,
    emptied: Collection[ClusterName],
) -> Iterator[DriftItem]:
    """Yield the drift of one DNS name. `goal`: the values that clients should get.

    `emptied`: clusters that a `sync` would scale to zero, so their absence from DNS is not drift.
    """
    one, held = _ApplicationDNSName(fleet, application, name, duties), current_set(fleet, name)
    current = values_of(name, held)
    if refusal := unwritable_refusal(fleet, application.name, name):
        command = f"failover dns discover {name.zone}"
        yield one.difference("name-unwritable", refusal.sentence, command)
        current = current or frozenset(held.values if held else ())  # weights that are all 0 count as equal
        yield from (replace(found, command=command) for found in _dead_address(one, current, current))
    elif held is None:
        key = (name.zone, application.name, absolute_name(name.name), name.record_type.value)
        sentence = f"DNS record {name.label} does not exist, although {join_abbreviated(one.clusters(goal))} can serve {application.name}"
        if goal:
            yield one.difference("name-deleted" if key in fleet.snapshot.owned else "name-missing", sentence)
    elif is_managed(fleet, application.name, name) and (
        refusal := foreign_record_refusal(fleet, application, name)
    ):
        yield one.difference("name-lacks", refusal.sentence, f"failover dns discover {name.zone}")
    elif is_managed(fleet, application.name, name) or one.clusters(current):  # else it is not ours to replace
        yield from _value_drift(one, held, goal, emptied)


def _value_drift(
    one: _ApplicationDNSName, held: RecordSet, goal: frozenset[str], emptied: Collection[ClusterName]
) -> Iterator[DriftItem]:
    """Yield the drift of an existing record set: values that are re-enabled, dead, surplus, missing or wrongly weighted."""
    fleet, application, name, duties = one.fleet, one.application, one.name, one.duties
    current, what = values_of(name, held), name.label
    moving = _has_open_run(fleet, application)
    on = reenabled_by_others(fleet, application, held, duties) if is_steered_by_weight(name, held) else []
    if moving:  # the run may have switched them on itself, unless the zone's memory shows otherwise
        on = [found.value for found in held.resting if found.overwritten and found.value in on]
    if on:
        sentence = (
            f"somebody has re-enabled {join_abbreviated(one.clusters(on))} in DNS record {what}; failover had disabled "
            "that destination to move traffic away, and the traffic has not been failed back yet"
        )
        yield one.difference("member-on", sentence, f"failover dns repair {name.zone}")
    dead = list(_dead_address(one, current, goal))
    yield from dead
    failing = {cluster for found in dead for cluster in found.failing}
    leaving = (
        value
        for value in current - goal - failing_values(fleet, name)
        if value not in on and not held.is_standby(value)
    )
    surplus = [c for c in one.clusters(leaving) if c not in failing]
    if departed := [c for c in surplus if should_leave(name, duties, c)]:
        yield one.difference(
            "name-holds",
            f"DNS record {what} points to {join_abbreviated(departed)}, which the policy "
            "does not list among the clusters for this record",
        )
    elif wrong := sorted(misdirected(fleet, name, current)):
        yield one.difference(
            "name-holds",
            f"DNS record {what} points to {join_abbreviated(wrong)}, but the policy gives this name another endpoint in {join_abbreviated(one.clusters(wrong))}",
        )
    elif surplus and publishes_one(name) and goal <= current and not moving:
        yield one.difference(
            "name-holds",
            f"DNS record {what} also points to {join_abbreviated(surplus)}, but with `publish: first` "
            f"it should point only to {join_abbreviated(one.clusters(goal))}",
        )
    light = [
        c
        for c in one.clusters(reduced_weight_values(fleet, name, held))
        if duties.get(c) is TrafficDuty.SERVES
    ]
    if lacking := [c for c in one.clusters(goal - current) if c not in emptied]:
        yield one.difference(
            "name-lacks",
            f"DNS record {what} should also point to {join_abbreviated(lacking)}, "
            f"which can serve application {application.name}",
        )
    elif light:
        yield one.difference(
            "name-lacks",
            f"DNS record {what} gives {join_abbreviated(light)} a lower routing weight than in normal operation",
        )
    elif is_steered_by_weight(name, held) and (left := _unrestored_records(one, held)):
        yield one.difference(
            "name-lacks",
            f"DNS record {what} still has temporary routing settings for {join_abbreviated(left)}, "
            "although no evacuation or drain requires them",
        )


def _dead_address(
    one: _ApplicationDNSName, current: frozenset[str], goal: frozenset[str]
) -> Iterator[DriftItem]:
    """Report published values whose clients fail, because no cluster behind the value serves them."""
    fleet, application, name = one.fleet, one.application, one.name
    failing: dict[ClusterName, str] = {}
    for value in sorted(current):
        whys = {
            c: _why_clients_fail(fleet, application, name, one.duties, c)
            for c in owners_of(fleet, name, value)
        }
        failing |= whys if all(whys.values()) else {}
    if not failing:
        yield from _wrong_region_drift(one, current)
        return
    first, why = next(iter(failing.items()))
    lost = (
        fleet.kind(first).no_longer_serves
        and (first, application.name) not in fleet.snapshot.away
        and first in name.clusters
    )
    if lost and is_managed(fleet, application.name, name):
        remedy = f"failover evacuate cluster/{first}"
    else:
        remedy = "" if goal != current else f"failover explain {application.name}"
    more = f" (and {len(failing) - 1} more)" if len(failing) > 1 else ""
    sentence = f"DNS record {name.prose_label} sends clients to {first}, which {why}{more}"
    yield replace(one.difference("dead-address", sentence, remedy, failing), by_counts=True)


def _wrong_region_drift(one: _ApplicationDNSName, current: frozenset[str]) -> Iterator[DriftItem]:
    """Report a `beside` application whose clients go to a region that the writer has left, so that their writes fail."""
    fleet, application = one.fleet, one.application
    decision = fleet.decisions.get(application.beside) if application.beside is not None else None
    if decision is None or _has_open_run(fleet, application):
        return
    found, region_of = decision.situation, fleet.policy.fleet.region_of
    if (writer := found.state.writer) is None or found.state.writing(found.now) != (writer,):
        return
    if found.silent_writers():  # their clients may be served; `two-writers` reports them
        return
    if apart := [name for name in one.clusters(current) if region_of[name] != region_of[writer]]:
        sentence = (
            f"DNS record {one.name.prose_label} sends clients to {join_abbreviated(apart)}, but {application.name} must be served in "
            f"the same region as the writer of {found.name}, which is at {writer}"
        )
        yield one.difference("dead-address", sentence, found.switch_command(writer), apart)


def _unrestored_records(one: _ApplicationDNSName, held: RecordSet) -> list[str]:
    """Return standby records whose weight is still raised, secondaries that are still off, and records with an outdated stored
    baseline.
    """
    goal = desired_record_set(one.fleet, one.application, one.name, held, one.duties)
    standbys = filter(held.is_standby, held.values)
    outdated = {found.value for found in held.resting if found.overwritten} - {
        found.value for found in goal.resting
    }
    return sorted(
        outdated.union(
            value
            for value in standbys
            if goal.baseline_weight(value) == goal.weight_of(value) != held.weight_of(value)
        )
    )


def _why_clients_fail(
    fleet: FleetView, application: Application, name: DNSName, duties: Duties, cluster: ClusterName
) -> str:
    """Why the clients that a name sends to a cluster fail; "" if they do not, or if that is not known."""
    verdict = fleet.verdicts.get(cluster)
    if verdict is not None and verdict.kind.no_longer_serves:
        return f"is {verdict.kind}" if verdict.confirmed or verdict.data_confirmed else ""
    duty = duties.get(cluster) or duties_of(fleet, application, clusters=[cluster])[cluster]
    # The application's own probe may show that other clusters answer for it.
    forwarded = (
        not application.together and duty is TrafficDuty.EMPTY and _is_forwarded(fleet, application, cluster)
    )
    if not duty.leaves or forwarded or is_stopped(fleet, application):
        return ""
    if duty is TrafficDuty.AWAY and _is_just_back(fleet, application, cluster):
        return ""
    waking = duty is TrafficDuty.UNREADY and _starts_on_demand(fleet, application, cluster)
    return "" if waking else f"{duty.value} {application.name}"


def _is_just_back(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    """Whether a run may have restarted the pods there since the probes on which the application's verdict rests."""
    return _has_open_run(fleet, application) and (application.name, cluster) not in fleet.snapshot.services


def _has_open_run(fleet: FleetView, application: Application) -> bool:
    return any(name == application.name for name, _ in fleet.snapshot.busy)


def _starts_on_demand(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    """Whether all its replicas there are starting normally, under an autoscaler that scales from zero."""
    states = (fleet.state(cluster, ref) for ref in application.workloads_at(cluster))
    return all(
        scales_to_zero(state)
        and state.waiting
        and all(one.cause is WaitCause.STARTING for one in state.waiting)
        for state in states
        if state is not None and state.wanted and not state.ready
    )


def _is_forwarded(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    return len(application.workloads) > 1 and fleet.application_serves(application.name, cluster)


def former_name_drift(fleet: FleetView, application: Application) -> Iterator[DriftItem]:
    """Report managed DNS names that this application no longer lists. No run may change them (I14)."""
    own = {(one.zone, absolute_name(one.name), one.record_type.value) for one in application.dns}
    former = [
        (zone, owner, name, kind)
        for zone, owner, name, kind in fleet.snapshot.owned
        if owner == application.name and (zone, name, kind) not in own
    ]
    for key, owner in dropped_names(fleet.policy, former).items() if former else ():
        yield from _dropped_name_drift(fleet, key, owner)


def removed_application_drift(snapshot: Snapshot, policy: Policy) -> Iterator[DriftItem]:
    """Report managed DNS names whose application has left the policy. They are watched until a person ends their management."""
    known = {one.name for one in policy.applications}
    departed = [one for one in snapshot.owned if one[1] not in known]
    if not departed or not (dropped := dropped_names(policy, departed)):
        return
    domain = Domain(kind=DomainKind.FLEET, name=policy.fleet.name)
    request = PlanRequest(run_kind=RunKind.SYNC, domain=domain, sources=(), by_person=True)
    fleet = view_fleet(snapshot, policy, request)
    for key, owner in dropped.items():
        yield from _dropped_name_drift(fleet, key, owner)


def _dropped_name_drift(fleet: FleetView, key: NameKey, owner: ApplicationName) -> Iterator[DriftItem]:
    held = fleet.record_sets.get(key)
    if held is None or all(zone.name != key[0] for zone in fleet.policy.zones):  # its last reading may linger
        return
    if held.steered:
        yield from _dropped_routing_drift(owner, key, held)
        return
    values = (canonical_value(held.record_type, value) for value in held.answered)
    clusters = sorted({one for value in values for one in fleet.owners.get((held.record_type, value), ())})
    dead = tuple(
        one for one in clusters if fleet.kind(one).no_longer_serves and fleet.verdicts[one].confirmed
    )
    remedy = (
        "add the DNS name to the policy again, or change the record in its zone. Releasing the name does not "
        "help the failing clients: it only stops failover from monitoring the name"
        if dead
        else "add the DNS name to the policy again, delete the record in its zone, or "
        "release it so that failover stops managing it"
    )
    if clusters:
        yield DriftItem(
            code="dead-address" if dead else "name-dropped",
            subject=subject_of(key),
            application=owner,
            sentence=f"{held.label} is no longer in the policy, but still sends clients to {join_abbreviated(dead or clusters)}; {remedy}",
            command=release_command(key[1]),
            dropped=True,
            failing=dead,
        )


def _dropped_routing_drift(owner: ApplicationName, key: NameKey, held: RecordSet) -> Iterator[DriftItem]:
    """Report a steered DNS name that left the policy while failover's weights were still in effect. Otherwise it simply returns to
    its owner.
    """
    if switched := [one.value for one in held.resting if not one.overwritten]:
        yield DriftItem(
            code="name-dropped",
            subject=subject_of(key),
            application=owner,
            sentence=f"{held.name} is no longer in the policy, but failover's routing changes for "
            f"{join_abbreviated(switched)} are still in effect. To undo them, add the DNS name to the policy "
            "again until the failback, or restore the settings saved in the TXT record "
            f"{baseline_txt_name(*held.key)}. To keep them, release the name from failover's management",
            command=release_command(key[1]),
            dropped=True,
        )
