"""Defines the base class of policy documents and the types of their fields, such as names, durations and addresses.

Each type validates what the user wrote in YAML and converts it. For example, a `Duration` of `1h30m` becomes 5400 seconds.
"""

import difflib
import ipaddress
import re
import unicodedata
from collections.abc import Iterable
from decimal import ROUND_CEILING, Decimal, InvalidOperation
from typing import Annotated, Any

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    PlainValidator,
    WithJsonSchema,
)
from pydantic.alias_generators import to_camel


class Document(BaseModel):
    """Base of everything in a policy file: unknown keys are errors, values are frozen, keys are camelCase."""

    model_config = ConfigDict(
        extra="forbid", frozen=True, alias_generator=to_camel, populate_by_name=False, strict=True
    )


QUOTED_LENGTH_MAX = 60


def quote_value(value: Any) -> str:
    """Formats a value for an error message: quoted, on one line, and truncated to `QUOTED_LENGTH_MAX` characters."""
    text = repr(value)
    return text if len(text) <= QUOTED_LENGTH_MAX else f"{text[:QUOTED_LENGTH_MAX]}…"


def closest_name(text: str, names: Iterable[str]) -> str:
    """Returns the name most similar to `text`, ignoring letter case, or "" if no name is similar."""
    known = {name.lower(): name for name in names}
    found = difflib.get_close_matches(text.lower()[:120], known, n=1, cutoff=0.6)
    return known[found[0]] if found else ""


