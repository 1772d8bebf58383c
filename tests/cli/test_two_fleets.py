"""A command that is run in one fleet's folder never reaches another fleet of the same machine."""

import json
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from failover.cli import advice
from failover.cli.directories import (
    local_place,
    place_of,
    place_of_controller,
    place_of_files,
    place_of_new_fleet,
)
from failover.cli.own_fleet import OtherFleet, claim_state, first_state, fleet_in
from failover.controller.clock import SystemClock
from failover.store.schema import FILE_NAME
from failover.store.sqlite import SQLiteStore

FLEET = "apiVersion: failover/v1alpha1\nkind: Fleet\nmetadata:\n  name: {}  # unique\nspec: {{}}\n"


class Machine:
    def __init__(self, home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.home, self.patch = home, monkeypatch
        for name in ("FAILOVER_STATE", "FAILOVER_POLICIES"):
            monkeypatch.delenv(name, raising=False)
        monkeypatch.setenv("XDG_STATE_HOME", str(home / "state"))
        monkeypatch.setenv("XDG_CONFIG_HOME", str(home / "config"))

    def enter(self, fleet: str, *, folder: str = "", kubeconfig: Path | None = None) -> None:
        (policies := self.home / (folder or fleet) / "policies").mkdir(parents=True, exist_ok=True)
        (policies / "fleet.yaml").write_text(FLEET.format(fleet))
        if kubeconfig is not None:
            (policies / "cluster-east.yaml").write_text(f"spec:\n  access:\n    kubeconfig: {kubeconfig}\n")
        self.patch.chdir(policies.parent)

    def init(self, fleet: str) -> Path:
        (self.home / fleet).mkdir()
        self.patch.chdir(self.home / fleet)
        place = place_of_new_fleet(local_place(None, None), fleet)
        claim_state(place.state, place.fleet)
        self.enter(fleet, kubeconfig=kubeconfig_in(place.state, f"    fleet: {fleet}\n"))
        return place.state

    def client_file(self, *contexts: dict[str, Any]) -> None:
        """The last context is the current one."""
        (file := self.home / "config/failover/config.yaml").parent.mkdir(parents=True)
        file.touch(mode=0o600)
        entries = [{"controllers": ["https://127.0.0.1:1"], "token": "x"} | context for context in contexts]
        file.write_text(json.dumps({"currentContext": contexts[-1]["name"], "contexts": entries}))


def kubeconfig_in(state: Path, text: str = "") -> Path:
    (file := state / "kubeconfigs/east.yaml").parent.mkdir(parents=True)
    file.write_text(text)
    return file


async def store_of(fleet: str, state: Path) -> None:
    await (await SQLiteStore.open(state, SystemClock())).close()
    with closing(sqlite3.connect(state / FILE_NAME)) as database, database:
        status = json.dumps({"fleet": fleet})
        database.execute("INSERT INTO documents (key, value, version) VALUES ('status', ?, 1)", (status,))


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    return Machine(tmp_path, monkeypatch)


@pytest.mark.parametrize(
    "content",
    [
        FLEET.format("shop").encode(),
        FLEET.format("'shop'").replace("\n", "\r\n").encode("utf-16"),
        FLEET.format("shop").replace("spec: {}", "spec: {broken").encode(),
        FLEET.format("shop").replace("  name", "  labels: {name: other}\n\xa0\xa0name").encode(),
        b'{"metadata": {"name": "shop"}, "kind": "Fleet", "apiVersion": "failover/v1alpha1"}',
        (
            "# kind: Fleet\n" + FLEET.format("a").replace("Fleet", "User") + "---\n" + FLEET.format("shop")
        ).encode(),
    ],
)
def test_the_folder_s_fleet_is_found_in_any_spelling(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "all.yml").write_bytes(content)
    assert fleet_in(tmp_path) == ("shop", tmp_path)


def test_each_fleet_has_its_own_state_directory(machine: Machine) -> None:
    states = {name: machine.init(name) for name in ("production", "staging")}
    assert states == {"production": first_state(), "staging": first_state() / "fleets/staging"}
    for name, state in states.items():
        machine.enter(name)
        assert {find(None, None).state for find in (place_of, local_place, place_of_controller)} == {state}
        machine.patch.chdir("policies")
        assert place_of(None).state == state


def test_a_fleet_without_init_gets_its_own_too(machine: Machine) -> None:
    for name, state in (("production", first_state()), ("staging", first_state() / "fleets/staging")):
        machine.enter(name)
        assert place_of_controller(None, None).state == state


@pytest.mark.parametrize("left", ["kubeconfig", "store", "installation"])
async def test_a_fleet_of_0_5_0_keeps_its_directory(machine: Machine, left: str) -> None:
    machine.enter("production", kubeconfig=kubeconfig_in(first_state()) if left == "kubeconfig" else None)
    if left == "store":
        await store_of("production", first_state())
    if left == "installation":
        (first_state() / "installations/production").mkdir(parents=True)
    assert machine.init("staging") == first_state() / "fleets/staging"
    machine.enter("production")
    assert place_of(None).state == local_place(None, None).state == first_state()


async def test_another_fleet_s_state_directory_is_refused(machine: Machine) -> None:
    await store_of("staging", state := machine.home / "elsewhere")
    machine.enter("production")
    for find in (place_of, local_place, place_of_controller):
        with pytest.raises(OtherFleet, match=r"fleet production, but .*elsewhere belongs to fleet staging"):
            find(state, None)
    assert place_of(state, only_reads=True).state == state
    machine.patch.setenv("FAILOVER_STATE", str(state))
    with pytest.raises(OtherFleet):
        place_of(None, only_reads=True)
    assert place_of_files(None, None).state != state
    (state / "owner").write_text("production\n")
    assert place_of(None).state == state, "as the refusal offers for a renamed fleet"


async def test_a_renamed_fleet_does_not_silently_lose_its_store(machine: Machine) -> None:
    await store_of("old", state := machine.init("old"))
    machine.enter("new", folder="old")
    with pytest.raises(OtherFleet, match=f"held fleet old(?s:.*)--state {state}"):
        place_of_controller(None, None)
    place_of_controller(state, None)
    assert place_of(None).state == state


def test_a_copied_folder_does_not_use_the_original_s_kubeconfigs(machine: Machine) -> None:
    machine.enter("staging", kubeconfig=machine.init("production") / "kubeconfigs/east.yaml")
    with pytest.raises(OtherFleet, match=r"names the kubeconfig .* of fleet production"):
        place_of(None)


def test_another_fleet_s_variables_do_not_outrank_the_folder(machine: Machine) -> None:
    state = machine.init("lab")
    machine.init("production")
    machine.patch.setenv("FAILOVER_STATE", str(state))
    machine.patch.setenv("FAILOVER_POLICIES", str(machine.home / "lab/policies"))
    with pytest.raises(OtherFleet, match=r"fleet production, but \$FAILOVER_POLICIES leads to fleet lab"):
        place_of(None)
    machine.patch.chdir(machine.home)
    assert place_of(None).state == state


def test_the_folder_s_context_is_preferred_to_the_current_one(machine: Machine) -> None:
    machine.client_file({"name": "prod", "fleet": "production"}, {"name": "stage", "fleet": "staging"})
    machine.enter("production")
    assert getattr(place_of(None).remote, "name", "") == "prod"
    machine.patch.setenv("FAILOVER_CONTEXT", "stage")
    with advice.target_of(["--context", "stage"]):
        with pytest.raises(OtherFleet, match="fleet production, but context stage leads to fleet staging"):
            place_of(None)
        assert getattr(place_of(None, only_reads=True).remote, "name", "") == "stage"
    machine.patch.chdir(machine.home)
    assert getattr(place_of(None).remote, "name", "") == "stage"


def test_without_a_context_only_a_fleet_of_this_machine_works(machine: Machine) -> None:
    machine.client_file({"name": "stage", "fleet": "staging"})
    machine.enter("cloned")
    with pytest.raises(OtherFleet, match="leads to fleet staging"):
        place_of(None)
    assert place_of_files(None, None).remote is None
    machine.init("production")
    assert place_of(None).remote is None


def test_a_context_that_names_no_fleet_accepts_only_the_folder_s(machine: Machine) -> None:
    machine.client_file({"name": "any"})
    machine.enter("production")
    assert getattr(place_of(None).remote, "fleet", "") == "production"
