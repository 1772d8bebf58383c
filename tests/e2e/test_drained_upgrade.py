"""The previous release drains a region, and this one is installed over it and fails the region back. Then it is rolled back.

It has a rig of its own. The file's name sorts early, so that this rig has ended before the shared fleet starts.
"""

import re
import time
from collections.abc import Iterator

import pytest

from failover.cli import exit_codes
from tests.e2e import policies
from tests.e2e.fleet import Fleet
from tests.e2e.machine import Machine
from tests.e2e.rig.images import EARLIER_IMAGE, IMAGE, PREVIOUS_COMMIT
from tests.e2e.rig.rig import REGIONS, running_rig
from tests.e2e.test_an_old_installation import BACKUPS, anchor, install_the_earlier_release
from tests.e2e.test_planned_moves import unnoticed
from tests.install.installation import PATIENTLY, Installation

DRAINED = (["east", "central"], {"east": (3, 3), "west": (0, 0), "central": (3, 3)})
UNSCOPED_CRON_JOB = """
apiVersion: batch/v1
kind: CronJob
metadata: {name: invoices, namespace: shop}
spec:
  schedule: "0 3 29 2 *"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers: [{name: invoices, image: registry.example/invoices:1}]
"""
"""The previous release accepts it without `jobs`, and this one must go on running that policy."""


@pytest.fixture(scope="module")
def fleet(machine_before: Machine, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    with running_rig(tmp_path_factory.mktemp("drained") / "rig") as rig:
        found = Fleet(rig)
        found.serve_clients()
        with rig.earlier_release(PREVIOUS_COMMIT):
            install_the_earlier_release(found)
            policies.change_spec(rig, "shop", connectionDrain="25s")  # that release waits for nothing else
            found.laptop.write("policies/pages/invoices.yaml", UNSCOPED_CRON_JOB)
            found.laptop.type("failover policy push policies --yes")
            found.laptop.type("failover deploy pages --grant --all-at-once --yes")
            found.wait_until_calm()
        yield found


def test_no_request_fails_and_nobody_is_paged(fleet: Fleet) -> None:
    user = Installation(fleet.rig)
    with unnoticed(fleet):
        with fleet.rig.earlier_release(PREVIOUS_COMMIT):
            user.type("failover drain region/west --reason maintenance --yes")
            head, runs = anchor(user), fleet.runs()
        fleet.wait_for("the end of west's pods", lambda: (fleet.published(), fleet.replicas()) == DRAINED)

        upgrade, before = f"failover install --image {IMAGE} {PATIENTLY}", user.pods()
        assert "Application pages CronJob/shop/invoices" in user.type(f"{upgrade} --dry-run")
        assert "no terminal to ask" in user.type(upgrade, exit_codes.USAGE)
        assert user.pods() == before

        user.type(f"{upgrade} --yes")
        assert "new defaults" not in user.type(f"{upgrade} --dry-run")
        for name in REGIONS:
            assert user.get(name, "cronjob/failover-backup")["spec"]["schedule"] == "0 3 * * *"
            assert user.get(name, "pvc/failover-backups")["status"]["phase"] == "Bound"
        pods = [user.get(name, "pod/failover-controller-0") for name in REGIONS]
        assert {pod["spec"]["containers"][0]["image"] for pod in pods} == {IMAGE}
        fleet.wait_for("the end of the warm-up", lambda: not fleet.status()["warm_up"])
        fleet.wait_until_served(time.time(), for_s=90)  # longer than a false page would take
        assert (fleet.published(), fleet.replicas()) == DRAINED
        assert fleet.runs() == runs
        assert "1 anchor" in user.type(f"failover audit verify --anchor {head}")
        fleet.fail_back("west")


def test_the_earlier_release_comes_back_from_the_backup_of_the_upgrade(fleet: Fleet) -> None:
    user, began = Installation(fleet.rig), time.time()
    (backup,) = (fleet.laptop.home / BACKUPS).iterdir()
    with fleet.rig.earlier_release(PREVIOUS_COMMIT):
        head = re.findall(r"head (\d+:\w+)", user.type(f"failover audit verify --state {backup}"))[0]
        user.type(f"failover install --restore {backup} --image {EARLIER_IMAGE} {PATIENTLY} --yes")
        pods = [user.get(name, "pod/failover-controller-0") for name in REGIONS]
        assert {pod["spec"]["containers"][0]["image"] for pod in pods} == {EARLIER_IMAGE}
        assert "1 anchor" in user.type(f"failover audit verify --anchor {head}")
        user.type("failover resume")
        fleet.wait_for("the end of the warm-up", lambda: not fleet.status()["warm_up"])
        fleet.wait_until_served(time.time(), for_s=30)
    assert fleet.traffic(began).failed == []
