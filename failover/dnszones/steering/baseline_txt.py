"""Reads and writes the TXT record in which failover saves the original weights or health checks of a DNS name's routing records,
so that a failback can restore them.

The code calls the TXT record's content `memory`, and an original (baseline) value `resting`. Each changed routing record has
one line. This one says that failover set the weight of the record `north` from 50 to 0:
`v=1 member=north type=A resting-weight=50 set-weight=0 cluster=north-1`.
"""

import math
from collections.abc import Iterable, Mapping
from typing import TypeAlias
from urllib.parse import quote, unquote

from failover.model.dns_names import baseline_txt_name
from failover.model.members import BaselineWeight, Weight
from failover.model.records import RecordSet
from failover.model.values import value_type

BASELINE_TTL_S = 60
NO_CHECK = "none"
STRING_MAX = 255


@value_type
class SavedBaseline:
    """One line of the TXT record: a weight or health check id as the routing record's owner wrote it (`resting`), and as failover
    set it (`set_to`).

    `cluster` is where the record leads. It identifies the line after the owner has renamed the record or changed its addresses.
    """

    record_type: str
    identifier: str
    resting: Weight | str
    set_to: Weight | str
    cluster: str = ""

    @property
    def text(self) -> str:
        field = "check" if isinstance(self.resting, str) else "weight"
        baseline = NO_CHECK if self.resting == "" else self.resting
        member = quote(self.identifier, safe=":,")
        return (
            f"v=1 member={member} type={self.record_type} resting-{field}={baseline} set-{field}={self.set_to}"
            + (f" cluster={self.cluster}" if self.cluster else "")
        )


Memory: TypeAlias = Mapping[tuple[str, str], SavedBaseline]
"""The lines of one TXT record, keyed by the type and set identifier of their routing records."""


def baseline_txt_key(name: str, record_type: str) -> tuple[str, str]:
    """The name and type of the TXT record that belongs to a record set."""
    return baseline_txt_name(name, record_type), "TXT"


def line_of(memory: Memory, key: tuple[str, str], cluster: str) -> SavedBaseline | None:
    """The saved line of a routing record, found by key or else by cluster."""
    by_cluster = (one for one in memory.values() if (one.record_type, one.cluster) == (key[0], cluster))
    return memory.get(key) or next(by_cluster, None)


def txt_values(lines: Iterable[SavedBaseline]) -> tuple[str, ...]:
    """The lines as values of a TXT record: quoted strings that each fit one DNS string."""
    return tuple(
        " ".join(f'"{text[at : at + STRING_MAX]}"' for at in range(0, len(text), STRING_MAX))
        for text in sorted(line.text for line in lines)
    )


def parse_baselines(values: Iterable[str]) -> Memory:
    """Parses the values of a baseline TXT record. Raises ValueError for a value that failover did not write."""
    lines = [_parse_line(value.replace('" "', "").strip('"')) for value in values]
    return {(line.record_type, line.identifier): line for line in lines}


def _parse_line(text: str) -> SavedBaseline:
    parts = dict(part.partition("=")[::2] for part in text.split())
    try:
        if parts["v"] != "1":
            raise KeyError("v")
        baseline: Weight | str
        set_to: Weight | str
        if "resting-check" in parts:
            baseline, set_to = parts["resting-check"], parts["set-check"]
            baseline = "" if baseline == NO_CHECK else baseline
        else:
            baseline, set_to = _weight(parts["resting-weight"]), _weight(parts["set-weight"])
        return SavedBaseline(
            record_type=parts["type"],
            identifier=unquote(parts["member"]),
            resting=baseline,
            set_to=set_to,
            cluster=parts.get("cluster", ""),
        )
    except KeyError, ValueError:
        raise ValueError(text[:80]) from None


def _weight(text: str) -> Weight:
    if not 0 <= float(text) < math.inf:
        raise ValueError(text)
    return int(text) if text.isdigit() else float(text)


def describe_invalid_txt(name: str, record_type: str, error: ValueError) -> str:
    """Why a record set whose TXT record was edited cannot be changed."""
    return (
        f"the TXT record {baseline_txt_name(name, record_type)}, which saves the original routing for a "
        f"failback, holds {str(error)!r}, which failover did not write. Correct the TXT record, or restore the "
        "original weights and health checks yourself and then delete the TXT record"
    )


def baseline_values(held: RecordSet, memory: Memory) -> tuple[BaselineWeight, ...]:
    """The saved baseline weights of a DNS name with `weights: true`, whose records are identified by value."""
    return tuple(
        BaselineWeight(value=value, weight=line.resting)
        if line.set_to == weight
        else BaselineWeight(value=value, weight=weight, overwritten=True)
        for value, weight in zip(held.values, held.weights, strict=False)
        if (line := memory.get((held.record_type.value, value))) and not isinstance(line.resting, str)
    )


def lines_of_values(after: RecordSet, memory: Memory) -> tuple[SavedBaseline, ...]:
    """Builds the TXT lines to save with a change of a DNS name that has `weights: true`. Where somebody else has overwritten a
    weight, its old line stays.
    """
    kind = after.record_type.value
    return tuple(
        memory[kind, one.value]
        if one.overwritten and (kind, one.value) in memory
        else SavedBaseline(
            record_type=kind, identifier=one.value, resting=one.weight, set_to=after.weight_of(one.value)
        )
        for one in after.resting
    )
