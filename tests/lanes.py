"""How `pytest -n auto` shares a machine: computing tests on every core, and beside them what mostly waits.

A lab or a real server waits most of its time, but has to answer within a second. So it runs in a lane of its own, and
the computing tests give way to it (`priority.py`). Folders decide: a test outside COMPUTING is marked `wallclock`.
"""

import os
from collections.abc import Mapping
from typing import Any

import pytest
from xdist.scheduler import LoadScopeScheduling
from xdist.workermanage import WorkerController

from .suites import Suite

COMPUTING = frozenset(
    (
        "benchmarks",
        "controller",
        "disasters",
        "execution",
        "health",
        "model",
        "paging",
        "planner",
        "policy",
        "quality",
        "simulation",
        "store",
    )
)
"""Folders whose tests neither start a lab or a server nor wait for real time."""
SHARED = frozenset(("dnszones", "install", "kube", "servers"))
"""Folders whose tests share servers of the session: one worker takes all of them, and starts each server once."""
ALONE = frozenset(("cli", "federation"))
"""Folders whose tests start what they need themselves: any worker takes any of them."""
ALONE_FILES = ("test_region_loss.py", "test_scenarios.py", "test_trouble.py")
FIRST = (
    "tests/databases/test_cloudnative_pg.py",
    "tests/crashpoints/test_one_point_of_every_kind.py",
    "tests/dnszones",
    "tests/docs",
    "tests/etcd",
    "tests/dashboard/test_browser.py",
    "tests/differential",
    "region-loss-steered",
    "[region-loss]",
    "follow-the-sun",
    "tests/lab/test_policies_followed.py",
    "tests/simulation/test_oracles_bite.py",
    "tests/servers",
    "tests/kube",
    "tests/cli/test_following.py",
    "failback-by-weights",
    "tests/real",
    "tests/remote",
    "tests/federation",
    "tests/lab/test_scenarios.py",
    "tests/lab/test_trouble.py",
    "tests/cli/test_without_a_controller.py",
    "tests/planner",
)
"""What takes longest begins first, so that no worker is left alone with it at the end."""
WAITING_A_CORE = 1.5
"""A lab needs about half a core: more of them than this would answer late."""


def cores() -> int:
    """Those that this process may use."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


def workers() -> int:
    """One for each core, and those that mostly wait."""
    return cores() + max(1, int(cores() * WAITING_A_CORE))


def folder_of(nodeid: str) -> str:
    """The folder below tests/ that a test belongs to."""
    parts = nodeid.partition("::")[0].split("/")
    return parts[1] if len(parts) > 2 else ""


def waits(nodeid: str) -> bool:
    """Whether a test goes by real time."""
    return folder_of(nodeid) not in COMPUTING and not nodeid.startswith("tests/cli/test_simulate.py")


def unit_of(nodeid: str) -> str:
    """What one worker takes as a whole: a folder, a file, or a single test."""
    path, folder = nodeid.partition("::")[0], folder_of(nodeid)
    if folder in SHARED:
        return f"tests/{folder}"
    return nodeid if folder in ALONE or path.endswith(ALONE_FILES) else path


def computes(worker: Mapping[str, Any]) -> bool:
    """Whether a worker takes computing tests; `worker` is what xdist tells it of itself."""
    return int(worker["workerid"].removeprefix("gw")) < min(cores(), worker["workercount"] - 1)


class Lanes(LoadScopeScheduling):
    """Hands out units of tests, each lane its own, the longest first. A lane that has no more helps the other."""

    def _split_scope(self, nodeid: str) -> str:
        return unit_of(nodeid)

    def _assign_work_unit(self, node: WorkerController) -> None:
        unit = self._next_for(node)
        if unit is None:
            node.shutdown()
            return
        self.workqueue.move_to_end(unit, last=False)
        super()._assign_work_unit(node)

    def _reschedule(self, node: WorkerController) -> None:
        # A worker begins a test when it knows the next one: it needs two, and more would wait while others idle.
        if not node.shutting_down and self._pending_of(self.assigned_work[node]) < 2:
            self._assign_work_unit(node)

    def _next_for(self, node: WorkerController) -> str | None:
        computing = computes(node.workerinput)
        own = [unit for unit in self.workqueue if waits(unit) != computing]
        if not own and not (computing and any(not computes(one.workerinput) for one in self.nodes)):
            own = list(self.workqueue)
        return min(own, key=_turn, default=None)


def _turn(unit: str) -> int:
    return next((place for place, name in enumerate(FIRST) if name in unit), len(FIRST))


# -- hooks, which conftest.py takes over -------------------------------------------------------------------------------


def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    return cores() + 1 if config.getoption("--suite") == Suite.QUICK else workers()


def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Lanes:
    return Lanes(config, log)
