"""`make federation`: the session of docs/guides/federation.md holds in the lab and on real control planes."""

from pathlib import Path

from tests.federation.session import begin, play
from tests.federation.worlds import bare_lab_world, bare_real_world, lab_world, real_world


def test_in_the_lab(kubectl: str, tmp_path: Path) -> None:
    del kubectl
    said: list[str] = []
    with lab_world(tmp_path / "lab") as world:
        broken = play(world, said.append)
    assert not broken, "\n".join([*broken, *said])


def test_a_fleet_begins_in_the_lab(kubectl: str, tmp_path: Path) -> None:
    del kubectl
    said: list[str] = []
    with bare_lab_world(tmp_path) as world:
        broken = begin(world, said.append)
    assert not broken, "\n".join([*broken, *said])


def test_a_fleet_begins_on_three_real_control_planes(
    kubernetes_tier: None, kubectl: str, tmp_path: Path
) -> None:
    del kubectl
    said: list[str] = []
    with bare_real_world(tmp_path) as world:
        broken = begin(world, said.append)
    assert not broken, "\n".join([*broken, *said])


def test_on_three_real_control_planes(
    bind_tier: None, kubernetes_tier: None, kubectl: str, tmp_path: Path
) -> None:
    del kubectl
    said: list[str] = []
    with real_world(tmp_path / "real") as world:
        broken = play(world, said.append)
    assert not broken, "\n".join([*broken, *said])
