"""Finds unmanaged records that would keep clients at a lost region, and other tools that would revert a failover.

A failover changes only the A, AAAA and CNAME records of managed DNS names, and their address hints. `validate --live` reports
everything else that affects where clients go. A "mark" is the ownership TXT record of a tool such as external-dns.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from failover.dnszones.address_hints import HINTS, HTTPS, ServiceBinding, binding_of, hinted_addresses
from failover.dnszones.steering.routing_records import endpoint_key
from failover.model.dns_names import absolute_name
from failover.model.ids import ZoneName
from failover.model.obstacles import ObstacleKind, ObstacleScope
from failover.model.policy import Policy
from failover.model.records import WIRE_TYPES, RecordType

RecordKey = tuple[str, str]
RecordValues = Mapping[RecordKey, tuple[str, ...]]
"""Values in a zone file's text, by absolute name and type."""

ADDRESSES = (RecordType.A, RecordType.AAAA)
MANAGED = frozenset(item.value for item in WIRE_TYPES)
BINDINGS = (HTTPS, "SVCB")
WILDCARD = "*."
SHOWN_MAX = 5
ALIAS = "alias of "
"""How the description of an alias begins."""

_HERITAGE = re.compile(r"heritage=([\w.-]+)")
_ENCRYPTED = re.compile(r'"?[A-Za-z0-9+/]{60,}={0,2}"?')
_DETAIL = re.compile(r"/(owner|resource)=([^,\"\s]+)")
_TYPE_FIRST = re.compile(r"^(a|aaaa|cname)-")
_DOTTED_PREFIX = re.compile(r"^_|(^|[-_])(a|aaaa|cname)-?$|dns|txt|owner|registry|prefix")
_SUFFIX = re.compile(
    r"[-_]?(a|aaaa|cname)?[-_]?(txt|dns|edns|external-?dns|extdns|owner|registry|suffix)[\w-]*$"
)
"""The usual values of `--txt-suffix`, which follows the first label."""
OCTODNS = "*octodns*"
OCTODNS_LABEL = "_owner"


class NameFinding(NamedTuple):
    """A problem with a DNS name. `stays`: clients will certainly stay at a cluster of the fleet, or the change will be reverted.

    `defeats` puts it on the list of obstacles.
    """

    sentence: str
    stays: bool
    defeats: ObstacleScope | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ZonePolicyContext:
    """The parts of the policy that are needed to judge a zone's other records.

    `clusters`: maps an address or host name to its cluster. `names`: the DNS names published in any zone. `applications`: those
    that use this zone, each with a fence there.
    """

    clusters: Mapping[str, str] = field(default_factory=dict)
    names: frozenset[str] = frozenset()
    applications: tuple[str, ...] = ()
    create_only: frozenset[str] = frozenset()
    """DNS names whose external-dns runs with `--policy=create-only`, and so reverts nothing."""

    @classmethod
    def of(cls, policy: Policy, zone: ZoneName) -> ZonePolicyContext:
        clusters = {
            endpoint_key(value): str(entry.name) for entry in policy.fleet.clusters for value in entry.targets
        }
        published = [(item.name, item.zone, one.name) for one in policy.applications for item in one.dns]
        return cls(
            clusters=clusters,
            names=frozenset(name for name, _, _ in published),
            applications=tuple(dict.fromkeys(str(owner) for _, held, owner in published if held == zone)),
            create_only=frozenset(
                item.name for one in policy.applications for item in one.dns if item.create_only
            ),
        )

    def clusters_at(self, values: Iterable[str]) -> str:
        """The clusters behind these addresses and host names, as a sentence names them; "" for none."""
        return ", ".join(self.clusters_behind(values))

    def clusters_behind(self, values: Iterable[str]) -> tuple[str, ...]:
        found = (self.clusters.get(endpoint_key(value.removeprefix(ALIAS))) for value in values)
        return tuple(dict.fromkeys(cluster for cluster in found if cluster))


def neighbour_queries(names: Sequence[RecordKey], apex: str) -> tuple[RecordKey, ...]:
    """Returns the names and types to query at a server that cannot list its zone."""
    wanted: list[RecordKey] = [(f"{WILDCARD}{apex}", kind.value) for kind in WIRE_TYPES]
    for name, kind in names:
        marks = [name, f"{kind.lower()}-{name}", f"edns-{kind.lower()}.{name}"]
        marks.append(f"{OCTODNS_LABEL}.{kind.lower()}.{name.replace(WILDCARD, '_wildcard.')}")
        wanted += [(name, other) for other in (*BINDINGS, *ADDRESSES) if other != kind]
        wanted += [(mark, "TXT") for mark in marks if mark.endswith(f".{apex}") or mark == apex]
    return tuple(dict.fromkeys(wanted))


