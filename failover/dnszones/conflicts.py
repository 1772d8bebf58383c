"""Explains why a DNS provider refused a conditional change, by comparing the change with the zone's present records.

A change applies only if the records are still as they were read. That includes the *fence*, the TXT record that names the
owning installation and its leader. So either somebody edited a record, or another controller has taken over.
"""

from failover.dnszones.wire.names import canonical_record_set
from failover.model.errors import Conflict, FencedOff, TargetError
from failover.model.fences import fence_text, why_fenced_off
from failover.model.records import RecordSet, ZoneChange, ZoneState, label_of


class UnexplainedConflict(Conflict):
    """A precondition failed, although the records are now exactly as they were read."""


def explain_conflict(state: ZoneState, change: ZoneChange, said: str) -> TargetError:
    """Returns the error for a refused change. `said` is the provider's message.

    That is FencedOff if the fence is newer or another owner's, and the caller must stop. Otherwise it is Conflict: plan again.
    """
    where = f"zone {change.zone}, application {change.application}"
    fence, own = state.fence(change.application), change.fence_after
    if fence is not None and (foreign := why_fenced_off(fence, own)):
        return FencedOff(f"{where}: {foreign}", target=change.zone)
    actual = {item.key: item for item in state.record_sets}
    made = all(_data_of(actual.get(item.after.key)) == _data_of(item.after) for item in change.changes)
    if fence_text(fence) == own.text and (made or fence_text(change.fence_before) != own.text):
        return Conflict(f"{where}: the zone already has this change ({said})", target=change.zone)
    expected = {canonical_record_set(item.after).key: item.before for item in change.changes}
    different = sorted(
        label_of(*key) for key, before in expected.items() if _data_of(actual.get(key)) != _data_of(before)
    )
    unexpected = sorted(f"{name} {kind}" for name, kind in actual if (name, kind) not in expected)
    if fence_text(fence) != fence_text(change.fence_before):
        different.append(f"the fence record ({fence_text(fence) or 'absent'})")
    different += [f"{item} conflicts with the change" for item in unexpected]
    if not different:
        return UnexplainedConflict(
            f"{where}: the change was refused ({said}), although the records have not "
            "changed since they were read; nothing was written",
            target=change.zone,
        )
    return Conflict(
        f"{where}: the records have changed since they were read ({said}): {', '.join(different[:5])}; nothing was written",
        target=change.zone,
    )


def _data_of(record_set: RecordSet | None) -> tuple[object, ...]:
    """Returns a record set's contents without the TTL, for comparison. Values are normalised if they fit the record type."""
    if record_set is None:
        return ()
    try:
        found = canonical_record_set(record_set)
    except TargetError:
        found = record_set
    return found.values, found.weights, found.resting, found.members
