"""Measures the store and its commands with the journal of a team that deploys 30 times a day."""

import asyncio
import re
import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing
from dataclasses import replace
from hashlib import shake_128
from multiprocessing import get_context
from pathlib import Path
from typing import Any

from failover.controller.clock import SystemClock
from failover.execution.runs.hash_chain import StoredJournalLine, genesis, hash_of, line_of
from failover.lab.virtual import run_virtual
from failover.store.opening import connect, insert_lines, transaction
from failover.store.sqlite import SQLiteStore
from tests.benchmarks.etcd import start_on
from tests.benchmarks.figures import Figure
from tests.benchmarks.peak_memory import cost_of
from tests.support.manifests import a_site

ENTRIES_A_DAY = 30 * 144
DIGEST = re.compile(r"\b[0-9a-f]{10,64}\b")
MIB = 1 << 20


def measure_month() -> list[Figure]:
    return _measure("journal-month", 30)


def measure_year() -> list[Figure]:
    return _measure("journal-year", 365)


def _measure(name: str, days: int) -> list[Figure]:
    with tempfile.TemporaryDirectory(prefix="bench-") as folder:
        text_bytes, segment_bytes = _apart(_write, Path(folder), days * ENTRIES_A_DAY)
        history, audit = (_command(folder, *words) for words in (["history"], ["audit", "verify"]))
        _apart(start_on, Path(folder))  # the first start writes the checkpoint
        found = (
            ("entries as text", "MiB", float("inf"), text_bytes / MIB),
            ("segments", "MiB", 0.7 * 2048 * days / (5 * 365), segment_bytes / MIB),
            ("history", "s", 1, history[0]),
            ("history, resident", "MiB", 150, history[1]),
            ("audit verify", "s", float("inf"), audit[0]),
            ("audit verify, resident", "MiB", 150, audit[1]),
            ("start to acting", "s", 5, _apart(start_on, Path(folder))[0]),
        )
    return [
        Figure(benchmark=name, what=what, unit=unit, limit=limit, values=(value,))
        for what, unit, limit, value in found
    ]


def _apart(work: Callable[..., Any], *arguments: object) -> Any:
    with ProcessPoolExecutor(1, mp_context=get_context("spawn")) as pool:
        return pool.submit(work, *arguments).result()


def _command(state: str, *words: str) -> tuple[float, float]:
    """(seconds, MiB)"""
    return cost_of(sys.executable, "-m", "failover", *words, "--state", state)


async def _one_deploy() -> list[StoredJournalLine]:
    site = await a_site()
    await site.deploy()
    await site.fleet.stop()
    return [line_of(one) for one in site.fleet.disk.journal if one.run]


def _write(state: Path, entries: int) -> tuple[int, int]:
    """Repeats one deploy, each time with another name and other digests. Returns the bytes of all texts, and of the segments."""
    deploy = run_virtual(_one_deploy())

    async def write() -> tuple[int, int]:
        store, size, sequence = await SQLiteStore.open(state, SystemClock()), 0, 0
        digest = genesis(store.install_id)
        with closing(connect(state / "failover.db", 3000)) as database:
            database.execute("PRAGMA synchronous = OFF")
            while sequence < entries:
                run, lines = f"deploy-{sequence}", []
                for one in deploy:
                    text = _with_other_digests(one.text.replace(one.run, run), run)
                    line = replace(
                        one, sequence=(sequence := sequence + 1), run=run, text=text, previous_hash=digest
                    )
                    lines.append(replace(line, hash=(digest := hash_of(line))))
                    size += len(text)
                with transaction(database):
                    insert_lines(database, lines)
                await store.seal()
            await store.close()
            return size, database.execute("SELECT sum(length(data)) FROM segments").fetchone()[0]

    return asyncio.run(write())


def _with_other_digests(text: str, salt: str) -> str:
    return DIGEST.sub(
        lambda found: shake_128((salt + found[0]).encode()).hexdigest(32)[: len(found[0])], text
    )