def findings(
    names: Sequence[RecordKey], records: RecordValues, around: ZonePolicyContext, apex: str
) -> list[NameFinding]:
    """Finds the other records and tools that would hinder or revert a failover of these DNS names."""
    steered = {name for name, kind in names if kind == RecordType.STEERED}
    plain = list(dict.fromkeys(name for name, _ in names if name not in steered))
    managed = frozenset((*names, *((name, kind.value) for name in steered for kind in WIRE_TYPES)))
    marked = owner_sentences(plain, records, around.create_only)
    delegated = {name: sentence for name in plain if (sentence := delegation_of(name, records, apex))}
    found = [
        *(_obstacle(sentence, ObstacleKind.OTHER_OWNER, name) for name, sentence in marked.items()),
        *(_obstacle(sentence, ObstacleKind.DELEGATED, name) for name, sentence in delegated.items()),
        *_encrypted_owner_records([name for name in plain if name not in around.create_only], records),
        *_suffixed_owner_records({*plain} - {*marked, *around.create_only}, records),
        *_hidden_by_fences(managed, records, around, apex),
    ]
    bindings = _bindings(records)
    for key in dict.fromkeys(names):
        if key[1] != RecordType.CNAME:
            found += _other_families(key[0], managed, records, around)
            for owner, kind, text in bindings.get(key[0], ()):
                if text.startswith(ALIAS):
                    found.append(
                        _unmoved_record_finding(
                            f"{owner} {kind}", (text,), around, "remove that record", key[0]
                        )
                    )
                    continue
                follows = owner == key[0] and kind == HTTPS and key[0] not in steered
                binding = binding_of(text, key[0])
                found += _binding_findings(f"{owner} {kind}", binding, key, managed, records, around, follows)
        if key[0].startswith(WILDCARD):
            found += _wildcard_exceptions(key[0], managed, records, around)
    return list(dict.fromkeys(found))


def _obstacle(sentence: str, kind: ObstacleKind, name: str, clusters: tuple[str, ...] = ()) -> NameFinding:
    return NameFinding(
        sentence, stays=True, defeats=ObstacleScope(kind=kind, subject=name, clusters=clusters)
    )


# -- other tools -------------------------------------------------------------------------------------------------------


def owner_sentences(
    names: Collection[str], records: RecordValues, create_only: Collection[str]
) -> dict[str, str]:
    """A message for each DNS name that another tool owns and would revert. The ownership TXT record is at the name, or adds a
    prefix or suffix.
    """
    held = {*names, *(name for name, kind in records if kind != "TXT")}
    found: dict[str, str] = {}
    for (mark, kind), values in sorted(records.items()):
        text = " ".join(values)
        tool = _HERITAGE.search(text)
        if (
            kind != "TXT"
            or not (tool or OCTODNS in text)
            or (name := _name_owned_by(mark, held)) not in names
        ):
            continue
        if tool and name in create_only:
            continue
        who = tool[1] if tool else "octoDNS"
        detail = ", ".join(dict.fromkeys(f"{word} {value}" for word, value in _DETAIL.findall(text)))
        remedy = (
            "; or run that tool with `--policy=create-only`, and set `externalDns: create-only` for the DNS name"
            if tool
            else ""
        )
        found.setdefault(
            name,
            f"{name} belongs to {who}{f' ({detail})' if detail else ''}, according to the TXT "
            f"record {mark}; that tool will undo the DNS changes of a failover. Exclude the DNS "
            f"name in that tool, then delete the TXT record{remedy}",
        )
    return found


def _encrypted_owner_records(names: Collection[str], records: RecordValues) -> Iterator[NameFinding]:
    """Finds possible ownership records from `--txt-encrypt-enabled`, which are plain base64. Skips those at the DNS name itself,
    which are usually other services' tokens.
    """
    held = {*names, *(name for name, kind in records if kind != "TXT")}
    for (mark, kind), values in sorted(records.items()):
        opaque = kind == "TXT" and any(map(_ENCRYPTED.fullmatch, values))
        if opaque and mark not in held and mark[0] != "_" and (name := _name_owned_by(mark, held)) in names:
            sentence = (
                f"the owner of {name} is unknown: the TXT record {mark} looks like an encrypted "
                "ownership record of external-dns, which would undo a failover. If external-dns "
                "manages this DNS name, exclude the name in external-dns"
            )
            yield NameFinding(sentence, stays=False)


