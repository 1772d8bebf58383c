"""Compares a run's DNS change with the zone as it was read: is the change applied, still to be sent, or out of date?

An `intent` is the journal's record of a change about to be sent. The fence is a TXT record, written with each change, that
identifies the leader and plan. Nothing here calls a DNS provider; `record_steps.py` does.
"""

from failover.execution.guards.rules import refuse
from failover.model.changes import Intent, RecordsChange
from failover.model.fences import fence_text
from failover.model.journal import StepProgress
from failover.model.members import Routing
from failover.model.reasons import Refusal
from failover.model.records import FenceRecord, RecordChange, RecordSet, RecordType, ZoneChange, ZoneState
from failover.model.steps import ChangeRecordsStep


def records_match(step: ChangeRecordsStep, state: ZoneState) -> bool:
    return all(change.after.same_data(state.find(*record_key(change))) for change in step.changes)


def read_back_outcome(intent: Intent, step: ChangeRecordsStep, state: ZoneState) -> tuple[bool, str]:
    """Whether a change whose answer was lost has landed, and how that is known.

    The fence record was written in the same atomic change, so it decides. Equal record sets under another fence were written
    by somebody else; other record sets under our fence were edited afterwards.
    """
    change, found = intent.change, state.fence(step.application)
    assert isinstance(change, RecordsChange)
    if not _changes_records(change.change) and not records_match(step, state):
        return (
            False,
            "read back: the records are not as planned, and the last write was meant only to block an abandoned change",
        )
    if found is None or found.text != FenceRecord.parse(change.change.fence_after.text).text:
        equal = " the records are as intended, but" if records_match(step, state) else ""
        stands = (
            "there is no fence"
            if found is None
            else f"the zone's fence (leader marker) was written by somebody else ({found.text})"
        )
        return False, f"read back:{equal} {stands}"
    if fence_text(change.change.fence_before) == found.text:
        # An earlier part of the run wrote the same fence, so only the record sets can tell.
        if _changes_records(change.change) and records_match(step, state):
            return True, "read back: the DNS change had been applied"
        return (
            False,
            (
                "read back: the records are not as intended, so the change counts as not applied; "
                "the zone's leader marker dates from earlier in this run"
            ),
        )
    if not records_match(step, state):
        return (
            True,
            "read back: the change was applied, as this run's marker in the zone shows; the records have been edited since",
        )
    return True, "read back: the DNS change had been applied"


def _changes_records(change: ZoneChange) -> bool:
    return not all(item.after.same_data(item.before) for item in change.changes)


def was_resent(progress: StepProgress) -> bool:
    """Whether the last change only repeated an accepted one."""
    intent = progress.intent.change if progress.intent is not None else None
    if not isinstance(intent, RecordsChange):
        return False
    change, before = intent.change, intent.change.fence_before
    return (
        not _changes_records(change)
        and before is not None
        and before.plan == FenceRecord.parse(change.fence_after.text).plan
    )


def record_key(change: RecordChange) -> tuple[str, RecordType]:
    return change.after.name, change.after.record_type


def refuse_if_stale(step: ChangeRecordsStep, state: ZoneState) -> Refusal | None:
    """A refusal if a record set is neither as the plan saw it nor as the plan wants it."""
    for change in step.changes:
        found = state.find(*record_key(change))
        if change.after.same_data(found) or _is_partly_applied(change, found):
            continue
        if _values_with_weights(change.before) != _values_with_weights(found) or _routing_state(
            change.before
        ) != _routing_state(found):
            return refuse(
                "stale-plan",
                f"{change.after.label} changed since the plan was made",
                f"plan saw {', '.join(_values_with_weights(change.before)) or 'nothing'}",
                f"now {', '.join(_values_with_weights(found)) or 'nothing'}",
            )
    return None


def _is_partly_applied(change: RecordChange, found: RecordSet | None) -> bool:
    """Whether each pool or routing control is in its old or new state. A provider may need a call for each, and fail between two."""
    before, after = change.before, change.after
    if (
        before is None
        or found is None
        or found.routing is not Routing.SWITCHED
        or found.members != after.members
    ):
        return False

    def state(held: RecordSet, value: str) -> object:
        return held.weight_of(value), [one for one in held.resting if one.value == value]

    return all(state(found, value) in (state(before, value), state(after, value)) for value in found.values)


def _routing_state(held: RecordSet | None) -> tuple[object, ...]:
    return (held.members, held.resting) if held is not None else ((), ())


def _values_with_weights(held: RecordSet | None) -> tuple[str, ...]:
    """The values of a record set, with their weights if it has any."""
    if held is None or not held.weights:
        return held.values if held is not None else ()
    return tuple(f"{value} (weight {w})" for value, w in zip(held.values, held.weights, strict=True))
