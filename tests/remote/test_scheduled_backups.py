"""A scheduled backup at a running controller: what its token opens, and what `status` says of it."""

import os
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from failover.model import api
from failover.status.of_backups import backup_conditions
from failover.store.backups import backups_in, verified_head
from failover.store.segments import parse_segment
from tests.remote.laptops import ask
from tests.support.shop import Shop, Status

TOKEN = "only-for-backups"


@pytest.fixture(scope="module")
def settings(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("settings")
    (folder / "token").write_text(f"{TOKEN}\r\n", encoding="utf-8-sig")
    (folder / "schedule").write_text("0 3 * * ?")
    return folder


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory, settings: Path) -> Iterator[Shop]:
    found = Shop(tmp_path_factory.mktemp("backups"), remote=True)
    try:
        found.lab.start_controller(
            policy=["--policies", str(found.lab.policies), "--backup-settings", str(settings)]
        )
        found.until(lambda status: status.get("backups"))
        yield found
    finally:
        found.lab.stop()


def job(shop: Shop, folder: Path, **variables: str) -> int:
    variables |= {
        "FAILOVER_CONTROLLERS": f"https://127.0.0.1:{shop.lab.lab.listen_port}",
        "FAILOVER_CA_FILE": str(shop.lab.certificates.authority),
        "FAILOVER_TOKEN": TOKEN,
    }
    words = [sys.executable, "-m", "failover", "store", "backup", str(folder), "--keep=2"]
    return subprocess.run(words, env=os.environ | variables, check=False, timeout=120).returncode


def codes(status: Status) -> list[str]:
    return [one.code for one in backup_conditions(status)]


def test_the_token_opens_only_what_a_backup_needs(shop: Shop) -> None:
    with ThreadPoolExecutor(8) as pool:
        answers = dict(
            zip(api.ROUTES, pool.map(lambda one: ask(shop, TOKEN, one)[0], api.ROUTES.values()), strict=True)
        )
    assert {name: status for name, status in answers.items() if status != 403} == dict.fromkeys(
        ("hello", "backup", "segment", "backup-result"), 200
    )
    assert {ask(shop, given, api.BACKUP)[0] for given in ("", TOKEN[:-1])} <= {401, 429}


def test_a_failure_is_shown_until_the_next_success(shop: Shop, tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    assert job(shop, tmp_path / "file") == 1
    shop.until(lambda status: codes(status) == ["backup-failed"])
    assert "cannot be written" in " ".join(shop.failover("status", "-o", "wide").stdout.split())
    assert job(shop, tmp_path, FAILOVER_TLS_SERVER_NAME="another.test") == 1
    assert job(shop, tmp_path) == 0
    assert [verified_head(one) > 0 for one in backups_in(tmp_path)] == [True]
    status = shop.until(lambda status: not codes(status))
    due = datetime.fromisoformat(status["backups"][0]["due_at"])
    later = [codes(status | {"at": (due + timedelta(minutes=late)).isoformat()}) for late in (9, 11)]
    assert (due.hour, later) == (3, [[], ["backup-overdue"]])


def reports_success(shop: Shop) -> bool:
    status, answer = ask(shop, TOKEN, api.BACKUP_RESULT)
    assert status == 200
    return bool(answer["recorded"])


def fetch_journal(shop: Shop, after: int, head: int) -> None:
    while after < head:
        answer = ask(shop, TOKEN, replace(api.SEGMENT, name=f"segment?after={after}"))[1]
        after = parse_segment(answer["segment"]).last


def test_only_a_whole_download_counts_as_a_backup_and_only_once(shop: Shop) -> None:
    ask(shop, TOKEN, api.BACKUP_RESULT, {"error": "failed"})
    assert not reports_success(shop)
    head = ask(shop, TOKEN, api.BACKUP)[1]["head"]
    assert head > 0
    assert not reports_success(shop), "it lacks the journal"
    fetch_journal(shop, 1, head)
    assert not reports_success(shop), "it lacks the first entry"
    shop.until(lambda status: codes(status) == ["backup-failed"])
    fetch_journal(shop, 0, head)
    assert [reports_success(shop), reports_success(shop)] == [True, False]
    shop.until(lambda status: not codes(status))


def test_a_download_outlasts_restarts_of_its_controller(shop: Shop, settings: Path) -> None:
    def restart() -> None:
        shop.lab.kill("controller")
        shop.lab.start_controller(
            policy=["--policies", str(shop.lab.policies), "--backup-settings", str(settings)]
        )
        shop.until(lambda _: answers())

    def answers() -> bool:
        with suppress(OSError):
            return ask(shop, TOKEN, api.HELLO)[0] == 200
        return False

    head = ask(shop, TOKEN, api.BACKUP)[1]["head"]
    restart()
    fetch_journal(shop, 0, head)
    restart()
    assert reports_success(shop)


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        ("/backups cannot be written: database or disk is full. Call 555-0100", "its volume is full"),
        ("All is lost. Call 555-0100", "its job's log says why"),
    ],
)
def test_the_words_of_the_token_reach_nobody(shop: Shop, error: str, reason: str) -> None:
    ask(shop, TOKEN, api.BACKUP_RESULT, {"error": error})
    status = shop.until(lambda status: status["backups"][0]["error"] == reason)
    assert "555-0100" not in str(status)


def test_a_restore_is_named_while_its_note_exists(shop: Shop, settings: Path) -> None:
    (settings / "restore").write_text("admin@desk began to restore backup")
    shop.until(lambda status: "restore-unfinished" in codes(status))
    (settings / "restore").unlink()
    shop.until(lambda status: "restore-unfinished" not in codes(status))


def test_the_token_changes_without_a_restart(shop: Shop, settings: Path) -> None:
    for old, new in ((TOKEN, "another"), ("another", TOKEN)):
        (settings / "token").write_text(new)
        shop.until(lambda _, new=new: ask(shop, new, api.HELLO)[0] == 200)
        assert ask(shop, old, api.HELLO)[0] in (401, 429)