def _suffixed_owner_records(names: Collection[str], records: RecordValues) -> Iterator[NameFinding]:
    """Finds ownership records such as `a-shop-prod` without a name of their own: `-prod` is a suffix, or `shop-prod` was deleted."""
    held = {*names, *(name for name, kind in records if kind != "TXT")}
    for (mark, kind), values in sorted(records.items()):
        if kind != "TXT" or not any(map(_HERITAGE.search, values)) or _name_owned_by(mark, held):
            continue
        labels = mark.split(".")
        shorter = (
            ".".join((label[:end], *labels[skipped:]))
            for skipped in (1, 2)  # a suffix may contain a dot
            for label in (labels[0], _TYPE_FIRST.sub("", labels[0]))
            for end in range(len(label), 0, -1)
        )
        if (name := next((one for one in shorter if one in held), "")) in names:
            sentence = (
                f"{name} may belong to external-dns, which would undo a failover: the TXT record {mark} looks like its "
                "ownership record with a `--txt-suffix`. If so, exclude the DNS name in external-dns; then delete that record"
            )
            yield NameFinding(sentence, stays=False)


def _name_owned_by(mark: str, held: Collection[str]) -> str:
    """The DNS name that an ownership record refers to: its longest suffix that has records, or "".

    A prefix that ends with a dot is a separate label: `edns-a.shop.example.` or `_edns.a-shop.example.`. If the first label
    resembles no such prefix, the record is assumed to belong to a deleted name.
    """
    if mark.startswith(f"{OCTODNS_LABEL}."):
        return mark.split(".", 2)[2].replace("_wildcard.", WILDCARD)
    first, _, rest = mark.partition(".")
    if found := next((mark[at:] for at in range(len(first)) if mark[at:] in held), ""):
        return found
    bare = _TYPE_FIRST.sub("", first)
    suffixed = (
        f"{label[:end]}.{rest}"
        for label in (first, bare)
        for end in range(len(label) - 1, 0, -1)
        if _SUFFIX.match(label, end)
    )
    if found := next((name for name in suffixed if name in held), ""):
        return found
    typed = _TYPE_FIRST.sub("", rest)
    if typed != rest and typed in held:
        return typed
    return rest if rest in held and _DOTTED_PREFIX.search(first) else ""


def delegation_of(name: str, records: RecordValues, apex: str) -> str:
    """A message if the DNS name is at or below a delegation, so that clients never query this zone; otherwise ""."""
    for owner, kind in records:
        if kind == "NS" and owner != apex and (name == owner or name.endswith(f".{owner}")):
            return (
                f"{owner} is delegated to {', '.join(records[owner, kind][:2])}, so clients never ask this zone for {name}: "
                "remove the DNS name from the policy if those servers handle its failover, as k8gb does"
            )
    return ""


# -- records that lead clients elsewhere ---------------------------------------------------------------------------------


def _other_families(
    name: str, managed: Collection[RecordKey], records: RecordValues, around: ZonePolicyContext
) -> Iterator[NameFinding]:
    for other in ADDRESSES:
        values = records.get((name, other.value), ())
        if values and (name, other.value) not in managed:
            yield _unmoved_record_finding(
                f"{name} {other}", values, around, f"publish {other} records as well"
            )


def _bindings(records: RecordValues) -> dict[str, list[tuple[str, str, str]]]:
    """HTTPS and SVCB records as (owner, type, text), by the name that they serve.

    That is their own, or for a service such as `_8443._https.shop.example.test.` what follows the labels with an underscore.
    """
    found: dict[str, list[tuple[str, str, str]]] = {}
    for owner, kind in sorted(key for key in records if key[1] in BINDINGS):
        name = owner
        while name.startswith("_"):
            name = name.partition(".")[2]
        found.setdefault(name, []).extend((owner, kind, text) for text in records[owner, kind])
    return found


