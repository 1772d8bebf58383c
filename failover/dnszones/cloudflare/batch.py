"""Translates a change into one batch of Cloudflare's API, and keeps each record's proxy status, comment, tags and settings.

A record that stays is not touched, and one whose value is replaced is patched. A record that goes leaves its attributes in
the TXT record `_failover-kept.<name>`, which is deleted when the value returns.
"""

import json
from collections.abc import Iterator, Mapping
from typing import Any
from urllib.parse import quote, unquote

from failover.dnszones.http.delta import Delta
from failover.dnszones.http.provider_records import Key, ProviderRecords
from failover.dnszones.http.rereading import Rows, moves_of, txt_value
from failover.model.dns_names import canonical_value
from failover.model.records import WIRE_TYPES, RecordType

AUTOMATIC, AUTOMATIC_S = 1, 300
"""The TTL "Auto", which every proxied record has, and its length."""

TXT_MAX, STRING_MAX = 2_000, 255
ATTRIBUTES = ("proxied", "comment", "tags", "settings")

Record = Mapping[str, Any]
Batch = dict[str, list[Record]]
Operation = tuple[str, Record]


def kept_key(name: str) -> Key:
    """The TXT record that remembers the attributes of a name's removed records."""
    return f"_failover-kept.{name.replace('*', '_wildcard')}", "TXT"


def value_of(record: Record) -> str:
    """A record's content as in a zone file."""
    kind, content = record["type"], str(record["content"])
    if kind == "TXT":
        return content if content.startswith('"') else txt_value([content])
    if kind in WIRE_TYPES:
        return canonical_value(RecordType(kind), content)
    return content.rstrip(".") + "." if kind == "NS" else content


def seconds_of(record: Record) -> int:
    """A record's TTL."""
    return AUTOMATIC_S if record["ttl"] == AUTOMATIC else int(record["ttl"])


def batch_of(delta: Delta, listed: Mapping[Key, ProviderRecords]) -> Batch:
    """The lists `deletes`, `patches` and `posts`. Raises Conflict for records that were not read."""
    batch: Batch = {}
    for old, new in moves_of(delta):
        held = old.held if old else ()
        if new is None or new.kind == "TXT":
            # A fence gets a new id each time: the deletion of the old one is the batch's precondition.
            operations: list[Operation] = [("deletes", {"id": one["id"]}) for one in held]
            operations += [("posts", _body(new, value)) for value in new.values] if new else []
        else:
            kept = listed.get(kept_key(new.name))
            operations = list(_move(held, new, kept.raw[0].held if kept else ()))
        for action, body in operations:
            batch.setdefault(action, []).append(body)
    return batch


def _move(held: tuple[Record, ...], new: Rows, kept: tuple[Record, ...]) -> Iterator[Operation]:
    proxied = any(one.get("proxied") for one in held)
    leaving = sorted((one for one in held if value_of(one) not in new.values), key=value_of)
    notes = {(note["type"], note["value"]): (one["id"], note) for one in kept if (note := _note_in(one))}

    def ttl(record: Record) -> Record:
        return {} if record.get("proxied") or seconds_of(record) == new.ttl else {"ttl": new.ttl}

    for one in held:
        if one not in leaving and ttl(one):
            yield "patches", {"id": one["id"], **ttl(one)}
    for value in (one for one in new.values if one not in map(value_of, held)):
        if (new.kind, value) in notes:
            number, note = notes[new.kind, value]
            yield "deletes", {"id": number}
            # The owner may have switched the name's proxy meanwhile: then the records that are there decide.
            own = note.get("proxied", proxied)
            yield "posts", _body(new, value, {**note, "proxied": own})
        elif leaving:
            one = leaving.pop(0)
            yield "patches", {"id": one["id"], **_content(new.kind, value), **ttl(one)}
        else:
            automatic = new.ttl == AUTOMATIC_S and any(one["ttl"] == AUTOMATIC for one in held)
            yield (
                "posts",
                {**_body(new, value, {"proxied": proxied}), **({"ttl": AUTOMATIC} if automatic else {})},
            )
    mixed = len({bool(one.get("proxied")) for one in held}) > 1
    for one in leaving:
        yield "deletes", {"id": one["id"]}
        if (stale := notes.get((new.kind, value_of(one)))) is not None:
            yield "deletes", {"id": stale[0]}
        if text := _note_of(one, mixed=mixed):
            name, kind = kept_key(new.name)
            yield "posts", _body(Rows(name=name, kind=kind, ttl=AUTOMATIC_S, values=()), text)


def _body(rows: Rows, value: str, attributes: Record | None = None) -> Record:
    own = {key: one for key, one in (attributes or {}).items() if key in ATTRIBUTES}
    ttl = AUTOMATIC if own.get("proxied") else rows.ttl
    return {"name": rows.name.rstrip("."), "type": rows.kind, "ttl": ttl, **_content(rows.kind, value), **own}


def _content(kind: str, value: str) -> Record:
    if kind == "HTTPS":
        priority, target, parameters = [*value.split(maxsplit=2), ""][:3]
        return {"data": {"priority": int(priority), "target": target, "value": parameters}}
    return {"content": value.rstrip(".") if kind == "CNAME" else value}


def _note_of(record: Record, *, mixed: bool) -> str:
    """The TXT value that remembers a record; "" if there is nothing to remember, or more than a record holds."""
    note = {key: record[key] for key in ("comment", "tags") if record.get(key)}
    note |= {"settings": record["settings"]} if any((record.get("settings") or {}).values()) else {}
    note |= {"proxied": bool(record.get("proxied"))} if mixed else {}
    whole = json.dumps({"type": record["type"], "value": value_of(record), **note}, separators=(",", ":"))
    text = quote(whole, safe="{}[]:,")
    if not note or len(text) > TXT_MAX:
        return ""
    return txt_value([text[at : at + STRING_MAX] for at in range(0, len(text), STRING_MAX)])


def _note_in(record: Record) -> Record | None:
    try:
        note = json.loads(unquote(record["content"].replace('" "', "").strip('"')))
        return note if isinstance(note["type"], str) and isinstance(note["value"], str) else None
    except (ValueError, KeyError, TypeError):
        return None
