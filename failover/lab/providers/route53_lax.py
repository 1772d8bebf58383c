"""How the Route 53 stand-in breaks its own rules under the `lax_` faults."""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from failover.lab.providers.route53_records import Batch, RRSet
from failover.lab.providers.shared import ProviderFaults


def lax_batch(batch: Batch, held: Mapping[tuple[str, str, str], RRSet], faults: ProviderFaults) -> Batch:
    """The batch whose deletions match the present records, where the faults overlook a difference."""
    return Batch(
        changes=tuple(
            (action, held.get(one.key, one) if action == "DELETE" and faults.overlooks(one.kind) else one)
            for action, one in batch.changes
        )
    )


def parts_of(batch: Batch) -> list[Batch]:
    """A batch for each name."""
    names = dict.fromkeys(one.name for _, one in batch.changes)
    return [Batch(changes=tuple(item for item in batch.changes if item[1].name == name)) for name in names]


def lax_members(rrsets: Iterable[RRSet]) -> list[RRSet]:
    """The records without health checks, and with 1 for the weight 0."""
    return [replace(one, check="", weight=1 if one.weight == 0 else one.weight) for one in rrsets]
