"""Record sets and change batches of the Route 53 fake.

A batch is atomic: either all changes are applied, or the batch is refused with a list of all its problems.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any
from xml.etree import ElementTree

import dns.exception
import dns.rdata
import dns.rdataclass
import dns.rdatatype

from failover.lab.providers.route53_checks import HealthCheck
from failover.lab.providers.shared import RecordKey
from failover.lab.providers.xml import from_xml, parse

ELEMENTS_MAX = 1_000
CHARACTERS_MAX = 32_000
GROUP_MAX = 100
IDENTIFIER_MAX = 128
TTL_MAX = 2_147_483_647
KINDS = frozenset(
    {
        *("A", "AAAA", "CAA", "CNAME", "DS", "HTTPS", "MX", "NAPTR", "NS", "PTR", "SOA", "SPF", "SRV"),
        *("SSHFP", "SVCB", "TLSA", "TXT"),
    }
)
ESCAPED_STAR = r"\052"
"""How Route 53 lists the asterisk of a wildcard name. It takes both spellings."""

ROUTINGS = {
    "Weight": "weighted",
    "Region": "latency",
    "Failover": "failover",
    "GeoLocation": "geolocation",
    "GeoProximityLocation": "geoproximity",
    "CidrRoutingConfig": "cidr",
    "MultiValueAnswer": "multivalue",
}
"""The kinds of routing, by the field that a record set has for each."""

LOCATIONS = ("GeoLocation", "GeoProximityLocation", "CidrRoutingConfig")


class InvalidChange(Exception):
    """The request is refused. Nothing was changed."""

    def __init__(self, sentence: str, code: str = "InvalidChangeBatch") -> None:
        self.code, self.sentence = code, sentence
        super().__init__(sentence)


@dataclass(frozen=True, slots=True, kw_only=True)
class RRSet:
    """One Route 53 record set. At most one routing field is set: `weight`, `region`, `failover`, `location` or `multivalue`.

    * `kind`: the record type. `identifier`: the SetIdentifier. `check`: the id of the health check.
    * `alias`: the target name of an alias record, which has no TTL and no values. `alias_zone` and `evaluates_target` are the
    target's HostedZoneId and EvaluateTargetHealth.
    * `location`: one field of LOCATIONS with its value, in boto3's format.
    * `instance`: the id of the traffic policy instance that made the record set.
    """

    name: str
    kind: str
    ttl: int
    values: tuple[str, ...]
    identifier: str = ""
    weight: int | None = None
    region: str = ""
    failover: str = ""
    location: Mapping[str, Mapping[str, Any]] = field(default_factory=dict, hash=False)
    multivalue: bool = False
    check: str = ""
    alias: str = ""
    alias_zone: str = "Z0ALIAS"
    evaluates_target: bool = False
    instance: str = ""

    @property
    def key(self) -> tuple[str, str, str]:
        return (self.name, self.kind, self.identifier)

    @property
    def routing(self) -> str:
        """A value of ROUTINGS, or `simple`."""
        return next((ROUTINGS[name] for name in self._routing_fields()), "simple")

    @property
    def place(self) -> Mapping[str, Any]:
        """The value of its `location`; empty without one."""
        return next(iter(self.location.values()), {})

    @classmethod
    def of(cls, row: Mapping[str, Any]) -> RRSet:
        """Build a record set from a dictionary in boto3's format. Raises InvalidChange for incompatible fields."""
        given = {"AliasTarget", "TTL", "ResourceRecords"} & row.keys()
        if given not in ({"AliasTarget"}, {"TTL", "ResourceRecords"}):
            raise InvalidChange(
                "Invalid request: Expected exactly one of [AliasTarget, all of [TTL, and ResourceRecords]]",
                "InvalidInput",
            )
        one = cls(
            name=_absolute(row["Name"]),
            kind=row["Type"],
            ttl=row.get("TTL", 0),
            values=tuple(item["Value"] for item in row.get("ResourceRecords", ())),
            identifier=row.get("SetIdentifier", ""),
            weight=row.get("Weight"),
            region=row.get("Region", ""),
            failover=row.get("Failover", ""),
            location={name: dict(row[name]) for name in LOCATIONS if name in row},
            multivalue=row.get("MultiValueAnswer", False),
            check=row.get("HealthCheckId", ""),
            instance=row.get("TrafficPolicyInstanceId", ""),
        )
        if len(one._routing_fields()) > 1:
            raise InvalidChange(
                f"Invalid request: Expected exactly one of [{', '.join(ROUTINGS)}]", "InvalidInput"
            )
        if (target := row.get("AliasTarget")) is None:
            return one
        return replace(
            one,
            alias=_absolute(target["DNSName"]),
            alias_zone=target["HostedZoneId"],
            evaluates_target=target["EvaluateTargetHealth"],
        )

    def row(self) -> dict[str, Any]:
        """The record set in boto3's shape, as Route 53 lists it."""
        content: dict[str, Any] = {
            "TTL": self.ttl,
            "ResourceRecords": [{"Value": one} for one in self.values],
        }
        if self.alias:
            target = {
                "HostedZoneId": self.alias_zone,
                "DNSName": _absolute(self.alias).replace("*", ESCAPED_STAR),
                "EvaluateTargetHealth": self.evaluates_target,
            }
            content = {"AliasTarget": target}
        optional = {
            "SetIdentifier": self.identifier,
            "HealthCheckId": self.check,
            "TrafficPolicyInstanceId": self.instance,
        }
        return {
            "Name": self.name.replace("*", ESCAPED_STAR),
            "Type": self.kind,
            **self._routing_fields(),
            **content,
            **{name: value for name, value in optional.items() if value},
        }

    def same(self, other: RRSet) -> bool:
        """True if all fields are equal, as a deletion needs. The order of values does not matter."""
        mine, theirs = (replace(one, values=tuple(sorted(one.values))).row() for one in (self, other))
        return mine == theirs

    def _routing_fields(self) -> dict[str, Any]:
        named = {"Region": self.region, "Failover": self.failover, "MultiValueAnswer": self.multivalue}
        return {
            **({} if self.weight is None else {"Weight": self.weight}),
            **{name: value for name, value in named.items() if value},
            **{name: dict(value) for name, value in self.location.items()},
        }


