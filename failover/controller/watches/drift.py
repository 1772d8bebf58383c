"""Finds DNS drift: records that differ from what runs wrote, or from the policy's TTL.

For example, a record was edited by hand, or a provider missed a change while it was down. Drift is only reported; a repair
corrects it.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache, partial

from failover.controller.state.context import Context
from failover.execution.guards.owned_names import unmanaged_record_sets
from failover.execution.runs.displaced import moved_away, written_records
from failover.model.dns_names import absolute_name, canonical_value
from failover.model.ids import ZoneName
from failover.model.journal import Run
from failover.model.owned_names import not_adopted_refusal
from failover.model.policy import Policy
from failover.model.records import OwnedName, RecordChange, RecordSet, ZoneState
from failover.model.zones import DNSName
from failover.planner.fleet_view import published_values
from failover.planner.records.expected import expected_set

DRIFT_EVERY_S = 20.0
"""Longer than a zone takes to be read again: an edit that somebody undoes at once is not reported."""


def find_dns_drift(
    policy: Policy, runs: Iterable[Run], zones: Mapping[ZoneName, ZoneState]
) -> dict[ZoneName, tuple[str, ...]]:
    """One sentence for each record set that differs, by zone. A zone that could not be read is left out.

    Applications of unfinished runs are left out too: their records are about to change. `zones`: read after our latest change.
    """
    runs = tuple(runs)
    moving = {name for run in runs if not run.state.final for name in run.applications}
    wanted = {item.key: item for item in written_records(runs)}
    away = cache(partial(moved_away, runs))
    found: dict[ZoneName, tuple[str, ...]] = {}
    for application in policy.applications:
        if application.name in moving:
            continue
        for name in application.dns:
            state = zones.get(name.zone)
            if state is not None:
                held = state.find(absolute_name(name.name), name.record_type)
                desired = wanted.get((absolute_name(name.name), name.record_type.value))
                if desired is not None and not desired.same_data(held):
                    copies = (zone.find(desired.name, name.record_type) for zone in zones.values())
                    at_providers = [record for record in copies if record is not None]
                    desired = expected_set(desired, at_providers, policy.fleet, application.name, away())
                said = (
                    f"{sentence} (application {application.name}; see `failover dns plan {name.zone}`)"
                    for sentence in _describe_drift(name, held, desired)
                )
                found[name.zone] = (*found.get(name.zone, ()), *said)
    return {zone: sentences for zone, sentences in found.items() if sentences}


def _describe_drift(name: DNSName, held: RecordSet | None, desired: RecordSet | None) -> Iterator[str]:
    """Describes how a record set differs from the last write and from the policy's TTL. Skips `steer` records, which another tool
    owns.
    """
    if name.steered or (held is not None and held.unwritable):
        return
    what = name.label
    if desired is not None and (held is None or _is_edited(name, held, desired)):
        yield (
            f"{what} contains {_format_values(held)}, but the last run wrote {_format_values(desired)}: "
            "somebody edited the record, or the provider missed the change"
        )
    if held is not None and held.ttl != name.ttl:
        yield (
            f"{what} has a TTL of {held.ttl} s, not {name.ttl} s as in the policy: "
            f"clients can cache an old answer for {held.ttl} s"
        )


def _is_edited(name: DNSName, held: RecordSet, written: RecordSet) -> bool:
    """Whether the record set was edited after a run wrote it. The owner may set any weight that no run has changed."""
    if held.values != written.values or bool(held.weights) != bool(written.weights):
        return True
    return name.weighted and any(
        held.weight_of(one.value) != written.weight_of(one.value) for one in written.resting
    )


def record_warnings(
    policy: Policy, owned: frozenset[OwnedName], zones: Mapping[ZoneName, ZoneState]
) -> dict[ZoneName, tuple[str, ...]]:
    """Returns warnings by zone: DNS names that failover does not manage, and addresses that belong to no cluster."""
    found = _unadopted_warnings(policy, owned, zones)
    for zone, sentences in _unknown_address_warnings(policy, zones).items():
        found[zone] = (*found.get(zone, ()), *sentences)
    return found


def _unadopted_warnings(
    policy: Policy, owned: frozenset[OwnedName], zones: Mapping[ZoneName, ZoneState]
) -> dict[ZoneName, tuple[str, ...]]:
    """One sentence for each application with DNS names that failover may not change, because it did not write them; by zone."""
    found: dict[ZoneName, tuple[str, ...]] = {}
    for zone in policy.zones:
        state = zones.get(zone.name)
        if state is None or zone.adopt:
            continue
        for application in policy.applications:
            held = [
                RecordChange(before=item, after=item)
                for name in application.dns
                if name.zone == zone.name
                and (item := state.find(absolute_name(name.name), name.record_type)) is not None
                and not item.unwritable
            ]
            fence = state.fence(application.name)
            if strange := unmanaged_record_sets(held, zone.name, application.name, fence, owned):
                sentence = not_adopted_refusal(application.name, zone.name, strange).sentence
                found[zone.name] = (
                    *found.get(zone.name, ()),
                    f"failover will not change these DNS records: {sentence}",
                )
    return found


def _unknown_address_warnings(
    policy: Policy, zones: Mapping[ZoneName, ZoneState]
) -> dict[ZoneName, tuple[str, ...]]:
    """Returns, by zone, a warning for each served address that belongs to no cluster of the policy. A failover would not remove
    it.
    """
    known = {value for values in published_values(policy.fleet.clusters).values() for value in values}
    found: dict[ZoneName, tuple[str, ...]] = {}
    for application in policy.applications:
        for name in application.dns:
            state = zones.get(name.zone)
            held = state.find(absolute_name(name.name), name.record_type) if state is not None else None
            for value in held.answered if held is not None and not held.unwritable else ():
                if canonical_value(name.record_type, value) not in known:
                    sentence = (
                        f"{name.label} contains {value}, which belongs to no cluster of the "
                        "policy: no probe checks the health of that address"
                    )
                    found[name.zone] = (*found.get(name.zone, ()), sentence)
    return found


def unprobed_names(
    policy: Policy, owned: frozenset[OwnedName], zone: ZoneName, state: ZoneState | None
) -> list[str]:
    """Returns the managed DNS names with an address that belongs to no cluster. Whether their clients are served is unknown."""
    known = {value for values in published_values(policy.fleet.clusters).values() for value in values}
    adopts = policy.zone(zone).adopt
    return [
        held.label
        for application in policy.applications
        for name in application.dns
        if state is not None and name.zone == zone
        if (held := state.find(absolute_name(name.name), name.record_type)) is not None
        if not held.unwritable and (adopts or name.steered or (zone, application.name, *held.key) in owned)
        if not known.issuperset(canonical_value(name.record_type, value) for value in held.answered)
    ]


def _format_values(record_set: RecordSet | None) -> str:
    if record_set is None:
        return "nothing"
    if not record_set.weights:
        return ", ".join(record_set.values)
    return ", ".join(
        f"{value} ({weight})" for value, weight in zip(record_set.values, record_set.weights, strict=True)
    )


@dataclass(slots=True)
class DriftWatch:
    """Reports each drift once, when it is seen for the second time. `seen`: by sentence, whether it was reported."""

    context: Context
    seen: dict[str, bool] = field(default_factory=dict)

    def check(self) -> None:
        """Compare the zones that were read last with what runs wrote."""
        context, before = self.context, self.seen
        found = find_dns_drift(context.policy, context.runs.values(), context.observed.zones_since_changes())
        self.seen = {}
        for zone, sentences in found.items():
            for sentence in sentences:
                if before.get(sentence) is False:
                    context.emit_event("zone.drift", f"zone {zone}: {sentence}", target=zone)
                self.seen[sentence] = sentence in before
