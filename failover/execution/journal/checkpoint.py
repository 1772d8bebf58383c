"""Converts the state derived from the journal to and from a text checkpoint, which avoids replaying every entry.

Once retention has deleted entries, the checkpoint is their only record, and no controller starts without it.
"""

import hashlib
import json
from collections.abc import Iterator
from datetime import datetime
from typing import Any

from failover.execution.drills.fold import DrillHistory
from failover.execution.journal.journal_state import JournalState
from failover.execution.journal.receipts import Receipts
from failover.execution.journal.run_history import Folded
from failover.execution.runs.baseline_copies import RecoveredBaseline
from failover.execution.runs.object_ledger import ObjectLedger
from failover.model.baseline_records import BaselineRecord
from failover.model.changes import Intent
from failover.model.codec import canonical_json, from_plain, later
from failover.model.ids import ClusterName, RunId
from failover.model.journal import JournalEntry, RequestAnswered, Run
from failover.model.objects import OwnedObject
from failover.model.policy import WorkloadRef
from failover.model.records import OwnedName
from failover.model.replication import WriterRecord
from failover.model.suspensions import Suspension
from failover.model.values import value_type

CHECKPOINT_KEY = "checkpoint"
FORMAT = "checkpoint 1"
"""A released format, which every later release must read. A new field needs a default; any other change needs a migration."""


@value_type
class SavedJournal:
    """A frozen copy of `JournalState`, which explains the fields. `resting` holds the baseline replica counts.

    Runs and ledgers (the objects deployed to each cluster) are stored apart, so that no single piece takes long to convert.
    """

    head: int
    hash: str
    origin: str
    epoch: int
    marks: tuple[tuple[int, str], ...]
    clock: tuple[str, datetime | None]
    resting: tuple[BaselineRecord, ...]
    folded_runs: frozenset[RunId]
    recovered: tuple[RecoveredBaseline, ...]
    owned: frozenset[OwnedName]
    receipts: tuple[tuple[RequestAnswered, datetime], ...]
    jobs: tuple[tuple[str, JournalEntry], ...]
    writers: tuple[WriterRecord, ...]
    drills: DrillHistory
    unanswered: tuple[Intent, ...]
    suspensions: tuple[Suspension, ...] = later(())


ClusterLedger = tuple[ClusterName, tuple[OwnedObject, ...]]
Frozen = tuple[SavedJournal, list[Run], list[ClusterLedger]]


def frozen(state: JournalState) -> Frozen:
    """Takes a quick snapshot, so that the state may change while `text_of` serializes the snapshot."""
    rest = SavedJournal(
        head=state.head,
        hash=state.hash,
        origin=state.origin,
        epoch=state.epoch,
        marks=tuple(state.marks.items()),
        clock=state.clock,
        resting=tuple(one for some in state.folded.records.values() for one in some.values()),
        folded_runs=state.folded.runs,
        recovered=state.folded.recovered,
        owned=state.owned,
        receipts=tuple(state.receipts.known.values()),
        jobs=tuple(state.jobs.items()),
        writers=tuple(state.writers.values()),
        drills=state.drills,
        suspensions=tuple(state.suspensions.values()),
        unanswered=tuple(state.ledger.unanswered.values()),
    )
    return rest, list(state.runs.values()), [(name, tuple(rows.values())) for name, rows in state.ledger]


def text_of(parts: Frozen) -> str:
    """Serializes a snapshot as a JSON list with one item per line. The first item has the format and a digest of the others."""
    rest, runs, ledgers = parts
    lines = [canonical_json(one) for one in (rest, *runs, *ledgers)]
    return "[\n" + ",\n".join((json.dumps([FORMAT, _digest(iter(lines)), len(runs)]), *lines)) + "\n]"


def _lines(text: str) -> Iterator[str]:
    start = text.index("\n") + 1
    while (end := text.find("\n", start)) >= 0:
        yield text[start:end].removesuffix(",")
        start = end + 1


def _digest(lines: Iterator[str]) -> str:
    found = hashlib.sha256()
    for line in lines:
        found.update(line.encode())
    return found.hexdigest()


def state_in_data(data: Any) -> JournalState | None:
    """Like `state_in`, from the JSON data that a reader of the store gives."""
    if not isinstance(data, list):
        return None
    return state_in("[\n" + ",\n".join(map(canonical_json, data)) + "\n]")


def state_in(text: str) -> JournalState | None:
    """Parses a checkpoint. Returns None if it is damaged or has another format."""
    try:
        lines = _lines(text)
        form, digest, count = json.loads(next(lines))
        if (form, digest) != (FORMAT, _digest(lines)):
            return None
        items = map(json.loads, _lines(text))
        next(items)
        rest: SavedJournal = from_plain(SavedJournal, next(items))
        runs: list[Run] = [from_plain(Run, next(items)) for _ in range(count)]
        ledgers: list[ClusterLedger] = [from_plain(ClusterLedger, item) for item in items]
    except ValueError, TypeError, StopIteration:
        return None
    records: dict[WorkloadRef, dict[ClusterName, BaselineRecord]] = {}
    for one in rest.resting:
        records.setdefault(one.resting.workload, {})[one.resting.cluster] = one
    owned = {name: {row.ref: row for row in rows} for name, rows in ledgers}
    return JournalState(
        head=rest.head,
        hash=rest.hash,
        origin=rest.origin,
        epoch=rest.epoch,
        marks=dict(rest.marks),
        clock=rest.clock,
        runs={run.id: run for run in runs},
        folded=Folded(records=records, runs=rest.folded_runs, recovered=rest.recovered),
        owned=rest.owned,
        ledger=ObjectLedger(
            owned=owned, changed=set(owned), unanswered={one.id: one for one in rest.unanswered}
        ),
        receipts=Receipts({(one.actor, one.request): (one, at) for one, at in rest.receipts}),
        jobs=dict(rest.jobs),
        writers={one.database: one for one in rest.writers},
        drills=rest.drills,
        suspensions={one.place: one for one in rest.suspensions},
    )