def _binding_findings(
    what: str,
    binding: ServiceBinding,
    key: RecordKey,
    managed: Collection[RecordKey],
    records: RecordValues,
    around: ZonePolicyContext,
    follows: bool,
) -> Iterator[NameFinding]:
    """What one HTTPS or SVCB record does. `follows`: a change of the addresses changes its hints."""
    name, kind = key
    hints = {family: hinted_addresses(binding.parameters, family) for family in ADDRESSES}
    if binding.target:
        if binding.target not in around.names:
            values = (binding.target, *(value for found in hints.values() for value in found))
            yield _unmoved_record_finding(
                what, values, around, f"point the record at {name}, or remove it", name
            )
        return
    for family, found in hints.items():
        if not found:
            continue
        if (name, family.value) not in managed:
            yield _unmoved_record_finding(
                what,
                found,
                around,
                f"remove the record's {HINTS[family]} parameter, or let the policy publish {family} records as well",
                name,
            )
        elif not follows:
            yield _unmoved_record_finding(what, found, around, f"remove its {HINTS[family]}", name)
        elif family.value == kind:
            yield NameFinding(_describe_hints(what, family, found, records.get(key, ())), stays=False)


def _describe_hints(what: str, family: RecordType, hinted: Sequence[str], published: Sequence[str]) -> str:
    """Hints that follow the addresses can still be outdated, because a failover does not wait for them."""
    outdated = set(map(endpoint_key, hinted)).difference(map(endpoint_key, published))
    if outdated and published and not any(value.startswith(ALIAS) for value in published):
        return (
            f"{what} sends clients to {', '.join(sorted(outdated)[:SHOWN_MAX])}, which the {family} record lacks: "
            f"correct or remove its {HINTS[family]}"
        )
    return (
        f"{what}: no action is needed, because a failover updates this record's "
        f"{HINTS[family]} parameter together with the {family} record"
    )


def _unmoved_record_finding(
    what: str, values: Sequence[str], around: ZonePolicyContext, remedy: str, name: str = ""
) -> NameFinding:
    """`name`: the DNS name whose moves the record defeats, if it leads to a cluster."""
    where = around.clusters_at(values)
    shown = ", ".join(values[:SHOWN_MAX])
    told = f"{shown} ({where})" if where else shown
    sentence = f"{what} sends clients to {told}, and a failover does not change this record: {remedy}"
    if where and name:
        return _obstacle(sentence, ObstacleKind.UNMOVED_RECORD, name, around.clusters_behind(values))
    return NameFinding(sentence, stays=bool(where))


# -- wildcards -----------------------------------------------------------------------------------------------------------


def _wildcard_exceptions(
    wildcard: str, managed: Collection[RecordKey], records: RecordValues, around: ZonePolicyContext
) -> Iterator[NameFinding]:
    """Names below a managed wildcard with records of their own: the wildcard does not answer for them."""
    parent = wildcard.removeprefix("*")
    others = [key for key in records if key[0] != wildcard and key[1] in MANAGED and key not in managed]
    for name, kind in sorted(key for key in others if key[0].endswith(parent)):
        if where := around.clusters_at(records[name, kind]):
            sentence = (
                f"{name} {kind} would still point to {where} after a failover, because this record takes precedence over "
                f"the wildcard {wildcard}: add the DNS name to the policy, or remove the record"
            )
            clusters = around.clusters_behind(records[name, kind])
            yield _obstacle(sentence, ObstacleKind.UNMOVED_RECORD, wildcard, clusters)


def _hidden_by_fences(
    managed: Collection[RecordKey], records: RecordValues, around: ZonePolicyContext, apex: str
) -> Iterator[NameFinding]:
    """A fence makes `<application>.<zone>` exist, and a wildcard answers only for names that do not (RFC 4592 section 2.2.2)."""
    wildcard = f"{WILDCARD}{apex}"
    if not any((wildcard, kind.value) in (*records, *managed) for kind in WIRE_TYPES):
        return
    taken = {name for name, _ in (*records, *managed)}
    hidden = [name for one in around.applications if (name := absolute_name(f"{one}.{apex}")) not in taken]
    if hidden:
        listed = ", ".join(hidden[:SHOWN_MAX]) + (" …" if len(hidden) > SHOWN_MAX else "")
        yield NameFinding(
            f"the wildcard {wildcard} does not answer for {listed}: failover keeps a TXT record "
            "below each of these names, and a wildcard matches only names that do not exist. If "
            "clients use such a name, create records for it",
            stays=False,
        )
