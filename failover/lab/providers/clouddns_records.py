"""Validate and apply record changes for the Cloud DNS fake.

Deletions must match exactly, additions must be new, and a change is atomic.
"""

from collections.abc import Mapping, Sequence
from typing import Any

import dns.exception
import dns.rdata
import dns.rdataclass
import dns.rdatatype

from failover.lab.providers.clouddns_routing import POLICIES, items_of, values_of

COMPARED = ("name", "type", "ttl", "routingPolicy")
ZERO_BY_DEFAULT = ("weight", "trickleTraffic", "enableFencing")
KINDS = frozenset(
    {
        *(
            "A",
            "AAAA",
            "CAA",
            "CNAME",
            "DNSKEY",
            "DS",
            "HTTPS",
            "IPSECKEY",
            "MX",
            "NAPTR",
            "NS",
            "PTR",
            "SOA",
            "SPF",
        ),
        *("SRV", "SSHFP", "SVCB", "TLSA", "TXT"),
    }
)


class CloudDnsRefusal(Exception):
    """The request is refused. Nothing was changed."""

    def __init__(self, status: int, reason: str, sentence: str) -> None:
        self.status, self.reason, self.sentence = status, reason, sentence
        super().__init__(sentence)


def apply(
    asked: Mapping[str, Any],
    rrsets: Mapping[tuple[str, str], dict[str, Any]],
    *,
    apex: str,
    quota: Mapping[str, int],
) -> dict[tuple[str, str], dict[str, Any]]:
    """Apply the whole change and return the new record sets. Raises CloudDnsRefusal."""
    deletions, additions = asked.get("deletions", []), asked.get("additions", [])
    if not deletions and not additions:
        raise CloudDnsRefusal(400, "required", "A change needs additions or deletions.")
    _check_quota(deletions, additions, quota)
    after = dict(rrsets)
    for index, item in enumerate(deletions):
        key = (item["name"], item["type"])
        what = f"The resource 'entity.change.deletions[{index}]' named '{key[0]} ({key[1]})'"
        if key not in after:
            raise CloudDnsRefusal(404, "notFound", f"{what} does not exist.")
        if not _matches(after[key], item):
            raise CloudDnsRefusal(
                412, "conditionNotMet", f"Precondition not met for 'entity.change.deletions[{index}]'."
            )
        if key[0] == apex and key[1] in ("NS", "SOA"):
            raise CloudDnsRefusal(400, "invalidZoneApex", f"{what} stays at the apex.")
        del after[key]
    for index, item in enumerate(additions):
        _check_addition(item, index, apex=apex, quota=quota)
        key = (item["name"], item["type"])
        if key in after:
            sentence = (
                f"The resource 'entity.change.additions[{index}]' named '{key[0]} ({key[1]})' already exists"
            )
            raise CloudDnsRefusal(409, "alreadyExists", sentence)
        after[key] = {"kind": "dns#resourceRecordSet", **item}
    for item in additions:
        beside = {kind for name, kind in after if name == item["name"]}
        if "CNAME" in beside and len(beside) > 1:
            raise CloudDnsRefusal(
                400,
                "cnameResourceRecordSetConflict",
                f"The resource record set '{item['name']}' is invalid because a CNAME cannot stand beside others.",
            )
    return after


def _check_quota(deletions: list[Any], additions: list[Any], quota: Mapping[str, int]) -> None:
    size = sum(len(value) for item in (*deletions, *additions) for value in _values(item))
    for count, name in (
        (len(additions), "rrsetAdditionsPerChange"),
        (len(deletions), "rrsetDeletionsPerChange"),
        (size, "totalRrdataSizePerChange"),
    ):
        if count > quota[name]:
            raise CloudDnsRefusal(
                403, "quotaExceeded", f"entity.change: {count} is over the quota {name} ({quota[name]})"
            )


def _values(item: Mapping[str, Any]) -> list[str]:
    policy = item.get("routingPolicy")
    return [value for one in ([item] if policy is None else items_of(policy)) for value in values_of(one)]


