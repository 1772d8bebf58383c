"""Translates a DNS change into one batch of Cloudflare's API, preserving each record's comment, tags and settings.

When the address of `east` is removed, its attributes are saved in a *note*: the TXT record `_failover-kept.<name>`. When the
address returns, they are restored and the note is deleted. The comment and tags become the note's own, so they stay out of
public DNS.

If the record is instead reused (`lent`) for the address of `west`, the note has its id, and the address of `east` later returns
to that record. A record is patched only if its TTL or value changes.
"""

import re
from collections.abc import Iterator, Mapping
from hashlib import sha256
from typing import Any

from failover.dnszones.http.delta import Delta
from failover.dnszones.http.provider_records import ProviderRecords, RecordKey
from failover.dnszones.http.rereading import ProviderRows, old_and_new_rows, txt_value
from failover.model.dns_names import canonical_value
from failover.model.records import WIRE_TYPES, RecordType

AUTO_TTL, AUTO_TTL_S = 1, 300
"""The TTL "Auto", which every proxied record has, and its length."""

PRIVATE_ROUTING = "private_routing=true"
"""A word of a note. Words without "=" are settings, or the proxy status."""

ApiRecord = Mapping[str, Any]
Batch = dict[str, list[ApiRecord]]
Operation = tuple[str, ApiRecord]


def note_key(name: str) -> RecordKey:
    """The TXT record that remembers the attributes of a name's removed records."""
    return f"_failover-kept.{name.replace('*', '_wildcard')}", "TXT"


def value_of(record: ApiRecord) -> str:
    """A record's content as in a zone file."""
    kind, content = record["type"], str(record["content"])
    if kind == "TXT":
        return content if content.startswith('"') else txt_value([content])
    if kind in WIRE_TYPES:
        return canonical_value(RecordType(kind), content)
    return content.rstrip(".") + "." if kind == "NS" else content


def ttl_seconds(record: ApiRecord) -> int:
    """A record's TTL."""
    return AUTO_TTL_S if record["ttl"] == AUTO_TTL else int(record["ttl"])


def batch_of(delta: Delta, listed: Mapping[RecordKey, ProviderRecords], *, salt: str) -> Batch:
    """Builds the batch's lists `deletes`, `patches` and `posts`. Raises Conflict for records that were not read."""
    batch: Batch = {}
    for old, new in old_and_new_rows(delta):
        held = old.held if old else ()
        if new is None or new.kind == "TXT":
            # A fence gets a new id each time: the deletion of the old one is the batch's precondition.
            operations: list[Operation] = [("deletes", {"id": one["id"]}) for one in held]
            operations += [("posts", _body(new, value)) for value in new.values] if new else []
        else:
            kept = listed.get(note_key(new.name))
            operations = list(_record_operations(held, new, kept.raw[0].held if kept else (), salt))
        for action, body in operations:
            batch.setdefault(action, []).append(body)
    return batch


def _record_operations(
    held: tuple[ApiRecord, ...], new: ProviderRows, kept: tuple[ApiRecord, ...], salt: str
) -> Iterator[Operation]:
    """Yields the operations that turn the existing records (`held`) into `new`. `kept` are the name's existing notes."""
    proxied = {bool(one.get("proxied")) for one in held}
    usual: dict[str, Any] = {"proxied": any(proxied)}
    if new.ttl == AUTO_TTL_S and any(one["ttl"] == AUTO_TTL for one in held):
        usual["ttl"] = AUTO_TTL
    records, notes = {value_of(one): one for one in held}, {_words(one)[0]: one for one in kept}

    def patch(record: ApiRecord, value: str) -> Iterator[Operation]:
        fields = {} if value == value_of(record) else {**_content(new.kind, value)}
        fields |= {} if record.get("proxied") or ttl_seconds(record) == new.ttl else {"ttl": new.ttl}
        if fields:
            yield "patches", {"id": record["id"], **fields}

    def remember(record: ApiRecord, *words: str) -> Iterator[Operation]:
        needed = new.kind in ("A", "AAAA") or (new.kind == "CNAME" and _capital_bits(record))
        if not needed or any(_reuse_marker(record) in _words(one) for one in kept):
            return
        mark = _salted_hash(salt, new.kind, value_of(record))
        if mark in notes:
            yield "deletes", {"id": notes[mark]["id"]}
        if note := _note_of(record, (mark, *words), mixed=len(proxied) > 1):
            yield "posts", note

    returning = [
        one for one in new.values if one not in records and _salted_hash(salt, new.kind, one) in notes
    ]
    for value in returning:
        note = notes[_salted_hash(salt, new.kind, value)]
        yield "deletes", {"id": note["id"]}
        if lent := next((one for one in records.values() if _reuse_marker(one) in _words(note)), None):
            yield from patch(records.pop(value_of(lent)), _restore_case(value, note))
        else:
            yield "posts", _body(new, _restore_case(value, note), usual | dict(_attributes_in(note)))
    leaving = [records[value] for value in sorted(records) if value not in new.values]
    for value in (one for one in new.values if one not in returning):
        if value in records:
            yield from patch(records[value], value)
        elif leaving:
            lent = leaving.pop(0)
            yield from (*patch(lent, value), *remember(lent, _reuse_marker(lent)))
        else:
            yield "posts", _body(new, value, usual)
    for one in leaving:
        yield "deletes", {"id": one["id"]}
        yield from remember(one)


