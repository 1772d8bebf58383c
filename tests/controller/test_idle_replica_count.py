"""A ScaledObject with `idleReplicaCount` keeps the replicas of a move, and idles again afterwards."""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from failover.controller.diagnostics.live_check import workload_warnings
from failover.forecast import survivability
from failover.kube.workloads.objects import workload_state
from failover.kube.workloads.scaled_objects import (
    FORCE_ACTIVATION,
    FORCED_BY_FAILOVER,
    PAUSED,
    PAUSED_REPLICAS,
    VERSION_LABEL,
)
from failover.lab.virtual import run_virtual
from failover.model.guard_settings import AddReplicas
from failover.model.ids import ClusterName
from failover.model.journal import RunState
from failover.model.plan import RunKind
from failover.model.policy import Mode, WorkloadRef
from failover.model.values import replace
from failover.planner.target.activations import activation_changes
from failover.status.conditions import conditions_of
from tests.policy.manifests.web import thing, workload
from tests.support.served_fleet import EVERYWHERE, WITH_STANDBY, ServedFleet, served

NORTH, SOUTH, WEST = map(ClusterName, ("north-1", "south-1", "west-1"))
FORCED = {FORCE_ACTIVATION: "true", FORCED_BY_FAILOVER: ""}
NOWHERE: list[dict[str, str]] = [{}, {}, {}]


def idling(notes: dict[str, str] | None = None, most: int = 9) -> str:
    """`paused: "false"` keeps failover from pausing the standby, as if another tool had delivered the object."""
    spec = {
        "scaleTargetRef": {"name": "web"},
        "idleReplicaCount": 0,
        "minReplicaCount": 3,
        "maxReplicaCount": most,
    }
    item = json.loads(thing("ScaledObject", "web", "keda.sh/v1alpha1", spec=spec).removeprefix("---"))
    item["metadata"]["annotations"] = {PAUSED: "false"} if notes is None else notes
    return f"---\n{json.dumps(item)}\n"


def keda_autoscaler(version: str) -> dict[str, Any]:
    labels = {VERSION_LABEL: version, "app.kubernetes.io/managed-by": "keda-operator"}
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    return {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "keda-hpa-web", "namespace": "shop", "labels": labels},
        "spec": {"scaleTargetRef": target, "minReplicas": 3, "maxReplicas": 9},
    }


def forcing(web: ServedFleet) -> list[dict[str, str]]:
    """The annotations of a forced activation in north, south and west."""
    items = (one.get("scaledobjects") for one in web.clusters.values())
    notes = (item["metadata"]["annotations"] if item else {} for item in items)
    return [{key: value for key, value in one.items() if key in FORCED} for one in notes]


async def load_in(web: ServedFleet, *names: str) -> None:
    """The triggers are active in these clusters alone."""
    for name, cluster in web.clusters.items():
        cluster.has_load = name in names
        if cluster.get("scaledobjects"):
            cluster.patch("scaledobjects", "web", {"metadata": {"labels": {"load": "-".join(names)}}})
    await web.fleet.clock.sleep(15)


@asynccontextmanager
async def serving(
    folder: Path, scaler: str = idling(), placement: str = WITH_STANDBY
) -> AsyncIterator[ServedFleet]:
    async with served(folder, workload("web") + scaler, placement) as web:
        await load_in(web, *([NORTH] if placement == WITH_STANDBY else web.clusters))
        await web.run()
        await web.fleet.clock.sleep(15)
        yield web


@pytest.mark.parametrize("scaler", [idling(), idling({})], ids=["idle", "paused-by-failover"])
@pytest.mark.parametrize("move", ["loss", "drain"])
def test_a_standby_takes_over_and_idles_after_the_failback(tmp_path: Path, scaler: str, move: str) -> None:
    """The failback finds the first cluster idle too."""

    async def story() -> None:
        async with serving(tmp_path, scaler) as web:
            assert (web.specs("deployments"), forcing(web)) == ([3, 0, None], NOWHERE)
            await (web.lose_north() if move == "loss" else web.run("drain", domain="region/north"))
            await load_in(web)
            assert (web.specs("deployments"), forcing(web)) == ([0, 3, None], [{}, FORCED, {}])
            await web.fail_back()
            await load_in(web, NORTH)
            assert (web.specs("deployments"), forcing(web)) == ([3, 0, None], NOWHERE)
            await load_in(web)
            assert not any(one["taken_back"] for one in web.controller.status()["clusters"])

    run_virtual(story())


