"""`init`, `join` and `install` say what to do about a kubeconfig that lacks contexts, and about an unwritable folder."""

import json
import os
import shlex
import subprocess
import sys
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from failover.cli import advice, exit_codes
from failover.cli.directories import Place
from failover.cli.install.options import InstallOptions
from failover.cli.install.record import Record
from failover.cli.install.site import Site
from failover.cli.install.survey import Layout, _choose_vantages
from failover.cli.membership.install_command import install_suggestion
from failover.cli.membership.joining import install_advice
from failover.policy import load
from tests.cli.running import ROOT, environment, failover

CONTROLLERS = ["east", "west", "central"]


@pytest.fixture(autouse=True)
def no_default_kubeconfig(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "default"))


def kubeconfig(file: Path, *contexts: str) -> str:
    """Each file has servers of its own. Nothing connects to them."""
    document = {
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}} for name in contexts],
        "clusters": [
            {"name": name, "cluster": {"server": f"https://127.0.0.1:1/{file.name}"}} for name in contexts
        ],
        "users": [{"name": name, "user": {"token": "unused"}} for name in contexts],
    }
    file.write_text(json.dumps(document))
    return str(file)


def after_join(folder: Path, context: str, controllers: list[str], installed_with: str = "") -> str:
    """The printed advice after this context has joined from a file of its own."""
    own = kubeconfig(folder / "own", context)
    record = Record(controllers, controllers, "image", has_store=True, kubeconfig=installed_with)
    with advice.target_of(["join", context, "--kubeconfig", own]):
        return advice.with_targets(
            install_advice(Place(state=folder, policies=folder), record, [context], own)
        )


@pytest.mark.parametrize("recorded", [False, True])
def test_install_is_suggested_with_a_kubeconfig_that_has_its_contexts(tmp_path: Path, recorded: bool) -> None:
    fleet = kubeconfig(tmp_path / ("fleet" if recorded else "default"), *CONTROLLERS)
    command, installed_with = (
        f"failover install east west central --kubeconfig {fleet}",
        fleet if recorded else "",
    )
    assert f"`{command}`" in after_join(tmp_path, "west", CONTROLLERS, installed_with)
    assert f"`{command}:{tmp_path}/own`" in after_join(tmp_path, "south", CONTROLLERS, installed_with)


def test_a_context_of_the_same_name_does_not_stand_in_for_the_controllers(tmp_path: Path) -> None:
    east = kubeconfig(tmp_path / "east", "admin@kubernetes")
    told = after_join(tmp_path, "admin@kubernetes", ["admin@kubernetes"], east)
    assert f"`failover install admin@kubernetes --kubeconfig {east}`" in told


def test_the_user_is_asked_for_a_kubeconfig_if_none_is_known(tmp_path: Path) -> None:
    assert "central --kubeconfig FILE`, where FILE is" in after_join(tmp_path, "west", CONTROLLERS)


def test_a_file_that_still_describes_the_replaced_cluster_is_not_suggested(tmp_path: Path) -> None:
    old, rebuilt = kubeconfig(tmp_path / "old", *CONTROLLERS), kubeconfig(tmp_path / "rebuilt", "west")
    assert "FILE" in install_suggestion(CONTROLLERS, joined_with=rebuilt, installed_with=old, new="west")


def test_a_missing_context_is_no_lost_cluster(tmp_path: Path) -> None:
    done = failover(
        "install", *CONTROLLERS, "--kubeconfig", kubeconfig(tmp_path / "own", "west"), state=tmp_path
    )
    assert done.returncode == exit_codes.ERROR
    assert "has no context 'east'" in done.stderr
    assert "Pass `--kubeconfig`" in done.stderr
    assert "--replace" not in done.stderr


@pytest.mark.parametrize("policies", ["locked", "locked/new"])
def test_an_unwritable_folder_is_a_clear_error(tmp_path: Path, policies: str) -> None:
    (tmp_path / "locked").mkdir(mode=0o555)
    # Root writes anywhere unless it gives up that capability.
    plain_user = shlex.split("setpriv --bounding-set -dac_override") if os.geteuid() == 0 else []
    done = subprocess.run(
        [*plain_user, sys.executable, "-m", "failover", "init", "east"],
        env=environment(tmp_path / "state", tmp_path / policies),
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, "Traceback" in done.stderr) == (exit_codes.ERROR, False)
    assert f"Permission denied. Check that you can read and write in {tmp_path}/locked." in done.stderr


def test_a_vantage_is_skipped_if_its_context_names_another_cluster(tmp_path: Path) -> None:
    policy, place = load(ROOT / "policies", elsewhere=True).policy, Place(state=tmp_path, policies=tmp_path)
    first, *others = policy.fleet.clusters
    policy = replace(policy, fleet=replace(policy.fleet, clusters=(first, others[-1]), vantages=()))
    context = str(others[-1].name)  # the context of a cluster without notes is its name
    files = kubeconfig(tmp_path / "own", context)
    with closing(Site.open(files, context)) as site:
        site.name, site.region, site.controller = first.name, first.region, True
        layout = Layout(sites=[site])
        _choose_vantages(layout, place, policy, InstallOptions(contexts=(context,), kubeconfig=files))
    (skipped,) = layout.skipped
    assert "leads to another cluster" in skipped
