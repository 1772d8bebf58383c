"""The files of shapes, and the samples."""

from math import inf
from pathlib import Path

import pytest

from tests.outages.__main__ import main
from tests.outages.sample import draw_sample
from tests.outages.shape import FLEETS_FOLDER, FOLDER, Fleet, Statement, parse_shape, read_shape


@pytest.mark.parametrize(("folder", "own_fleet"), [(FOLDER, False), (FLEETS_FOLDER, True)])
def test_every_shipped_shape_can_be_read(folder: Path, own_fleet: bool) -> None:
    shapes = [read_shape(path) for path in folder.glob("*.yaml")]
    assert len(shapes) >= 10
    assert all(shape.faults and shape.own_fleet == own_fleet for shape in shapes)


@pytest.mark.parametrize(
    ("fields", "fleet", "minutes", "played_s"),
    [
        ({}, Fleet(start_known=False), 60, 720),
        (
            {"headroom": 1.1, "start": 45, "collapses": True},
            Fleet(headroom=1.1, start=45, collapses=True),
            60,
            720,
        ),
        ({"fleet": {}}, Fleet(), 12, 720),
        ({"fleet": {"regions": 2}, "span": 15}, Fleet(regions=2), 15, 900),
        ({"fleet": {}, "minutes": 20, "played": 15}, Fleet(), 20, 900),
    ],
)
def test_a_file_may_describe_its_fleet(
    fields: dict[str, object], fleet: Fleet, minutes: int, played_s: int
) -> None:
    shape = parse_shape("own", {"faults": [], **fields})
    assert (shape.fleet, shape.minutes, shape.played_s) == (fleet, minutes, played_s)


@pytest.mark.parametrize(
    ("states", "statement"),
    [
        (None, Statement(utilisation=0.3)),
        ("truth", Statement(utilisation=0.8, collapses=True)),
        ("double", Statement(utilisation=0.4)),
        ("nothing", Statement()),
    ],
)
def test_options_replace_the_statement_and_the_fleet(states: str | None, statement: Statement) -> None:
    data = {"faults": [], "collapses": True, "states": {"utilisation": 0.3}}
    assert parse_shape("own", data, states=states, fleet={"headroom": 1.25}).statement == statement


def test_a_repair_ends_the_faults_and_leaves_the_fleet_full() -> None:
    shape = read_shape(*FLEETS_FOLDER.glob("f08*"))
    repaired = shape.repaired()
    assert (shape.faults_end, repaired.faults_end, repaired.played_s) == (inf, 360, 720)
    assert [fault.kind for fault in repaired.faults if fault.holds(400)] == ["full"]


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
        ("{faults: [], fleet: {region: 2}}", "fleet.region"),
        ("{faults: [], fleet: {clients: [70, 30]}}", "clients"),
        ("{faults: [], fleet: {routing: standby}}", "regions: 2"),
        ("{faults: [], states: {utilisation: 80}}", "utilisation"),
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


@pytest.mark.parametrize("arguments", [["99"], ["--sample", "3", "3"], ["--sample", "3", "h0"]])
def test_a_selector_must_select_something(arguments: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert main(arguments) == 2
    assert "there is no shape" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("hot", "count", "last"),
    [(False, 120, "119-two-errors-60-4-min 11000"), (True, 40, "h39-three-dead 1960")],
)
def test_a_seed_names_its_sample_for_good(hot: bool, count: int, last: str) -> None:
    sample = draw_sample(count, 1, hot=hot)
    assert f"{list(sample)[-1]} {sum(shape.fleet.ttl for shape in sample.values())}" == last
    assert draw_sample(10, 1, hot=hot).items() <= sample.items()
    assert draw_sample(count, 2, hot=hot) != sample


def test_a_third_of_a_sample_states_its_load_up_to_a_quarter_wrong() -> None:
    stating = [shape for shape in draw_sample(120, 1).values() if shape.statement.utilisation]
    errors = [shape.statement.utilisation * shape.fleet.headroom - 1 for shape in stating]
    assert len(stating) == 40
    assert -0.25 <= min(errors) < -0.15
    assert 0.15 < max(errors) <= 0.25
    assert all(shape.statement.collapses == shape.fleet.collapses for shape in stating)
    assert {shape.states for shape in draw_sample(6, 1, states="nothing").values()} == {"nothing"}
