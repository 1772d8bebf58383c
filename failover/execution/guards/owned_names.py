"""Determines which DNS names failover manages: those that the journal shows it created, changed or adopted (invariant I14).

A DNS name that already exists when the policy adds it must be adopted first. The application's fence, failover's marker TXT
record in the zone, is no proof: it says which controller wrote last, but not which names.
"""

from collections.abc import Iterable

from failover.model.databases import is_database_part
from failover.model.ids import ApplicationName, ZoneName
from failover.model.journal import EffectRecorded, Run
from failover.model.records import FenceRecord, OwnedName, RecordChange
from failover.model.steps import ChangeRecordsStep


def newly_managed_names(run: Run, event: EffectRecorded) -> frozenset[OwnedName]:
    """The DNS names that become managed through one applied change."""
    step = run.plan.by_id.get(event.step)
    if (
        not isinstance(step, ChangeRecordsStep)
        or not event.result.landed
        or is_database_part(step.application)
    ):
        return frozenset()
    return frozenset((step.zone, step.application, *change.after.key) for change in step.changes)


def unmanaged_record_sets(
    changes: Iterable[RecordChange],
    zone: ZoneName,
    application: ApplicationName,
    fence: FenceRecord | None,
    owned: frozenset[OwnedName],
) -> tuple[str, ...]:
    """The labels of existing, unmanaged record sets in a change. New and steered DNS names are always allowed."""
    return tuple(
        item.after.label
        for item in changes
        if item.before is not None
        and not item.before.steered
        and (fence is None or (zone, application, *item.after.key) not in owned)
    )