def _absolute(name: str) -> str:
    return name.lower().replace(ESCAPED_STAR, "*").rstrip(".") + "."


def sort_key(name: str, kind: str, identifier: str) -> tuple[tuple[str, ...], str, str]:
    """Route 53's sort order: by labels from the right, then type, then identifier."""
    labels = tuple(reversed(name.lower().rstrip(".").split(".")))
    return labels, kind, identifier


@dataclass(frozen=True, slots=True, kw_only=True)
class ChangeBatch:
    """A change batch: (action, record set) in the order of the request."""

    changes: tuple[tuple[str, RRSet], ...]

    @property
    def size(self) -> int:
        """The number of single records that it changes."""
        return sum(max(1, len(one.values)) * (2 if action == "UPSERT" else 1) for action, one in self.changes)

    def applied_to(
        self,
        rrsets: Mapping[tuple[str, str, str], RRSet],
        *,
        apex: str,
        hosted_zone: str,
        checks: Mapping[str, HealthCheck],
        protected: Collection[RecordKey] = (),
    ) -> dict[tuple[str, str, str], RRSet]:
        """Apply the whole batch and return the new record sets. Raises InvalidChange, which lists every problem."""
        wrong: list[str] = []
        after = dict(rrsets)
        seen: set[tuple[str, tuple[str, str, str]]] = set()
        for action, one in self.changes:
            what = f"[name='{one.name}', type='{one.kind}'{f', set identifier={one.identifier!r}' if one.identifier else ''}]"
            if (action, one.key) in seen:
                wrong.append(
                    f"The request contains an invalid set of changes for a resource record set {what}"
                )
            seen.add((action, one.key))
            wrong += [f"{sentence} {what}" for sentence in _problems(one, apex=apex)]
            if one.key[:2] in protected:
                wrong.append(f"A resource record set protection exists for {what}")
            if action != "DELETE" and one.check and one.check not in checks:
                wrong.append(f"No health check {one.check} {what}")
            held = after.get(one.key)
            if action == "DELETE":
                if held is None:
                    wrong.append(f"Tried to delete resource record set {what} but it was not found")
                elif not held.same(one):
                    wrong.append(
                        f"Tried to delete resource record set {what} but the values provided do not match the current values"
                    )
                elif one.name == apex and one.kind in ("NS", "SOA"):
                    wrong.append(
                        f"A HostedZone must contain exactly one SOA record and at least one NS record {what}"
                    )
                else:
                    del after[one.key]
            elif action == "CREATE" and held is not None:
                wrong.append(f"Tried to create resource record set {what} but it already exists")
            else:
                after[one.key] = one
        wrong += _group_problems(after, {one.name for _, one in self.changes})
        for action, one in self.changes:
            if action != "DELETE" and one.alias and (reason := _target_problem(one, after, hosted_zone)):
                wrong.append(
                    f"Tried to create an alias that targets {one.alias}, type {one.kind} in zone {one.alias_zone}, but {reason}"
                )
        if wrong:
            raise InvalidChange("[" + ", ".join(wrong) + "]")
        return after


