"""The clusters change and the policy does not: workloads that exist nowhere, and workloads that no application lists."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

import pytest

from failover.controller.state import workload_lists
from failover.lab.virtual import run_virtual
from failover.model.errors import LocalFault
from failover.model.ids import ClusterName, DomainKind
from failover.model.policy import Application, WorkloadRef
from failover.status.condition import Condition, Severity
from failover.status.conditions import conditions_of, is_healthy
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import NGINX, PERSON, a_site
from tests.support.policies import NAME, SLOW_PROBES, WEB, policy

WORKER, RENAMED, DEBUG = (replace(WEB, name=name) for name in ("worker", "worker-v2", "debug-1"))
NORTH, SOUTH = ClusterName("north-1"), ClusterName("south-1")
LISTED_S = workload_lists.EVERY_S + 2 * workload_lists.ROUND_S


def shop(**changes: Any) -> Application:
    (usual,) = policy().applications
    return replace(usual, workloads=(*usual.workloads, replace(usual.workloads[0], ref=WORKER)), **changes)


def play(story: Callable[[FakeFleet], Awaitable[None]], **changes: Any) -> None:
    async def whole() -> None:
        fleet = await a_healthy_fleet(timing=SLOW_PROBES, applications=(shop(**changes),))
        add(fleet, WORKER)
        await fleet.clock.sleep(15)
        assert is_healthy(conditions(fleet).values())
        await story(fleet)
        await fleet.stop()

    run_virtual(whole())


def add(fleet: FakeFleet, ref: WorkloadRef) -> None:
    for world in fleet.clusters.values():
        world.add(ref, 2)


def delete(fleet: FakeFleet, ref: WorkloadRef) -> None:
    for world in fleet.clusters.values():
        del world.workloads[ref]


def conditions(fleet: FakeFleet) -> dict[str, Condition]:
    assert fleet.controller is not None
    found = conditions_of(fleet.controller.status(), fleet.clock.now().wall.timestamp())
    return {one.code: one for one in found}


async def ask(fleet: FakeFleet, verb: str, **request: Any) -> dict[str, Any]:
    assert fleet.controller is not None
    return await fleet.controller.command({"actor": PERSON["actor"], "verb": verb, **request})


async def suggested(fleet: FakeFleet) -> list[tuple[str, str, str]]:
    updates = (await ask(fleet, "policy-suggest"))["updates"]
    return [(one["change"], one["workload"]["name"], one["new_name"]) for one in updates]


def test_a_renamed_workload_warns_counts_in_survivability_and_makes_the_evacuation_partial() -> None:
    async def story(fleet: FakeFleet) -> None:
        assert (await ask(fleet, "survivability"))["holds"]
        delete(fleet, WORKER)
        add(fleet, RENAMED)
        await fleet.until(lambda: "workload-missing" in conditions(fleet), seconds=15, step=1)
        warning = conditions(fleet)["workload-missing"]
        assert (warning.severity, warning.commands) == (Severity.WARN, ("failover policy suggest",))
        assert await suggested(fleet) == [("rename", "worker", "worker-v2")]
        found = await ask(fleet, "survivability")
        assert not found["holds"]
        assert not any(one["survives"] for one in found["outcomes"])

        fleet.kill_cluster(NORTH)
        await fleet.until(lambda: "run-partial" in conditions(fleet), seconds=120, step=1)
        await fleet.clock.sleep(60)
        assert fleet.controller is not None
        status = fleet.controller.status()
        (run,) = status["runs"]
        assert (run["outcome"], run["next_command"]) == ("partial", "failover policy suggest")
        assert f"{WORKER}, which exists in no cluster" in run["missing"]
        assert (fleet.replicas(WEB)[SOUTH], len(fleet.addresses("example-test", NAME))) == ((9, 9), 2)
        assert not status["refusals"]
        assert "workload-missing" in conditions(fleet)

    play(story, survives=DomainKind.REGION)


def test_a_drain_moves_the_rest_and_is_partial() -> None:
    async def story(fleet: FakeFleet) -> None:
        delete(fleet, WORKER)
        await fleet.clock.sleep(15)
        assert await suggested(fleet) == [("remove", "worker", "")]
        await ask(fleet, "start", kind="drain", domain="region/north")
        await fleet.until(lambda: "run-partial" in conditions(fleet), seconds=120, step=1)
        assert fleet.replicas(WEB)[NORTH] == (0, 0)

    play(story)


@pytest.mark.parametrize("read_before", [False, True])
def test_a_workload_is_not_missing_while_a_cluster_cannot_be_read(read_before: bool) -> None:
    async def story(fleet: FakeFleet) -> None:
        delete(fleet, WORKER)
        await fleet.clock.sleep(15 * read_before)
        fleet.clusters[SOUTH].faults.revoked = True
        await fleet.clock.sleep(45)
        assert "workload-missing" not in conditions(fleet)
        answer = await ask(fleet, "policy-suggest")
        assert (answer["updates"], [one.split(":")[0] for one in answer["unknown"]]) == ([], [SOUTH])

    play(story)


def test_a_workload_that_one_cluster_has_is_not_missing() -> None:
    async def story(fleet: FakeFleet) -> None:
        delete(fleet, WORKER)
        fleet.clusters[SOUTH].add(WORKER, 0)
        await fleet.clock.sleep(15)
        assert "workload-missing" not in conditions(fleet)

    play(story)


def test_a_workload_of_manifests_is_missing_only_after_its_deploy() -> None:
    async def story() -> None:
        site = await a_site()
        fleet = site.fleet
        assert "workload-missing" not in conditions(fleet)
        assert await suggested(fleet) == []
        await site.deploy()
        assert "workload-missing" not in conditions(fleet)
        await fleet.clock.sleep(15)
        for world in fleet.clusters.values():
            world.objects.remove(("apps", "deployments", NGINX.namespace, NGINX.name))
        await fleet.clock.sleep(15)
        assert not is_healthy(conditions(fleet).values())
        assert await suggested(fleet) == [("deploy", "nginx", "")]
        await site.command(verb="start", kind="deletion")
        await fleet.clock.sleep(60)
        assert await suggested(fleet) == []
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(("ignored", "noted"), [((), True), (("debug",), True), (("debug-*",), False)])
def test_an_unlisted_workload_is_a_note_unless_the_policy_ignores_it(
    ignored: tuple[str, ...], noted: bool
) -> None:
    async def story(fleet: FakeFleet) -> None:
        add(fleet, DEBUG)
        add(fleet, replace(DEBUG, namespace="elsewhere"))
        await fleet.clock.sleep(LISTED_S)
        found = conditions(fleet)
        assert ("workload-unlisted" in found, is_healthy(found.values())) == (noted, True)
        assert await suggested(fleet) == [("add", "debug-1", "")] * noted
        delete(fleet, DEBUG)
        await fleet.until(lambda: "workload-unlisted" not in conditions(fleet), seconds=LISTED_S, step=5)

    play(story, ignored_workloads=ignored)


def test_a_workload_with_another_name_in_one_cluster_is_no_rename() -> None:
    async def story(fleet: FakeFleet) -> None:
        delete(fleet, WORKER)
        fleet.clusters[SOUTH].add(DEBUG, 1)
        await fleet.clock.sleep(15)
        assert await suggested(fleet) == [("remove", "worker", ""), ("add", "debug-1", "")]

    play(story)


def test_a_role_that_may_not_list_causes_no_condition() -> None:
    async def forbidden(*_: object) -> frozenset[str]:
        raise LocalFault("403 Forbidden")

    async def story(fleet: FakeFleet) -> None:
        assert fleet.controller is not None
        before = conditions(fleet).keys()
        for port in fleet.controller.context.ports.clusters.values():
            port.sibling_workloads = forbidden  # type: ignore[method-assign, assignment]
        add(fleet, DEBUG)
        await fleet.clock.sleep(LISTED_S)
        assert conditions(fleet).keys() == before
        assert len((await ask(fleet, "policy-suggest"))["unknown"]) == 3

    play(story)


def test_many_namespaces_are_listed_in_turn_at_a_limited_rate() -> None:
    async def story() -> None:
        (usual,) = policy().applications
        many = tuple(replace(usual.workloads[0], ref=replace(WEB, namespace=f"n{at}")) for at in range(150))
        fleet = await a_healthy_fleet(timing=SLOW_PROBES, applications=(replace(usual, workloads=many),))
        assert fleet.controller is not None
        await fleet.clock.sleep(workload_lists.ROUND_S / 2)
        asked: list[str] = []

        async def listing(ref: WorkloadRef, *_: object) -> frozenset[str]:
            asked.append(ref.namespace)
            return frozenset()

        fleet.controller.context.ports.clusters[NORTH].sibling_workloads = listing  # type: ignore[method-assign, assignment]
        await fleet.clock.sleep(30)
        assert len(set(asked)) == len(asked) == 60
        await fleet.until(lambda: len(set(asked)) == 150, seconds=60, step=5)
        await fleet.stop()

    run_virtual(story())
