"""Keeps the `ipv4hint` and `ipv6hint` of HTTPS records in step with a name's A and AAAA records.

Clients may connect to a hinted address without asking for A and AAAA (RFC 9460 section 7.3). So when the address of `east`
leaves the A record, it must leave the hints too.
"""

import re
from typing import NamedTuple

from failover.model.records import RecordSet, RecordType

HTTPS = "HTTPS"
HINTS = {RecordType.A: "ipv4hint", RecordType.AAAA: "ipv6hint"}


class ServiceBinding(NamedTuple):
    """The first fields of an HTTPS or SVCB record. `target`: "" for the record's own name. `alias`: AliasMode."""

    target: str
    alias: bool
    parameters: str


def binding_of(text: str, owner: str) -> ServiceBinding:
    """Parses the zone-file text of the record at the name `owner`. Text that is not understood gives no target or parameters."""
    priority, target, parameters = (*text.split(maxsplit=2), "", "", "")[:3]
    target = target.lower()
    return ServiceBinding(
        target="" if target in (".", owner) else target, alias=priority == "0", parameters=parameters
    )


def hinted_addresses(parameters: str, kind: RecordType) -> tuple[str, ...]:
    """The addresses that a record's hint of this family names."""
    found = _hint_pattern(HINTS[kind]).search(parameters)
    return tuple(found[1].strip('"').split(",")) if found else ()


def with_addresses(text: str, record_set: RecordSet) -> str:
    """Returns the HTTPS record `text` with its hints replaced by the addresses of `record_set`.

    The record stays unchanged if it has no such hints, or sends clients to another name. Hints have no weights, so only the
    addresses with the greatest weight are used.
    """
    binding = binding_of(text, record_set.name)
    if binding.target or binding.alias:
        return text
    most = max(record_set.weights, default=0)
    weights = record_set.weights or (most,) * len(record_set.values)
    values = [value for value, weight in zip(record_set.values, weights, strict=True) if weight == most]
    word = HINTS[record_set.record_type]
    return _hint_pattern(word).sub(f"{word}={','.join(values)}", text)


def _hint_pattern(word: str) -> re.Pattern[str]:
    return re.compile(rf'(?<!\S){word}=("[^"]*"|\S+)')