def parse_batch(body: bytes) -> ChangeBatch:
    """Parse a ChangeResourceRecordSetsRequest. Raises InvalidChange if the request is malformed or too large."""
    try:
        document = parse(body)
        changes = tuple(
            (node.findtext("Action", ""), RRSet.of(from_xml(found)))
            for node in document.iter("Change")
            if (found := node.find("ResourceRecordSet")) is not None
        )
    except (ElementTree.ParseError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise InvalidChange(f"Invalid XML ; {error}", "InvalidInput") from None
    if not changes or any(action not in ("CREATE", "DELETE", "UPSERT") for action, _ in changes):
        raise InvalidChange("The request must contain changes", "InvalidInput")
    elements = sum(len(one.values) * (2 if action == "UPSERT" else 1) for action, one in changes)
    characters = sum(
        len(value) * (2 if action == "UPSERT" else 1) for action, one in changes for value in one.values
    )
    if elements > ELEMENTS_MAX:
        raise InvalidChange(f"Number of records limit of {ELEMENTS_MAX} exceeded.")
    if characters > CHARACTERS_MAX:
        raise InvalidChange(f"Number of characters limit of {CHARACTERS_MAX} exceeded.")
    return ChangeBatch(changes=changes)


def _problems(one: RRSet, *, apex: str) -> list[str]:
    """List the reasons why Route 53 would refuse this record set, regardless of the zone's other records."""
    found = []
    if one.name != apex and not one.name.endswith(f".{apex}"):
        found.append(f"RRSet with DNS name {one.name} is not permitted in zone {apex}")
    if one.kind not in KINDS:
        return [*found, f"Unknown type {one.kind}"]
    if not (one.values or one.alias) or len(one.values) > 400 or len(set(one.values)) != len(one.values):
        found.append("Duplicate Resource Record, or not between 1 and 400 of them")
    if not 0 <= one.ttl <= TTL_MAX:
        found.append("Invalid TTL")
    if one.kind == "CNAME" and (len(one.values) > 1 or one.name == apex):
        found.append("A CNAME has one value and never stands at the apex of a zone")
    found += _routing_problems(one)
    for value in one.values:
        try:
            dns.rdata.from_text(dns.rdataclass.IN, dns.rdatatype.from_text(one.kind), value)
        except dns.exception.DNSException, ValueError:
            found.append(f"Invalid Resource Record: FATAL problem: {value!r}")
    return found


def _routing_problems(one: RRSet) -> list[str]:
    rules = (
        ((one.routing == "simple") is bool(one.identifier), "SetIdentifier and a routing policy go together"),
        (len(one.identifier) > IDENTIFIER_MAX, f"SetIdentifier has more than {IDENTIFIER_MAX} characters"),
        (not 0 <= (one.weight or 0) <= 255, "Weight is not between 0 and 255"),
        (one.failover not in ("", "PRIMARY", "SECONDARY"), "Failover is PRIMARY or SECONDARY"),
        (
            one.kind in ("NS", "SOA") and bool(one.alias or one.identifier),
            f"A record set of type {one.kind} is no alias and has no routing policy",
        ),
        (
            one.multivalue and (one.kind == "CNAME" or len(one.values) != 1),
            "A multivalue answer has one value, and is neither an alias nor a CNAME",
        ),
    )
    return [sentence for broken, sentence in rules if broken]


def _target_problem(one: RRSet, after: Mapping[tuple[str, str, str], RRSet], hosted_zone: str) -> str | None:
    """The reason why an alias cannot have its target. Every target in another zone is taken to exist."""
    if one.alias_zone != hosted_zone:
        return None if one.kind in ("A", "AAAA", "HTTPS") else "that target was not found"
    of_its_type = [other for other in after.values() if other.kind == one.kind]
    if not any(other.name == one.alias for other in of_its_type):
        return "that target was not found"
    links = [other for other in of_its_type if other.alias and other.alias_zone == hosted_zone]
    reached = {one.alias}
    while further := {other.alias for other in links if other.name in reached} - reached:
        reached |= further
    return "that would create a loop" if one.name in reached else None


def _group_problems(after: Mapping[tuple[str, str, str], RRSet], names: set[str]) -> list[str]:
    """Find conflicts within each DNS name: a CNAME next to other types, or incompatible routing records."""
    found = []
    by_name: dict[str, dict[str, list[RRSet]]] = {}
    for one in after.values():
        if one.name in names:
            by_name.setdefault(one.name, {}).setdefault(one.kind, []).append(one)
    for name, kinds in by_name.items():
        if "CNAME" in kinds and len(kinds) > 1:
            found.append(
                f"RRSet of type CNAME with DNS name {name} is not permitted as it conflicts with other records with the same DNS name"
            )
        for kind, group in kinds.items():
            found += [
                f"RRSet with DNS name {name}, type {kind} {text}" for text in _routing_record_problems(group)
            ]
    return found


def _routing_record_problems(group: Sequence[RRSet]) -> list[str]:
    """Problems among the record sets of one name and type."""
    routing, *others = sorted({one.routing for one in group})
    if others:
        return [f"cannot be created as a {routing} and a {others[0]} record set together"]
    found = []
    if routing == "weighted" and len({one.ttl for one in group if not one.alias}) > 1:
        found.append("must have one TTL for all weighted record sets")
    if len(group) > GROUP_MAX:
        found.append(f"has more than {GROUP_MAX} {routing} record sets")
    if routing in ("latency", "failover", "geolocation", "cidr"):
        places = [one.region or one.failover or str(sorted(one.place.items())) for one in group]
        found += [
            f"cannot be created as a {routing} record set for {place} exists already"
            for place in sorted(set(places))
            if places.count(place) > 1
        ]
    return found
