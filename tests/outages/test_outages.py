"""Plays of `make outages`, and its exit codes."""

import json
from pathlib import Path

import pytest

from failover.lab.virtual import run_virtual
from failover.model.policy import Application
from tests.outages.__main__ import main
from tests.outages.playing import Options, play
from tests.outages.scoring import score_of
from tests.outages.shape import FOLDER, parse_shape, read_shape
from tests.outages.world import OutageWorld


def test_a_clean_loss_meets_the_aim(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["01", "--seed", "2", "--tell"]) == 0
    assert "DNS: south, west" in capsys.readouterr().out


@pytest.mark.parametrize(("name", "regions"), [("14", [2, 3]), ("17", [2, 3]), ("19", [2]), ("21", [])])
def test_clients_move_only_while_that_helps(name: str, regions: list[int]) -> None:
    shape = read_shape(*FOLDER.glob(f"{name}*"), played=3)
    result = run_virtual(play(shape, Options()))
    assert [len(answer) for _, _, answer in result.answers] == regions
    assert score_of(shape, result).verdict == "ok"


def test_a_zone_that_only_the_leader_cannot_read_pages_nobody() -> None:
    result = run_virtual(play(read_shape(*FOLDER.glob("03*"), played=2), Options()))
    assert result.moved_at is not None
    assert result.pager == []


def test_an_outage_without_controllers_misses_the_aim(tmp_path: Path) -> None:
    (path := tmp_path / "own.yaml").write_text("faults: [{kind: slow, in: [west]}, {kind: controller-dead}]")
    assert main([str(path), "--played", "1", "--minutes", "10"]) == 1


def test_parts_of_a_sample_are_played_side_by_side_and_summed_up(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "rows.jsonl"
    options = ["--pace", "quick", "--minutes", "1", "--fleet", "{ttl: 7}", "--jobs", "2", "--json", str(path)]
    assert main(["--sample", "3", "1", "000-five", *options]) == 0
    rows = [json.loads(line) for line in path.read_text().splitlines()]
    assert [row["name"] for row in rows] == ["001-three-surge-all", "000-five-node-upgrade"]
    assert [row["fleet"]["ttl"] for row in rows] == [7, 7]
    assert "0 WORSE, 0 SHORT, 0 PAGES, 0 BEHIND, 0 FLAPS" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("more_faults", "verdicts"), [([], ["LINGERS"]), ([{"kind": "controller-dead"}], ["UNPAGED"])]
)
def test_an_overload_that_retries_keep_alive_is_judged(
    more_faults: list[object], verdicts: list[str]
) -> None:
    faults = [{"kind": "surge", "until": 60}, {"kind": "full"}, *more_faults]
    shape = parse_shape("own", {"fleet": {"retries": 2, "collapses": True}, "span": 7, "faults": faults})
    score = score_of(shape, run_virtual(play(shape, Options())))
    assert [verdict for verdict in score.verdicts if verdict in ("UNPAGED", "LINGERS")] == verdicts


def test_the_policy_states_what_the_shape_says() -> None:
    async def applications() -> tuple[Application, ...]:
        fleet = {"headroom": 2, "collapses": True, "applications": 2}
        shape = parse_shape("own", {"fleet": fleet, "states": "truth", "faults": []})
        return OutageWorld(shape, seed=1).policy.applications

    stated = [
        (application.load.utilisation, application.load.collapses)
        for application in run_virtual(applications())
    ]
    assert stated == [(0.5, True)] * 2
