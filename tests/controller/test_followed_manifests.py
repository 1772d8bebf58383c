"""Manifests are followed while the controller runs: each application's by themselves, and broken ones change nothing."""

import asyncio
from pathlib import Path

import pytest

from failover.controller.policies.policy_watcher import PolicySource
from failover.lab.virtual import run_virtual
from failover.model.errors import UsageError
from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import Manifest, Manifests, ObjectRef
from failover.model.policy import Policy
from failover.model.reasons import Problem
from failover.model.resources import Resources
from tests.controller.test_region_loss_in_virtual_time import PERSON, a_healthy_fleet
from tests.policy.manifests.web import CONFIG, NGINX, WEB, web_at, write


def bodies(source: PolicySource) -> str:
    return "".join(one.body for one in source.manifests[WEB].objects)


def test_a_change_is_noticed_and_the_last_good_manifests_stay_in_force(tmp_path: Path) -> None:
    source = PolicySource(web_at(tmp_path))
    source.load()
    source.load()  # the folder of the manifests is known since the first time
    assert not source.changed()
    write(tmp_path, "web/pages.yaml", CONFIG.replace("hello", "good morning"))
    assert source.changed()
    source.load()
    assert "good morning" in bodies(source)
    write(tmp_path, "web/deeper/new.yaml", "kind: [")
    assert source.changed()
    source.load()
    assert "good morning" in bodies(source)
    assert list(source.manifest_problems) == [WEB]
    assert source.problems == ()


def test_mended_permissions_are_a_change(tmp_path: Path) -> None:
    source = PolicySource(web_at(tmp_path))
    (tmp_path / "web/pages.yaml").chmod(0o666)
    source.load()
    source.load()
    assert "`chmod o-w`" in str(source.manifest_problems[WEB])
    (tmp_path / "web/pages.yaml").chmod(0o644)
    assert source.changed()


def test_a_start_with_broken_manifests_is_told_once(tmp_path: Path) -> None:
    async def main() -> tuple[list[Policy], int]:
        source = PolicySource(web_at(tmp_path, nginx=NGINX, pages="{"), poll_s=0)
        source.load()
        policies: list[Policy] = []
        told = asyncio.Event()
        count = 0

        def refused() -> None:
            nonlocal count
            count += 1
            told.set()

        task = asyncio.ensure_future(source.watch(policies.append, refused))
        await told.wait()
        assert not source.changed()
        for _ in range(3):
            await source.refresh(again=True)
        task.cancel()
        return policies, count

    policies, count = asyncio.run(main())
    assert len(policies) <= 1
    assert count == 1


def test_what_one_replica_requests_is_worked_out(tmp_path: Path) -> None:
    source = PolicySource(web_at(tmp_path))
    source.load()
    assert source.manifests[WEB].objects[1].requests == Resources(cpu_m=250, memory=64 << 20)
    write(tmp_path, "web/nginx.yaml", NGINX.replace("250m", "much"))
    source.load()
    assert source.manifests[WEB].objects[1].requests == Resources()


def test_a_deploy_takes_the_files_of_this_moment_and_refuses_broken_ones() -> None:
    shop = ApplicationName("shop")
    pages = ObjectRef(group="", kind="ConfigMap", namespace="shop", name="pages")
    body = '{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"pages","namespace":"shop"}}'
    found = Manifests(
        application=shop,
        objects=(Manifest(ref=pages, api_version="v1", body=body),),
        clusters=(ClusterName("north-1"),),
    )

    async def story() -> None:
        fleet = await a_healthy_fleet()
        controller = fleet.controller
        assert controller is not None
        releases = controller.context.releases
        releases.read_files = lambda: controller.in_force.use_manifests({shop: found})
        asked = {**PERSON, "verb": "plan", "kind": "deploy"}
        answer = await controller.command(asked)
        assert "pages" in str(answer["plan"])
        releases.problems = {
            shop: (Problem(file="shop/pages.yaml", line=2, column=1, sentence="is no object"),)
        }
        for names, hint in ((["shop"], "is no object"), ([], "name them in the command")):
            with pytest.raises(UsageError) as error:
                await controller.command({**asked, "applications": names})
            assert "the manifests of shop cannot be used: shop/pages.yaml:2:1: is no object" in str(
                error.value
            )
            assert str(error.value).endswith(hint)
        await fleet.stop()

    run_virtual(story())