def _matches(held: Mapping[str, Any], asked: Mapping[str, Any]) -> bool:
    return all(_normalized(held.get(part)) == _normalized(asked.get(part)) for part in COMPARED) and sorted(
        held.get("rrdatas", [])
    ) == sorted(asked.get("rrdatas", []))


def _normalized(value: Any) -> Any:
    """A value for comparison: without the fields that only answers contain or that have their default, and with numbers
    as floats.
    """
    if isinstance(value, Mapping):
        return {
            key: _normalized(item)
            for key, item in value.items()
            if key not in ("kind", "signatureRrdatas") and item != [] and (item or key not in ZERO_BY_DEFAULT)
        }
    if isinstance(value, list):
        return [_normalized(item) for item in value]
    return float(value) if isinstance(value, int) else value


def _check_addition(item: Mapping[str, Any], index: int, *, apex: str, quota: Mapping[str, int]) -> None:
    where = f"'entity.change.additions[{index}]"
    name, kind, policy = item.get("name", ""), item.get("type", ""), item.get("routingPolicy")
    if name != apex and not name.endswith(f".{apex}"):
        raise CloudDnsRefusal(400, "invalid", f"Invalid value for {where}.name': '{name}' is not in {apex}")
    if kind not in KINDS:
        raise CloudDnsRefusal(400, "invalid", f"Invalid value for {where}.type': '{kind}'")
    if kind == "CNAME" and name == apex:
        raise CloudDnsRefusal(400, "invalidZoneApex", f"{where}' is a CNAME at the apex")
    if not isinstance(item.get("ttl"), int) or item["ttl"] < 0:
        raise CloudDnsRefusal(400, "invalid", f"Invalid value for {where}.ttl'")
    if (policy is None) is not bool(item.get("rrdatas")):
        raise CloudDnsRefusal(400, "invalid", f"{where}' has rrdatas or a routingPolicy, one of them")
    if policy is not None:
        _check_policy(policy, kind, where=where, quota=quota)
    for one in [item] if policy is None else items_of(policy):
        _check_values(values_of(one), kind, where=where, quota=quota)


def _check_policy(policy: Mapping[str, Any], kind: str, *, where: str, quota: Mapping[str, int]) -> None:
    named = [name for name in POLICIES if name in policy]
    if len(named) != 1:
        raise CloudDnsRefusal(400, "invalid", f"{where}.routingPolicy' has one of {', '.join(POLICIES)}")
    items, paired = items_of(policy), "primaryBackup" in policy
    locations = [] if "wrr" in policy else [one.get("location") for one in items[paired:]]
    if (
        not items[paired:]
        or any(one.get("weight", 0) < 0 for one in items)
        or not all(locations)
        or len(set(locations)) != len(locations)
        or not 0 <= policy[named[0]].get("trickleTraffic", 0) <= 1
    ):
        raise CloudDnsRefusal(400, "invalid", f"Invalid value for {where}.routingPolicy.{named[0]}'")
    if kind not in ("A", "AAAA") and any("healthCheckedTargets" in one for one in items):
        raise CloudDnsRefusal(
            400, "invalid", f"{where}' has health-checked targets, and is neither A nor AAAA"
        )
    if len(items) > quota["itemsPerRoutingPolicy"]:
        raise CloudDnsRefusal(403, "quotaExceeded", f"{where}' is over the quota itemsPerRoutingPolicy")


def _check_values(values: Sequence[str], kind: str, *, where: str, quota: Mapping[str, int]) -> None:
    """Check the values of a plain record set, or of one item of a routing policy."""
    if not 1 <= len(values) <= quota["resourceRecordsPerRrset"] or len(set(values)) != len(values):
        raise CloudDnsRefusal(400, "invalid", f"Invalid value for {where}.rrdatas'")
    if kind == "CNAME" and len(values) != 1:
        raise CloudDnsRefusal(400, "invalid", f"{where}' is a CNAME of {len(values)} values")
    for value in values:
        try:
            dns.rdata.from_text(dns.rdataclass.IN, dns.rdatatype.from_text(kind), value)
        except dns.exception.DNSException, ValueError:
            raise CloudDnsRefusal(400, "invalid", f"Invalid value for {where}.rrdata': '{value}'") from None