NAME_PATTERN = r"^[a-z0-9]([-a-z0-9.]{0,61}[a-z0-9])?$"
_DURATION = re.compile(r"([0-9]+(?:\.[0-9]+)?)(ms|s|m|h|d)")
_SECONDS = {"ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86400.0}
DURATION_MAX_S = 366 * 86400.0


def parse_duration(value: Any) -> float:
    """Converts a duration such as `5s`, `250ms` or `1h30m` to seconds. Raises ValueError."""
    if not isinstance(value, str):
        raise ValueError(
            f"write a duration with its unit, such as 5s, 250ms, 30m or 1h30m, not {quote_value(value)}"
        )
    parts = _DURATION.findall(value)
    if not parts or "".join(number + unit for number, unit in parts) != value:
        raise ValueError(f"{quote_value(value)} is not a valid duration; write 5s, 250ms, 30m or 1h30m")
    seconds = sum(float(number) * _SECONDS[unit] for number, unit in parts)
    if seconds > DURATION_MAX_S:
        raise ValueError(f"{quote_value(value)} is longer than a year")
    return seconds


def _address(value: str) -> str:
    return str(ipaddress.ip_address(value))


def _ipv4(value: str) -> str:
    return str(ipaddress.IPv4Address(value))


def _ipv6(value: str) -> str:
    return str(ipaddress.IPv6Address(value))


def _cidr(value: str) -> str:
    return str(ipaddress.ip_network(value, strict=True))


_LABEL = re.compile(r"[a-z0-9_]([-a-z0-9_]{0,61}[a-z0-9_])?")


def _hostname(value: str) -> str:
    bare = value.rstrip(".").lower()
    if not bare or len(bare) > 253 or not all(_LABEL.fullmatch(label) for label in bare.split(".")):
        raise ValueError(f"{quote_value(value)} is not a valid host name")
    return bare


def _address_or_name(value: str) -> str:
    """Validates an IP address or host name. A value whose last label is a number must be a valid address."""
    numeric = ":" in value or value.rstrip(".").rpartition(".")[2].isdecimal()
    return _address(value) if numeric else _hostname(value)


WILDCARD = "*."
"""The prefix of a wildcard name: `*.example.com` answers for every missing name below `example.com` (RFC 4592)."""


def _published_name(value: str) -> str:
    """Validates a host name, which may start with the wildcard `*.`."""
    bare = _hostname(value.removeprefix(WILDCARD))
    return f"{WILDCARD}{bare}" if value.startswith(WILDCARD) else bare


_CONTROL = ("Cc", "Cs", "Zl", "Zp")
"""Unicode categories of control characters, surrogates, and line and paragraph separators."""


def _validate_line(value: str) -> str:
    wrong = next((char for char in value if unicodedata.category(char) in _CONTROL), None)
    if wrong is not None:
        raise ValueError(
            f"contains the control character U+{ord(wrong):04X}; it must be one line of plain text"
        )
    return value


def _name_pattern(value: str) -> str:
    if not re.fullmatch(r"[-a-z0-9.*]{1,253}", value):
        raise ValueError(
            f"{quote_value(value)} is not a valid name or pattern; write the name alone, such as debug or preview-*"
        )
    return value


def _collapse_whitespace(value: str) -> str:
    return _validate_line(" ".join(value.split()))


_QUANTITY = re.compile(r"([0-9]+(?:\.[0-9]+)?)(m|k|M|G|T|Ki|Mi|Gi|Ti)?")
_FACTORS = {
    "": Decimal(1), "m": Decimal("0.001"), "k": Decimal(10**3), "M": Decimal(10**6), "G": Decimal(10**9),
    "T": Decimal(10**12), "Ki": Decimal(1 << 10), "Mi": Decimal(1 << 20), "Gi": Decimal(1 << 30), "Ti": Decimal(1 << 40),
}  # fmt: skip
QUANTITY_MAX = Decimal(1 << 60)
_RESOURCE = re.compile(r"[a-z0-9]([-a-z0-9./]{0,251}[a-z0-9])?")


def parse_quantity(value: Any) -> Decimal:
    """Converts a Kubernetes quantity such as `500m`, `2` or `1.5Gi` to a number of cores, bytes or units. Raises ValueError."""
    text = str(value) if isinstance(value, int | float) and not isinstance(value, bool) else value
    match = _QUANTITY.fullmatch(text) if isinstance(text, str) and len(text) <= 40 else None
    try:
        found = Decimal(match[1]) * _FACTORS[match[2] or ""] if match else None
    except InvalidOperation:
        found = None
    if found is None:
        raise ValueError(
            f"{quote_value(value)} is not a valid quantity; write it as Kubernetes does: 500m, 2, 512Mi"
        )
    if found > QUANTITY_MAX:
        raise ValueError(f"{quote_value(value)} is too large for a resource quantity")
    return found


def smallest_units(resource: str, quantity: Decimal) -> int:
    """Converts CPU to millicores and any other resource to whole units, rounding up as Kubernetes does."""
    factor = 1000 if resource == "cpu" else 1
    return int((quantity * factor).to_integral_value(ROUND_CEILING))


def _resource_name(value: str) -> str:
    if not _RESOURCE.fullmatch(value):
        raise ValueError(
            f"{quote_value(value)} is not a valid resource name, such as cpu, memory, pods or nvidia.com/gpu"
        )
    return value


Quantity = Annotated[
    Decimal,
    BeforeValidator(parse_quantity),
    WithJsonSchema({"type": ["string", "number"], "pattern": "^[0-9]+(\\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$"}),
]
ResourceName = Annotated[str, AfterValidator(_resource_name)]


_DIGEST = "^[0-9a-f]{64}$"


def _parse_digests(value: Any) -> tuple[str, ...]:
    """Validates up to two token digests. Errors never quote the value, because it may be the token itself."""
    found = tuple(value) if isinstance(value, list) else () if value is None else (value,)
    if len(found) > 2 or (value is not None and not found):
        raise ValueError("must be one digest, or a list of two during a token rotation")
    if not all(isinstance(one, str) and re.match(_DIGEST, one) for one in found):
        raise ValueError(
            "is not a valid digest: write the 64 hex digits that `failover vantage-token` prints, not the token"
        )
    return found


_ONE_DIGEST = {"type": "string", "pattern": _DIGEST}
TokenDigests = Annotated[
    tuple[str, ...],
    BeforeValidator(_parse_digests),
    WithJsonSchema(
        {
            "anyOf": [
                _ONE_DIGEST,
                {"type": "array", "items": _ONE_DIGEST, "maxItems": 2},
                {"type": "null"},
            ]
        }
    ),
]
"""The digests of one sender's valid tokens: normally one, two during a rotation, or none."""

OneLine = Annotated[str, AfterValidator(_validate_line)]
Words = Annotated[str, AfterValidator(_collapse_whitespace)]
AbsolutePath = Annotated[str, Field(pattern="^/"), AfterValidator(_validate_line)]
Name = Annotated[str, Field(pattern=NAME_PATTERN, max_length=63)]
NamePattern = Annotated[str, AfterValidator(_name_pattern)]
KIND_PATTERN = r"^[A-Za-z][A-Za-z0-9]{0,62}$"
API_VERSION_PATTERN = r"^[a-z0-9][-a-z0-9.]*/[a-z0-9]+$"
KEY_PATTERN = r"^[A-Za-z][A-Za-z0-9]*$"
PATTERN_HINTS = {
    NAME_PATTERN: "name: use lower-case letters, digits, - and . (at most 63 characters)",
    KIND_PATTERN: "kind: write the kind as in the workload's manifest, such as CloneSet",
    API_VERSION_PATTERN: "group and version, such as apps.kruise.io/v1alpha1",
    KEY_PATTERN: "key of `spec`: write `size` for `.spec.size`. Nested fields are not supported",
}
"""For each pattern, the end of the error message for a value that does not match."""
Duration = Annotated[
    float,
    BeforeValidator(parse_duration),
    WithJsonSchema({"type": "string", "pattern": "^([0-9]+(\\.[0-9]+)?(ms|s|m|h|d))+$"}),
]
Address = Annotated[str, AfterValidator(_address)]
IPv4 = Annotated[str, AfterValidator(_ipv4)]
IPv6 = Annotated[str, AfterValidator(_ipv6)]
CIDR = Annotated[str, AfterValidator(_cidr)]
HostName = Annotated[str, AfterValidator(_hostname)]
AddressOrName = Annotated[str, AfterValidator(_address_or_name)]
PublishedName = Annotated[str, AfterValidator(_published_name)]
Port = Annotated[int, Field(ge=1, le=65535)]


def _parse_steer(value: object) -> bool | dict[str, str]:
    """Validates the `steer` field of a DNS name: a boolean, or the set identifier of each cluster's routing record."""
    if isinstance(value, bool):
        return value
    if not isinstance(value, dict) or not value:
        raise ValueError(
            "must be true, or map each cluster to its set identifier, such as {north-1: eu-west-1}"
        )
    for cluster, identifier in value.items():
        if not isinstance(identifier, str) or not identifier:
            raise ValueError(
                f"the set identifier of {str(cluster)[:63]} must be a non-empty string; write a number in quotes"
            )
    return {_validate_line(str(cluster)): _validate_line(identifier) for cluster, identifier in value.items()}


Steer = Annotated[
    bool | dict[str, str],
    PlainValidator(_parse_steer),
    WithJsonSchema(
        {"anyOf": [{"type": "boolean"}, {"type": "object", "additionalProperties": {"type": "string"}}]}
    ),
]
