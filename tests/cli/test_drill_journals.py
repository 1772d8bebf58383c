"""Commands that read a journal in which a drill's entries stand among those of real runs."""

import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from failover.cli import exit_codes, render, run_drill
from failover.cli.actions import follow_run, history
from failover.cli.exit_codes import Stop
from failover.model.codec import to_plain
from failover.store.reader import open_reader
from tests.cli.running import ROOT
from tests.support.drill_journals import a_year, incident

Row = dict[str, Any]


@dataclass
class Journal:
    """A place and its reader in one. No controller leads."""

    rows: list[Row]
    interrupted: bool = False
    remote: None = None

    @contextmanager
    def reader(self, *, patient: bool = False) -> Iterator[Journal]:
        yield self

    def entries(self, *, after: int = 0, run: str | None = None, limit: int = 10_000) -> list[Row]:
        return [one for one in self.rows if one["sequence"] > after and run in (None, one["run"])][:limit]

    def head(self) -> tuple[int, str]:
        return len(self.rows), ""

    def leader(self) -> None:
        if self.interrupted:
            raise KeyboardInterrupt


@pytest.fixture
def journal(tmp_path: Path) -> Journal:
    """The first run of a recorded store stands for the drain of `monthly-12`, and for an incident."""
    shutil.copy(ROOT / "tests/promises/first/state/failover.db", tmp_path)
    with open_reader(tmp_path) as reader:
        run = reader.entries(run=next(one["run"] for one in reader.entries() if one["run"]))
    run[0]["entry"]["actor"] = "drill/monthly-12"
    began, measured, ended = a_year()[-3:]
    later = (replace(ended, entry=incident(run[0]["run"])), measured, ended)
    rows = [to_plain(began), *run, *map(to_plain, later)]
    return Journal([one | {"sequence": number} for number, one in enumerate(rows, start=1)])


def test_a_drill_is_followed_with_its_runs(journal: Journal, capsys: pytest.CaptureFixture[str]) -> None:
    run_drill._follow(journal, "monthly-12", 0)
    lines = capsys.readouterr().err.splitlines()
    assert "requested by ada@desk" in lines[0]
    assert "opened by drill/monthly-12" in lines[1]
    assert "monthly-12 measured: shop" in lines[-1]


@pytest.mark.parametrize(
    ("interrupted", "code", "words"),
    [(True, exit_codes.INTERRUPTED, "`failover drill stop`"), (False, exit_codes.PARTIAL, "no leader")],
)
def test_a_drill_goes_on_unseen(
    journal: Journal, interrupted: bool, code: int, words: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(follow_run, "LEADER_WAIT_S", 0.0)
    with pytest.raises(Stop, match=words) as raised:
        run_drill._follow(Journal(journal.rows[:-1], interrupted), "monthly-12", 0)
    assert raised.value.code == code


def test_the_report_of_a_run_has_its_measurement(
    journal: Journal, capsys: pytest.CaptureFixture[str]
) -> None:
    history.show_report(journal, "last", render.Format.JSON)
    assert [one["kept"] for one in json.loads(capsys.readouterr().out)["promises"]] == [False, None]
    history.show_report(journal, "last", render.Format.TABLE)
    history.write_report_page(journal, "last")
    assert capsys.readouterr().out.count("3 min 21.5 s") == 2
    history.show_history(journal, 20, render.Format.JSON)
    assert len(json.loads(capsys.readouterr().out)) == 1
