"""The hash chain of the journal: it shows whether an entry was changed, removed or inserted after it was written.

hash = SHA-256(previous hash || canonical JSON of [sequence, epoch, at, run, text of the entry]). The text is hashed as it was
written, so that a later version with more fields still verifies older entries.
"""

import hashlib
import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import UTC

from failover.model.codec import canonical_json
from failover.model.journal import JournalEntry, PersonSaid
from failover.model.values import replace, value_type

HASH_CHUNK_CHARS = 65_536
"""Characters of an entry's text that are hashed at once."""
RETENTION_VERB = "retention"


@value_type
class StoredJournalLine:
    """One journal entry as it is stored. `at`: RFC 3339 in UTC; `text`: canonical JSON of the entry."""

    sequence: int
    epoch: int
    at: str
    run: str
    text: str
    previous_hash: str
    hash: str


@value_type
class ChainFault:
    """The first entry that breaks the chain, and how."""

    sequence: int
    sentence: str


def genesis(install_id: str) -> str:
    """The `previous_hash` of the first entry. It binds the chain to this installation."""
    return hashlib.sha256(f"failover journal of {install_id}".encode()).hexdigest()


def hash_of(line: StoredJournalLine) -> str:
    """The expected hash of a line. Hashes in chunks, to avoid holding a plan of 100,000 steps in memory four times."""
    head = _json([line.sequence, line.epoch, line.at, line.run])
    found = hashlib.sha256(line.previous_hash.encode() + head[:-1].encode() + b',"')
    for start in range(0, len(line.text), HASH_CHUNK_CHARS):
        found.update(_json(line.text[start : start + HASH_CHUNK_CHARS])[1:-1].encode())
    found.update(b'"]')
    return found.hexdigest()


_ENCODER = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False)


def _json(value: object) -> str:
    return _ENCODER.encode(value)


def line_of(entry: JournalEntry) -> StoredJournalLine:
    """An entry as text, with the hashes that it already has."""
    return StoredJournalLine(
        sequence=entry.sequence,
        epoch=int(entry.epoch),
        at=entry.at.astimezone(UTC).isoformat(),
        run=entry.run,
        text=canonical_json(entry.entry),
        previous_hash=entry.previous_hash,
        hash=entry.hash,
    )


def link_entry(entry: JournalEntry, previous_hash: str) -> tuple[JournalEntry, StoredJournalLine]:
    """The entry with its hashes, linked to the previous entry; as a value and as text."""
    unsigned = replace(line_of(entry), previous_hash=previous_hash, hash="")
    line = replace(unsigned, hash=hash_of(unsigned))
    return replace(entry, previous_hash=previous_hash, hash=line.hash), line


def sealed(entry: JournalEntry, previous_hash: str) -> JournalEntry:
    """The entry with its hashes, linked to the previous entry."""
    return link_entry(entry, previous_hash)[0]


def verify(
    lines: Iterable[StoredJournalLine], *, first_previous: str, first_sequence: int = 1
) -> ChainFault | None:
    """The first fault of a stretch of lines, or None. `first_previous`: genesis, or the hash before the first line.

    A chain cannot show that its end was cut off, nor that all of it was written anew: `verify_anchors` does.
    """
    previous, expected = first_previous, first_sequence
    for line in lines:
        if line.sequence != expected:
            return ChainFault(
                sequence=expected,
                sentence=f"entry {expected} is missing from the journal: entry {line.sequence} is in its place",
            )
        if line.previous_hash != previous:
            return ChainFault(
                sequence=line.sequence,
                sentence=f"entry {line.sequence} does not follow the entry before it: the hash chain is broken",
            )
        if line.hash != hash_of(line):
            return ChainFault(
                sequence=line.sequence, sentence=f"entry {line.sequence} was changed after it was written"
            )
        previous, expected = line.hash, expected + 1
    return None


def verify_anchors(
    lines: Iterable[StoredJournalLine], anchors: Iterable[tuple[int, str]]
) -> ChainFault | None:
    """Returns the first fault among the `anchors`, or None. An anchor is an entry's sequence number and hash, recorded outside the
    journal, so it reveals a truncated or rewritten journal.
    """
    wanted = dict(anchors)
    found = {line.sequence: line.hash for line in lines if line.sequence in wanted}
    return next(_anchor_faults(wanted, found), None)


def _anchor_faults(wanted: dict[int, str], found: dict[int, str]) -> Iterator[ChainFault]:
    for sequence in sorted(wanted):
        if sequence not in found:
            sentence = (
                f"entry {sequence} is missing, although its hash was recorded outside the "
                "journal: the journal was cut off or restored"
            )
            yield ChainFault(sequence=sequence, sentence=sentence)
        elif found[sequence] != wanted[sequence]:
            sentence = (
                f"entry {sequence} does not match the hash {wanted[sequence][:12]} that was "
                "recorded outside the journal: the journal was rewritten"
            )
            yield ChainFault(sequence=sequence, sentence=sentence)


class ChainCheck:
    """Verifies a whole journal, page by page. `head` and `hash` identify the last verified entry, and `deleted` counts the entries
    missing at the start.
    """

    def __init__(self, install_id: str) -> None:
        self.head, self.hash, self.deleted = 0, genesis(install_id), 0

    def fault_in(self, page_after: Callable[[int], Sequence[StoredJournalLine]]) -> str:
        """Describes the first break in the chain, or returns "". `page_after` gives the lines after a sequence number.

        The oldest entries may be missing only if a later entry says that a retention cleanup deleted them.
        """
        excused = 0
        while lines := page_after(self.head):
            if not self.head and lines[0].sequence > 1:
                self.head = self.deleted = lines[0].sequence - 1
                self.hash = lines[0].previous_hash
            if fault := verify(lines, first_previous=self.hash, first_sequence=self.head + 1):
                return fault.sentence
            self.head, self.hash = lines[-1].sequence, lines[-1].hash
            excused = max([excused, *map(_deleted_by_retention, lines if self.deleted else ())])
        return (
            f"entries {excused + 1} to {self.deleted} are missing, and the journal has "
            "no record that a retention cleanup deleted them"
            if self.deleted > excused
            else ""
        )


def _deleted_by_retention(line: StoredJournalLine) -> int:
    said = json.loads(line.text) if not line.run and RETENTION_VERB in line.text else {}
    return (
        int(said["target"])
        if (said.get("kind"), said.get("verb")) == (PersonSaid.kind, RETENTION_VERB)
        else 0
    )
