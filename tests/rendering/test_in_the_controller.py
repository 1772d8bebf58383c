"""A running controller renders beside its work: never before it can act, and never during an incident."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from failover.controller.policies.policy_watcher import PolicySource
from failover.model.policy import Policy
from tests.policy.manifests.web import CONFIG, WEB, write
from tests.rendering.folders import overlay_at, stand_in
from tests.rendering.test_programs import has_ended

BASE = "shared/base/all.yaml"


async def until(holds: Callable[[], object]) -> None:
    async with asyncio.timeout(60):
        while not holds():  # noqa: ASYNC110
            await asyncio.sleep(0.01)


@asynccontextmanager
async def watching(source: PolicySource) -> AsyncIterator[list[Policy]]:
    policies = [source.load()]
    task = asyncio.ensure_future(source.watch(policies.append, lambda: None))
    try:
        yield policies
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


def holds(source: PolicySource, text: str) -> bool:
    return WEB in source.manifests and any(text in one.body for one in source.manifests[WEB].objects)


async def test_a_change_of_a_base_waits_for_the_end_of_an_incident(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    runs = stand_in(overlay_at(tmp_path), monkeypatch, "kustomize", f"cat ../{BASE}")
    write(tmp_path, BASE, CONFIG)
    source = PolicySource(tmp_path, poll_s=0.01)
    async with watching(source) as policies:
        await until(lambda: holds(source, "hello"))
        source.renderings.incident = lambda: "north-1 is lost"
        seen = len(policies)
        write(tmp_path, BASE, CONFIG.replace("hello", "good morning"))
        await until(lambda: len(policies) > seen)
        await source.refresh_rendered()
        assert holds(source, "hello")
        assert source.manifest_problems == {}
        assert "not rendered while north-1 is lost" in str(source.not_deployable()[WEB][0])
        assert len(runs.read_text().split()) == 1
        source.renderings.incident = str
        await until(lambda: holds(source, "good morning"))
        assert source.not_deployable() == {}
        assert len(runs.read_text().split()) == 2


async def test_a_deploy_waits_for_the_files_of_this_moment(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stand_in(overlay_at(tmp_path), monkeypatch, "kustomize", f"cat ../{BASE}")
    source = PolicySource(tmp_path)
    assert not source.load().application(WEB).workloads
    policy = await source.refresh_rendered()
    assert policy is not None
    assert [one.ref.name for one in policy.application(WEB).workloads] == ["front"]


async def test_a_renderer_that_hangs_delays_neither_start_nor_policy_nor_stop(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    runs = stand_in(overlay_at(tmp_path), monkeypatch, "kustomize", "exec sleep 600")
    monkeypatch.setenv("FAILOVER_RENDER_TIMEOUT", "600")
    async with watching(PolicySource(tmp_path, poll_s=0.01)) as policies:
        await until(runs.read_text)
        write(tmp_path, "web.yaml", (tmp_path / "web.yaml").read_text() + "  tier: 1\n")
        await until(lambda: policies[-1].application(WEB).tier == 1)
    (pid,) = runs.read_text().split()
    await until(lambda: has_ended(pid))
