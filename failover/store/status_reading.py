"""Reads the status and the journal from a store, for commands and for the live page.

Imports nothing heavy, because `failover status` must finish in 0.3 s.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, cast

from failover.model.text import short_duration
from failover.status.conditions import conditions_of
from failover.status.document import Status
from failover.status.times import seconds_of
from failover.store.errors import NoStore

if TYPE_CHECKING:
    from failover.model.journal import JournalEntry
    from failover.model.ports import StoreReader

STALE_S = 10.0
SCHEMA = 1


@contextmanager
def explain_status_errors() -> Iterator[None]:
    """Turns the errors of an incomplete status, which another version may have written, into a sentence. Raises NoStore."""
    try:
        yield
    except (KeyError, TypeError, AttributeError, IndexError, ValueError) as error:
        sentence = f"the status was written by another version of failover, or is damaged ({error!r})"
        raise NoStore(
            f"{sentence}: use the version of failover that wrote the status, or start a "
            "controller of the same version as this command"
        ) from None


def status_in(reader: StoreReader, now: float) -> Status:
    """The status with its age, its conditions and the state of the controller. Raises NoStore where there is none to read."""
    try:
        document, leader = reader.document("status"), reader.leader()
    except ValueError as error:
        sentence = f"the stored status is damaged ({error}); a running controller will replace it"
        raise NoStore(
            f"{sentence}; meanwhile use `failover history` or `failover report last`, which read the journal instead"
        ) from None
    if document is None:
        raise NoStore(
            "no controller has written a status yet; the controller may still be starting, or may be a standby controller"
        )
    with explain_status_errors():
        if document["schema"] != SCHEMA:
            raise ValueError(f"found schema {document['schema']}, expected schema {SCHEMA}")
        age_s = max(0.0, now - seconds_of(document["at"]))
        document["age_s"] = round(age_s, 1)
        document["controller"] = _controller_state(document["leader"], leader, age_s, now)
        document["leader"] = {**document["leader"], **(leader or {})}
        found = cast(Status, document)
        found["conditions"] = [one.row() for one in conditions_of(found, now)]
    return found


def _controller_state(writer: dict[str, Any], leader: dict[str, Any] | None, age_s: float, now: float) -> str:
    """`acting` where the status is current; else what is wrong with the controller."""
    if leader is not None and leader.get("copy", {}).get("trouble"):
        return "no word from any leader without etcd"
    if leader is None or leader["released"]:
        return "none runs; commands work without one"
    if leader["gone"]:
        return "dead; commands work without it"
    if leader["expires_wall"] < now:
        return "silent: its lease has expired, so it must not act"
    if leader["holder"] != writer.get("holder") and age_s >= STALE_S:
        return f"acting, but has written no status yet; this one is {short_duration(age_s)} old"
    return "acting" if age_s < STALE_S else f"acting, but its last status is {short_duration(age_s)} old"


def entries_in(reader: StoreReader, *, run: str | None = None, after: int = 0) -> list[JournalEntry]:
    """The entries of one run, or all, decoded. Raises NoStore for an entry that cannot be read."""
    entries: list[JournalEntry] = []
    while page := page_in(reader, after=entries[-1].sequence if entries else after, run=run):
        entries += page
    return entries


def page_in(
    reader: StoreReader, *, after: int, run: str | None = None, limit: int = 10_000
) -> list[JournalEntry]:
    """At most `limit` entries, decoded. Raises NoStore for an entry that cannot be read."""
    from failover.model.codec import from_plain
    from failover.model.journal import JournalEntry

    entries: list[JournalEntry] = []
    try:
        for row in reader.entries(after=after, run=run, limit=limit):
            entries.append(
                from_plain(JournalEntry, {key: item for key, item in row.items() if key != "text"})
            )
            after = row["sequence"]
    except ValueError as error:
        place = f"the journal entry after entry {after} cannot be read"
        advice = (
            "If a newer release wrote it, use that release. Otherwise run `failover "
            "audit verify` to check the journal's hash chain"
        )
        raise NoStore(f"{place}: {error}. {advice}") from None
    return entries
