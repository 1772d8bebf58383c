"""The format, the scores and the exit codes of `make outages`."""

from pathlib import Path

import pytest

from failover.lab.virtual import run_virtual
from tests.outages.__main__ import main
from tests.outages.playing import Options, play
from tests.outages.scoring import Score, score_of
from tests.outages.shape import FOLDER, read_shape
from tests.support.page_rules import PagerEvent, broken_page_rules


def test_every_shipped_shape_can_be_read() -> None:
    assert sum(bool(read_shape(path).faults) for path in FOLDER.glob("*.yaml")) >= 16


@pytest.mark.parametrize(
    ("name", "nothing", "ideal"), [("04", 1200, 608), ("10", 240, 11), ("15", 430, 238), ("16", 660, 101)]
)
def test_the_yardsticks_follow_from_the_shape(name: str, nothing: int, ideal: int) -> None:
    score = score_of(read_shape(*FOLDER.glob(f"{name}*")), 0.0)
    assert (round(score.nothing), round(score.ideal)) == (nothing, ideal)


@pytest.mark.parametrize(
    ("lost", "ideal", "verdict"), [(20, 0, "ok"), (21, 0, "SHORT"), (110, 90, "ok"), (111, 90, "WORSE")]
)
def test_a_verdict(lost: int, ideal: int, verdict: str) -> None:
    assert Score(lost=lost, nothing=100, ideal=ideal).verdict == verdict


@pytest.mark.parametrize(
    ("fired", "resolved", "broken"),
    [([60], 200, ""), ([50, 70], 200, "more pages"), ([60], 90, "resolved"), ([70], 200, "no page")],
)
def test_the_rules_about_pages(fired: list[int], resolved: int, broken: str) -> None:
    events = [*(PagerEvent(at, "firing", "key") for at in fired), PagerEvent(resolved, "resolved", "key")]
    found = broken_page_rules(events, causes=1, hurt=range(100), failing=[(0, 100)])
    assert [broken in one for one in found] == [True] * bool(broken)


def test_a_clean_loss_meets_the_aim(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["01", "--seed", "2", "--tell"]) == 0
    assert "DNS: south, west" in capsys.readouterr().out


@pytest.mark.parametrize(("name", "regions"), [("14", [2, 3]), ("17", [2, 3]), ("19", [2]), ("21", [])])
def test_clients_move_only_while_that_helps(name: str, regions: list[int]) -> None:
    shape = read_shape(*FOLDER.glob(f"{name}*"), played=3)
    result = run_virtual(play(shape, Options()))
    assert [len(answer) for _, answer in result.answers] == regions
    assert score_of(shape, result.lost).verdict == "ok"


def test_a_zone_that_only_the_leader_cannot_read_pages_nobody() -> None:
    result = run_virtual(play(read_shape(*FOLDER.glob("03*"), played=2), Options()))
    assert result.moved_at is not None
    assert result.pager == []


def test_an_outage_without_controllers_misses_the_aim(tmp_path: Path) -> None:
    (path := tmp_path / "own.yaml").write_text("faults: [{kind: slow, in: [west]}, {kind: controller-dead}]")
    assert main([str(path), "--played", "1", "--minutes", "10"]) == 1


@pytest.mark.parametrize(
    ("text", "named"),
    [
        ("", "faults"),
        ("faults: [", "line 1"),
        ("faults: [{kind: rain}]", "faults.0.kind"),
        ("faults: [{kind: dead, in: [east]}]", "faults.0.in"),
        ("faults: [{kind: pods, share: 30}]", "faults.0.share"),
        ("faults: [{kind: pods, every: 30}]", "lasts"),
        ("{faults: [], minutes: 0}", "minutes"),
    ],
)
def test_a_bad_file_is_named_with_its_field(
    text: str, named: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (path := tmp_path / "bad.yaml").write_text(text)
    assert main([str(path)]) == 2
    error = capsys.readouterr().err
    assert error.startswith(str(path))
    assert named in error