def test_a_raised_minimum_is_kept_through_a_deploy_and_a_new_leader(tmp_path: Path) -> None:
    async def story() -> None:
        async with serving(tmp_path, placement=EVERYWHERE) as web:
            await web.lose_north()
            await load_in(web)
            raised = web.specs("deployments")
            assert (sum(raised), forcing(web)) == (9, [{}, FORCED, FORCED])
            await web.write(workload("web") + idling(most=8))
            await web.run()
            await web.fleet.crash()
            web.controller = web.fleet.boot()
            await web.write(workload("web") + idling(most=8))
            await web.fleet.clock.sleep(90)
            assert (web.specs("deployments"), forcing(web)) == (raised, [{}, FORCED, FORCED])
            await web.fail_back()
            await load_in(web)
            assert (web.specs("scaledobjects", "minReplicaCount"), forcing(web)) == ([3, 3, 3], NOWHERE)

    run_virtual(story())


def test_pre_scaled_replicas_stay_until_their_cleanup(tmp_path: Path) -> None:
    async def story() -> None:
        async with serving(tmp_path) as web:
            policy = web.controller.policy
            guards = replace(policy.guards, add_replicas=AddReplicas.ON_SUSPICION)
            automatic = tuple(replace(one, mode=Mode.AUTO) for one in policy.applications)
            await web.controller.in_force.use_policy(
                replace(policy, applications=automatic, guards=guards, generation="2")
            )
            web.fleet.kill_cluster(NORTH)
            await web.fleet.until(lambda: web.specs("deployments")[1] == 3, seconds=60, step=0.1)
            web.fleet.revive_cluster(NORTH)
            await web.fleet.clock.sleep(20)
            assert (web.specs("deployments"), forcing(web)) == ([3, 3, None], [{}, FORCED, {}])
            await web.fleet.until(lambda: web.specs("deployments")[1] == 0, seconds=900, step=5)
            assert forcing(web) == NOWHERE
            assert RunKind.EVACUATION not in {
                run.plan.run_kind for run in web.controller.context.runs.values()
            }

    run_virtual(story())


def test_a_suspended_cluster_keeps_its_replicas_but_none_are_started(tmp_path: Path) -> None:
    async def story() -> None:
        async with serving(tmp_path) as web:
            context = web.controller.context
            suspended = [(context.policy.applications[0].name, name) for name in (NORTH, SOUTH)]

            def changes(name: ClusterName) -> list[bool]:
                seen, moves = context.observed.inventories[name], context.history.moves
                return [
                    forced for _, forced in activation_changes(context.policy, moves, (), suspended, seen)
                ]

            assert (changes(NORTH), changes(SOUTH)) == ([True], [])

    run_virtual(story())


def test_replacements_that_an_earlier_release_started_are_kept_too(tmp_path: Path) -> None:
    async def story() -> None:
        async with serving(tmp_path) as web:
            await web.lose_north()
            await load_in(web, SOUTH)
            web.clusters[SOUTH].patch(
                "scaledobjects", "web", {"metadata": {"annotations": dict.fromkeys(FORCED)}}
            )
            await web.fleet.until(lambda: forcing(web)[1] == FORCED, seconds=60, step=1)

    run_virtual(story())


def test_an_annotation_that_was_switched_off_is_off_again_after_the_failback(tmp_path: Path) -> None:
    off = {PAUSED: "false", FORCE_ACTIVATION: "false"}

    async def story() -> None:
        async with serving(tmp_path, idling(off)) as web:
            await web.lose_north()
            await web.write(workload("web") + idling(off, most=8))
            await web.run()
            assert web.specs("deployments")[1] == 3
            await web.fail_back()
            assert forcing(web)[:2] == [{FORCE_ACTIVATION: "false"}] * 2

    run_virtual(story())


