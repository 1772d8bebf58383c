"""The runbook for replacing a cluster is typed line by line. BIND says where the clients go."""

import os
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from failover.cli import exit_codes as exits
from failover.status.failback_readiness import failback_wait_reason
from tests.docs.pages import commands_of
from tests.docs.replaceable_fleet import ReplaceableFleet

EVACUATE, TAKE_BACK, FAIL_BACK, JOIN, DRAIN, UNJOIN, SYNC, STATUS = commands_of("runbooks/replace-cluster.md")
OFFER = "failover join east --rebuilt"


@pytest.fixture
def fleet(tmp_path: Path) -> Iterator[ReplaceableFleet]:
    with ExitStack() as stack:
        yield ReplaceableFleet(tmp_path, stack)


def fail_back(fleet: ReplaceableFleet) -> None:
    fleet.until(
        lambda status: not failback_wait_reason(status, "cluster/east", time.time(), may_ack=False)[0],
        "east stable",
    )
    fleet.types(FAIL_BACK)


def test_one_cluster_is_rebuilt_and_another_is_replaced_before_its_failback(fleet: ReplaceableFleet) -> None:
    fleet.start(installed=False)
    fleet.destroy("east")
    fleet.await_verdict("DOWN", "east")
    fleet.types(EVACUATE)
    fleet.build("east", "r-east", 1)
    fleet.build("green", "r-blue", 4)
    assert OFFER in fleet.types("failover join east", ends=exits.ERROR)
    assert OFFER in fleet.types("failover unjoin east --gone", ends=exits.ERROR)
    assert "the member west" in fleet.types("failover join west --name east --rebuilt", ends=exits.REFUSED)
    assert "still answers" in fleet.types("failover join green --name blue --rebuilt", ends=exits.REFUSED)
    fleet.await_verdict("CONTROL_PLANE_DOWN", "east")
    assert OFFER in fleet.types(STATUS)
    assert OFFER in fleet.types(FAIL_BACK, ends=exits.REFUSED)

    assert "failover failback" in fleet.types(OFFER)
    fleet.await_verdict("HEALTHY", "east")
    assert fleet.published() == {2, 3}

    fleet.types(JOIN)
    fleet.place("east", "west", "blue", "green")
    fleet.types(JOIN)
    fleet.await_verdict("HEALTHY", *fleet.clusters)
    fleet.types(DRAIN)
    assert fleet.published() == {2, 4}
    fleet.place("east", "west", "green")
    fleet.types(UNJOIN)
    fleet.until(lambda status: len(status["clusters"]) == 3, "blue gone")
    fleet.destroy("blue")
    fleet.types(SYNC)
    assert [fleet.clusters[name].replicas for name in ("west", "green")] == [3, 3]
    assert fleet.published() == {2, 4}

    fail_back(fleet)
    assert fleet.published() == {1, 2, 4}
    assert "blue" not in fleet.types(STATUS).replace("r-blue", "")
    assert [fleet.clusters[name].replicas for name in ("east", "west", "green")] == [2, 2, 2]


def test_an_installed_controller_gets_a_new_endpoint_despite_an_interruption(
    fleet: ReplaceableFleet, tmp_path: Path
) -> None:
    fleet.start(installed=True)
    fleet.destroy("east")
    fleet.await_verdict("DOWN", "east")
    fleet.build("east", "r-east", 9)
    before = fleet.secret()
    assert "failover evacuate" in fleet.types(TAKE_BACK, ends=exits.REFUSED)
    fleet.types(EVACUATE)
    fleet.until(lambda status: [run["state"] for run in status["runs"]] == ["done"], "the evacuation's end")
    assert OFFER in fleet.types(f"{STATUS} -o wide")
    fleet.place("west", "blue")  # an edit that must not be pushed

    with ThreadPoolExecutor() as pool:
        killed = pool.submit(fleet.types, f"echo $$ > pid; exec {TAKE_BACK}", ends=-signal.SIGKILL)
        fleet.until(lambda _: killed.done() or fleet.secret() != before, "a new kubeconfig")
        if not killed.done():
            os.kill(int((tmp_path / "pid").read_text()), signal.SIGKILL)
        killed.result()
    fleet.mount_secret()
    for _ in range(2):
        assert "accepts it" in fleet.types(TAKE_BACK)
    fleet.await_verdict("HEALTHY", "east")
    assert fleet.published() == {2, 3}

    fail_back(fleet)
    assert fleet.published() == {9, 2, 3}
    assert [one.replicas for one in fleet.clusters.values()] == [2, 2, 2]


def test_a_planned_rebuild_needs_no_controller(fleet: ReplaceableFleet) -> None:
    fleet.types("failover drain east --yes")
    fleet.destroy("east")
    fleet.build("east", "r-east", 9)
    assert "failover failback" in fleet.types(TAKE_BACK)
    assert fleet.published() == {2, 3}
    fleet.types(f"{FAIL_BACK} --override not-stable")  # nothing has watched it
    assert fleet.published() == {9, 2, 3}
