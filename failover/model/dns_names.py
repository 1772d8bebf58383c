"""Normalizes DNS names and record values, so that different spellings compare equal."""

from functools import lru_cache
from ipaddress import ip_address

from failover.model.records import RecordType


def absolute_name(name: str) -> str:
    """The name in lower case with its final dot; "" stays ""."""
    return name.lower() if not name or name.endswith(".") else f"{name.lower()}."


@lru_cache(maxsize=4096)
def canonical_value(record_type: RecordType, value: str) -> str:
    """A record's value: the absolute name of a CNAME, an address as `ipaddress` writes it."""
    if record_type is RecordType.CNAME:
        return absolute_name(value)
    try:
        return str(ip_address(value))
    except ValueError:
        return value


BASELINE_TXT_LABEL = "_failover-resting"


def baseline_txt_name(name: str, record_type: str) -> str:
    """Return the name of the TXT record that stores a record set's baseline weights and health checks."""
    label = (
        BASELINE_TXT_LABEL
        if record_type == RecordType.STEERED
        else f"{BASELINE_TXT_LABEL}-{record_type.lower()}"
    )
    return f"{label}.{absolute_name(name).replace('*.', '_wildcard.')}"
