"""Records what a quiet lab never stores: journals and documents of simulated troubles, played by the release's own code.

    cd CHECKOUT && PYTHONPATH=$PWD:HERE/tests python -m promises.record_troubles HERE/tests/promises/NAME [SEED …]

Writes `entries.jsonl` and `documents.jsonl`, the fewest that show every key and every word of the stored values, and
`troubled.db`, the whole journal of the one world in which most went wrong.
"""

import json
import re
import shutil
import sqlite3
import sys
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from . import doors, readings

SEEDS = range(1, 201)
DOCUMENTS = ("health", "people", "inventory")


def features(value: Any, place: str = "") -> Iterator[str]:
    """Keys with the types that they hold, and the words of which there are only so many, such as states and rule codes."""
    if isinstance(value, dict):
        kind = f"<{value['kind']}>" if isinstance(value.get("kind"), str) else ""
        for key, item in value.items():
            yield from features(item, f"{place}{kind}.{key}")
    elif isinstance(value, list):
        yield from (line for item in value for line in features(item, f"{place}[]"))
    else:
        yield f"{place} {type(value).__name__}"
        key = place.rpartition(".")[2]
        if key in WORDS and isinstance(value, str) and re.fullmatch("[A-Za-z_-]*", value):
            yield f"{key} = {value}"


WORDS = (
    *("kind", "state", "result", "run_kind", "phase", "verdict", "outcome", "code", "mode", "about", "field"),
    *("record_type", "rule", "verb", "freeze", "signal", "object_kind", "serving"),
)


def fewest(texts: Iterable[str]) -> list[str]:
    """The shortest texts that together show every feature of all."""
    seen: set[str] = set()
    chosen = []
    for text in sorted(set(texts), key=lambda text: (len(text), text)):
        found = set(features(json.loads(text)))
        if found - seen:
            seen |= found
            chosen.append(text)
    return chosen


def trouble(texts: Iterable[str]) -> int:
    """How much went wrong in a journal: runs that did not get through count most, then ways to end, then kinds of entries."""
    events = [json.loads(text) for text in texts]
    ends = {event["state"] for event in events if event["kind"] == "run-closed"}
    return 100 * len(ends & {"partial", "failed"}) + 10 * len(ends) + len({event["kind"] for event in events})


def main(release: Path, seeds: Iterable[int]) -> None:
    play = doors.inside("play", "lab.simulation.player", "lab.simulation.play")
    disk_type = doors.inside("StoreDisk", "lab.fakes.store", "lab.twins.store")
    text_of = doors.inside("canonical_json", "model.codec")
    written, disks = disk_type.written, {}
    documents: dict[str, set[str]] = {key: set() for key in DOCUMENTS}
    entries: set[str] = set()
    worst: tuple[int, Any] = (0, None)

    def remembered(disk: Any) -> None:
        disks[id(disk)] = disk
        written(disk)
        for key, (_, text) in disk.documents.items():
            if (kind := key.partition("/")[0]) in documents:
                documents[kind].add(text)

    disk_type.written = remembered
    for seed in seeds:
        disks.clear()
        play(seed)
        for disk in disks.values():
            texts = [text_of(entry.entry) for entry in disk.journal]
            entries = {*entries, *texts}
            if (found := trouble(texts)) > worst[0]:
                worst = found, disk.copy()
                print(f"seed {seed}: {len(texts)} entries", flush=True)
        if seed % 20 == 0:
            entries = set(fewest(entries))
    (release / "entries.jsonl").write_text("\n".join(fewest(entries)) + "\n")
    lines = [f'{{"{key}": {text}}}' for key, texts in documents.items() for text in fewest(texts)]
    (release / "documents.jsonl").write_text("\n".join(lines) + "\n")
    write(worst[1], release / "troubled.db")
    with tempfile.TemporaryDirectory() as copy:
        shutil.copy(release / "troubled.db", Path(copy) / "failover.db")
        told = json.dumps(readings.runs(Path(copy)), indent=1, ensure_ascii=False)
    (release / "troubled.json").write_text(told + "\n")


def write(disk: Any, path: Path) -> None:
    """A world's journal as the release's own SQLite file."""
    lines = [
        doors.inside("line_of", "execution.runs.hash_chain", "execution.chain")(entry)
        for entry in disk.journal
    ]
    with sqlite3.connect(path, isolation_level=None) as database:
        database.execute("PRAGMA journal_mode = WAL")
        doors.inside("migrate", "store.schema")(database)
        database.execute("INSERT INTO meta VALUES ('install_id', ?)", (disk.install_id,))
        database.executemany(
            "INSERT INTO journal VALUES (?, ?, ?, ?, ?, ?, ?)",
            [
                (one.sequence, one.epoch, one.at, one.run, one.text, one.previous_hash, one.hash)
                for one in lines
            ],
        )
        database.executemany(
            "INSERT INTO documents VALUES (?, ?, ?)",
            [(key, version, text) for key, (version, text) in disk.documents.items()],
        )
    database.close()


if __name__ == "__main__":
    recorded = Path(sys.argv[1]).resolve()
    if (recorded / "entries.jsonl").exists():
        raise SystemExit(f"{recorded} has its troubles: what a release stored is never recorded anew")
    main(recorded, [int(seed) for seed in sys.argv[2:]] or SEEDS)
