"""Forecasts and large plans run in worker processes, which are replaced when they end or freeze."""

import asyncio
import os
import runpy
import signal
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest

from failover.controller.workers import LARGE_PLACES, WorkerCompute, WorkerLimits
from failover.lab.virtual import START
from failover.model.errors import Refused, UsageError, WorkerFailed
from failover.model.policy import Policy
from failover.model.reasons import Refusal
from failover.model.snapshot import Snapshot
from failover.model.time import Now
from failover.model.values import replace
from failover.model.verdict import Judgement
from tests.support import worker_calls as calls
from tests.support.policies import policy

SMALL = policy()
LARGE = replace(SMALL, applications=SMALL.applications * LARGE_PLACES)
SNAPSHOT = Snapshot(now=Now(mono=0.0, wall=START), policy_generation="", judgement=Judgement(verdicts=()))


@pytest.fixture
def reported() -> list[str]:
    return []


@pytest.fixture
async def compute(reported: list[str]) -> AsyncIterator[WorkerCompute]:
    workers = WorkerCompute(reported.append, WorkerLimits(start_s=120.0))
    yield workers
    workers.close()


async def planner_id(compute: WorkerCompute, fleet: Policy = LARGE, *, can_wait: bool = False) -> int:
    return await compute.run(calls.process_id, SNAPSHOT, fleet, can_wait=can_wait)


def is_running(process: int) -> bool:
    try:
        return "State:\tZ" not in Path(f"/proc/{process}/status").read_text()
    except OSError:
        return False


async def until(holds: Callable[[], object]) -> None:
    async with asyncio.timeout(60):
        while not holds():  # noqa: ASYNC110 - another process makes it true
            await asyncio.sleep(0.02)


async def test_each_call_goes_by_the_policy_that_it_has(compute: WorkerCompute) -> None:
    forecaster, planner = await compute.forecast(calls.process_id), await planner_id(compute)
    assert len({os.getpid(), forecaster, planner}) == 3
    assert await planner_id(compute, SMALL) == os.getpid()
    assert await planner_id(compute, can_wait=True) == forecaster


async def test_a_plan_does_not_wait_for_a_forecast(compute: WorkerCompute, tmp_path: Path) -> None:
    forecast = asyncio.ensure_future(compute.forecast(calls.compute_forever, tmp_path / "began"))
    await until((tmp_path / "began").exists)
    await planner_id(compute)
    assert not forecast.done()
    forecast.cancel()
    await until(lambda: not is_running(int((tmp_path / "began").read_text())))
    assert await compute.forecast(abs, -1) == 1


async def test_a_worker_that_died_while_idle_is_replaced(compute: WorkerCompute, reported: list[str]) -> None:
    first = await planner_id(compute)
    os.kill(first, signal.SIGKILL)
    assert await planner_id(compute) not in (first, os.getpid())
    assert reported == ["the worker process for plans has ended, perhaps for lack of memory"]


async def test_workers_start_again_after_the_process_that_forks_them_died(compute: WorkerCompute) -> None:
    worker, server = await compute.forecast(calls.process_id), await compute.forecast(os.getppid)
    for process in (server, worker):
        os.kill(process, signal.SIGKILL)
        await until(lambda process=process: not is_running(process))
    assert await compute.forecast(os.getppid) != server


async def test_a_frozen_worker_is_replaced_but_a_slow_one_is_not(reported: list[str]) -> None:
    compute = WorkerCompute(reported.append, WorkerLimits(start_s=120.0, silence_s=2.5))
    try:
        first = await compute.forecast(calls.process_id)
        await compute.forecast(time.sleep, 3)
        assert await compute.forecast(calls.process_id) == first
        os.kill(first, signal.SIGSTOP)
        assert await compute.forecast(calls.process_id) != first
        await until(lambda: not is_running(first))
    finally:
        compute.close()
    assert reported == ["the worker process for forecasts has not answered for 2.5 s"]


async def test_a_call_that_never_ends_is_stopped_and_not_repeated(
    reported: list[str], tmp_path: Path
) -> None:
    compute = WorkerCompute(reported.append, WorkerLimits(start_s=120.0, call_s=0.5))
    with pytest.raises(WorkerFailed, match=r"had not finished in 0\.5 s"):
        await compute.forecast(time.sleep, 600)
    compute.close()
    assert not reported


async def test_if_every_worker_dies_a_plan_is_still_made_but_no_forecast(
    compute: WorkerCompute, reported: list[str]
) -> None:
    assert await compute.run(calls.end_unless_in, SNAPSHOT, LARGE, os.getpid()) == "planned"
    assert len(reported) == 3
    with pytest.raises(WorkerFailed, match="has ended"):
        await compute.forecast(calls.end_unless_in, SNAPSHOT, LARGE, os.getpid())


async def test_errors_of_the_function_reach_the_caller(compute: WorkerCompute, reported: list[str]) -> None:
    with pytest.raises(UsageError, match="no such domain"):
        await compute.forecast(calls.raise_error, UsageError, "no such domain")
    with pytest.raises(RuntimeError, match="Refused: busy"):  # pickle cannot rebuild it
        await compute.forecast(calls.raise_error, Refused, [Refusal(code="busy", sentence="a run is open")])
    assert not reported


async def test_no_worker_starts_after_the_end(compute: WorkerCompute, tmp_path: Path) -> None:
    forecast = asyncio.ensure_future(compute.forecast(calls.compute_forever, tmp_path / "began"))
    await until((tmp_path / "began").exists)
    compute.close()
    with pytest.raises(WorkerFailed, match="stopping"):
        await forecast


CONTROLLER = """
import asyncio, pathlib, sys
from failover.controller.workers import WorkerCompute, WorkerLimits
from tests.support.worker_calls import compute_forever
asyncio.run(WorkerCompute(print, WorkerLimits(start_s=120)).forecast(compute_forever, pathlib.Path(sys.argv[1])))
"""


def test_no_process_outlives_a_killed_controller(tmp_path: Path) -> None:
    command = [sys.executable, "-c", CONTROLLER, str(tmp_path / "began")]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, env={**os.environ, "TMPDIR": str(tmp_path)}
    ) as controller:
        try:
            asyncio.run(until((tmp_path / "began").exists))
        finally:
            controller.kill()
        controller.communicate(timeout=60)  # each of its processes holds the pipe open until it ends


def test_a_worker_that_imports_the_images_command_starts_no_controller(tmp_path: Path) -> None:
    rootfs = (Path(__file__).parents[2] / "deploy/image/rootfs.sh").read_text()
    (line,) = (line for line in rootfs.splitlines() if line.endswith('>"$work/failover"'))
    subprocess.run(["sh", "-c", line], env={"work": str(tmp_path)}, check=True)
    # This is what multiprocessing does in each worker. A call of `main` would end with SystemExit.
    assert "main" in runpy.run_path(str(tmp_path / "failover"), run_name="__mp_main__")