def test_an_activation_that_a_person_forced_stays_and_a_drain_pauses_it(tmp_path: Path) -> None:
    async def story() -> None:
        async with serving(tmp_path, idling({FORCE_ACTIVATION: "true"}), EVERYWHERE) as web:
            await web.run("drain", domain="region/north")
            assert web.clusters[NORTH].get("scaledobjects")["metadata"]["annotations"][PAUSED_REPLICAS] == "0"
            await web.fail_back()
            assert (web.specs("deployments")[0], forcing(web)) == (3, [{FORCE_ACTIVATION: "true"}] * 3)

    run_virtual(story())


def test_a_failover_goes_on_if_keda_sees_the_annotation_only_at_its_next_poll(tmp_path: Path) -> None:
    async def story() -> None:
        async with serving(tmp_path) as web:
            south = web.clusters[SOUTH]
            south.obeys_forcing = False
            web.fleet.kill_cluster(NORTH)
            await web.fleet.clock.sleep(30)
            request = {"actor": "ada@desk", "verb": "start", "kind": "evacuation", "domain": "region/north"}
            await web.controller.command(request)
            await web.fleet.clock.sleep(30)
            assert web.specs("deployments")[1] == 0
            south.obeys_forcing = True
            await load_in(web)
            assert web.specs("deployments")[1] == 3
            runs = web.controller.context.runs.values()
            assert [run.state for run in runs if run.plan.run_kind is RunKind.EVACUATION] == [RunState.DONE]

    run_virtual(story())


def test_a_keda_that_cannot_be_forced_is_named_before_and_after(tmp_path: Path) -> None:
    async def story() -> None:
        async with serving(tmp_path) as web:
            south, context = web.clusters[SOUTH], web.controller.context

            def warnings() -> str:
                live = workload_warnings(
                    context.policy, context.observed.inventories[SOUTH], serves_holds=True
                )
                return str(live)

            assert "KEDA" not in warnings() + str(survivability(context.snapshot(), context.policy))
            south.store.items["autoscaling", "horizontalpodautoscalers"] = {
                ("shop", "keda-hpa-web"): keda_autoscaler("2.17.2")
            }
            await web.fleet.until(lambda: "KEDA 2.17" in warnings(), seconds=60, step=1)
            assert "KEDA 2.17" in str(survivability(context.snapshot(), context.policy))
            south.obeys_forcing = False
            web.fleet.kill_cluster(NORTH)
            await web.fleet.clock.sleep(30)
            request = {"actor": "ada@desk", "verb": "start", "kind": "evacuation", "domain": "region/north"}
            await web.controller.command(request)
            await web.fleet.clock.sleep(30)
            told = [
                one.sentence
                for one in conditions_of(web.controller.status(), context.now().wall.timestamp())
                if one.code == "set-back"
            ]
            assert told
            assert all(one.startswith("KEDA ") and "Git" not in one for one in told)
            assert "idleReplicaCount" in told[0]

    run_virtual(story())


@pytest.mark.parametrize(
    ("version", "own_labels", "warns"),
    [
        ("2.17.2", {}, True),
        ("v2.9.0", {}, True),
        ("2.18.0", {}, False),
        ("main", {}, False),
        ("1.4.0", {VERSION_LABEL: "1.4.0"}, False),
    ],
)
def test_only_keda_s_own_version_counts(version: str, own_labels: dict[str, str], warns: bool) -> None:
    scaler = json.loads(idling().removeprefix("---"))
    scaler["metadata"]["labels"] = own_labels
    ref = WorkloadRef(object_kind="Deployment", namespace="shop", name="web")
    state = workload_state(ref, {"metadata": {"name": "web"}}, [keda_autoscaler(version), scaler])
    assert state.autoscaler is not None
    assert bool(state.autoscaler.activation_obstacle) is warns