def _words(note: ApiRecord) -> list[str]:
    """The words of a note: the address's hash, the record's id if the record was reused, and its settings."""
    return str(note["content"]).strip('"').split(" ")


def _reuse_marker(record: ApiRecord) -> str:
    return f"id={record['id']}"


def _capital_bits(record: ApiRecord) -> int:
    """Returns a bit mask of the capital letters in a record's content, to restore a CNAME's spelling without revealing it."""
    return sum(1 << place for place, letter in enumerate(record["content"]) if letter.isupper())


def _restore_case(value: str, note: ApiRecord) -> str:
    found = re.search(r" capitals=([0-9a-f]+)", note["content"])
    bits = int(found[1], 16) if found else 0
    return "".join(letter.upper() if bits >> place & 1 else letter for place, letter in enumerate(value))


def _body(rows: ProviderRows, value: str, attributes: ApiRecord | None = None) -> ApiRecord:
    own = attributes or {}
    ttl = AUTO_TTL if own.get("proxied") else rows.ttl
    return {"name": rows.name.rstrip("."), "type": rows.kind, "ttl": ttl, **_content(rows.kind, value), **own}


def _content(kind: str, value: str) -> ApiRecord:
    if kind == "HTTPS":
        priority, target, parameters = [*value.split(maxsplit=2), ""][:3]
        return {"data": {"priority": int(priority), "target": target, "value": parameters}}
    return {"content": value.rstrip(".") if kind == "CNAME" else value}


def _salted_hash(salt: str, kind: str, value: str) -> str:
    """A salted hash of a value, because public DNS must not reveal the origin of a proxied name."""
    return sha256(f"{salt} {kind} {value}".encode()).hexdigest()[:32]


def _note_of(record: ApiRecord, words: tuple[str, ...], *, mixed: bool) -> ApiRecord | None:
    """The TXT record that remembers a record; None if there is nothing to remember. `mixed`: only some records are proxied."""
    private = {key: record[key] for key in ("comment", "tags") if record.get(key)}
    switches = [key for key, on in (record.get("settings") or {}).items() if on is True]
    switches += ["proxied" if record.get("proxied") else "unproxied"] if mixed else []
    switches += [PRIVATE_ROUTING] if record.get("private_routing") else []
    switches += [f"capitals={_capital_bits(record):x}"] if record["type"] == "CNAME" else []
    if not private and not switches:
        return None
    name, kind = note_key(record["name"])
    return {
        "name": name,
        "type": kind,
        "ttl": AUTO_TTL,
        "content": txt_value([" ".join((*words, *switches))]),
        **private,
    }


def _attributes_in(note: ApiRecord) -> ApiRecord:
    switches = {word for word in _words(note)[1:] if "=" not in word}
    proxy = switches & {"proxied", "unproxied"}
    found = {key: note[key] for key in ("comment", "tags") if note.get(key)}
    found |= {"settings": dict.fromkeys(sorted(switches - proxy), True)} if switches - proxy else {}
    found |= {"private_routing": True} if PRIVATE_ROUTING in _words(note) else {}
    return found | ({"proxied": "proxied" in proxy} if proxy else {})
