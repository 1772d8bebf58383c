"""The contract of the Cluster port, for the fake, the simulation's port, the lab's API server and a real
kube-apiserver.
"""

import asyncio
import time
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from failover.kube.cluster import MERGE
from failover.kube.fence import NEWER_EPOCH
from failover.kube.permissions.rbac import manifest
from failover.model.baselines import COPY_BYTES_MAX
from failover.model.changes import CronJobChange, RaiseFence
from failover.model.errors import Conflict, FencedOff, LocalFault, NotFound, Rejected
from failover.model.fence_copies import CopyKey
from failover.model.ids import Epoch
from failover.model.inventory import WaitCause, WaitingReplicas, WorkloadState
from failover.model.resources import replicas_that_fit
from failover.model.steps import ScaleField
from tests.kube.places import (
    GHOST,
    INVOICES,
    WEB,
    Place,
    change,
    fence_read,
    permit,
    ready,
    the_real_one,
)
from tests.servers.kubernetes.controlplane import ControlPlane
from tests.support.policies import policy
from tests.support.served_fleet import DEFINITIONS


async def test_an_inventory_is_whole(place: Place) -> None:
    await ready(place.least, 2)
    seen = await place.least.inventory([WEB, GHOST])
    assert seen.uid
    assert seen.nodes_ready == seen.nodes_total == len(seen.nodes) > 0
    assert all(node.free.pods > 0 and node.free.cpu_m > 0 for node in seen.nodes)
    for resource in ("cpu", "memory", "pods"):
        given, taken = (part.by_name()[resource] for part in (seen.allocatable, seen.requested))
        assert given - taken == seen.free.by_name()[resource], "no node of these owes anything"
    web, ghost = seen.workloads
    assert (web.exists, web.wanted, web.ready, web.pods) == (True, 2, 2, 2)
    assert not ghost.exists
    assert seen.odd == ()


async def test_a_scale_lands_with_the_epoch_as_its_manager_and_pods_follow(place: Place) -> None:
    before = await ready(place.least, 2)
    uid = (await place.least.inventory([])).uid
    after = await place.least.scale(permit(7), change(before, 4, uid))
    assert (after.wanted, after.ready) == (4, 2)
    state = await ready(place.least, 4)
    assert "failover-e7" in state.managers
    fewer = await place.least.scale(permit(7), change(state, 1, uid))
    assert (fewer.wanted, fewer.ready) == (1, 1), "the one that stays is as ready as it was"


async def waiting(place: Place, cause: WaitCause, replicas: int) -> WaitingReplicas:
    """The replicas that wait, once an inventory shows so many of them for this cause."""
    async with asyncio.timeout(30):
        while True:
            (state,) = (await place.least.inventory([WEB])).workloads
            found = [item for item in state.waiting or () if item.cause is cause]
            if sum(item.replicas for item in found) == replicas:
                return found[0]
            await asyncio.sleep(0.1)


async def test_replicas_without_a_node_wait_in_the_schedulers_words(place: Place) -> None:
    before = await ready(place.least, 2)
    assert not (await place.least.inventory([WEB])).workloads[0].waiting
    await place.close_nodes()
    seen = await place.least.inventory([WEB])
    room = sum(replicas_that_fit(node.free, before.requests) for node in seen.nodes)
    began = seen.taken_mono
    await place.least.scale(permit(), change(before, 2 + room + 3, ""))
    found = await waiting(place, WaitCause.NO_NODE, 3)
    (state,) = (await place.least.inventory([WEB])).workloads
    assert (state.on_nodes, state.refused, state.arriving) == (2 + room, 3, 0)
    assert found.reason == "Unschedulable"
    assert "nodes are available" in found.message
    assert began - 1.5 <= found.since_mono <= (await place.least.inventory([])).taken_mono


async def test_replicas_that_a_quota_refuses_wait_in_the_api_servers_words(place: Place) -> None:
    before = await ready(place.least, 2)
    await place.fill_quota()
    await place.least.scale(permit(), change(before, 4, ""))
    found = await waiting(place, WaitCause.QUOTA, 2)
    (state,) = (await place.least.inventory([WEB])).workloads
    assert (state.on_nodes, state.refused, state.arriving) == (2, 2, 0)
    assert found.reason == "FailedCreate"
    assert "exceeded quota" in found.message


async def test_a_start_is_measured(place: Place) -> None:
    await ready(place.least, 2)
    (state,) = (await place.least.inventory([WEB])).workloads
    assert state.longest_start_s is not None
    assert 0 <= state.longest_start_s <= 30
    (state,) = await place.least.read_workloads([WEB])
    assert state.waiting is None, "only an inventory reads pods"


async def test_a_change_is_told_at_once(place: Place) -> None:
    before = await ready(place.least, 2)
    async with asyncio.timeout(20):  # pods may still be settling
        while True:
            clock = time.monotonic()
            await place.least.wait_for_change([before], 0.5)
            if time.monotonic() - clock >= 0.4:
                break
            (before,) = await place.least.read_workloads([WEB])
    waiting = asyncio.ensure_future(place.least.wait_for_change([before], 30.0))
    await asyncio.sleep(0.2)
    assert not waiting.done()
    await place.scale_as("kubectl", 3)
    await asyncio.wait_for(waiting, 2)


async def test_a_pod_that_is_being_stopped_still_counts(place: Place) -> None:
    before = await ready(place.least, 2)
    await place.hold_pods(True)
    await place.least.scale(permit(), change(before, 0, ""))
    assert await place.least.has_pods(WEB)
    await place.hold_pods(False)
    async with asyncio.timeout(30):
        while True:
            if not await place.least.has_pods(WEB):
                break
            await asyncio.sleep(0.05)
    assert (await ready(place.least, 0)).wanted == 0


async def test_a_volume_that_one_node_may_write_makes_a_single_writer(place: Place) -> None:
    before = await ready(place.least, 2)
    assert not before.single_writer
    await place.mount_claim("ReadWriteMany")
    assert not (await place.least.read_workloads([WEB]))[0].single_writer
    await place.mount_claim("ReadWriteOnce")
    async with asyncio.timeout(30):
        while True:
            state = await ready(place.least, 2)
            assert state.single_writer
            try:
                after = await place.least.scale(permit(), change(state, 3, ""))
                break
            except Conflict:  # the rollout still writes the object's status
                continue
    assert after.single_writer, "the state returned by a scale keeps `single_writer`"


async def test_a_stale_resource_version_is_a_conflict_and_changes_nothing(place: Place) -> None:
    before = await ready(place.least, 2)
    await place.least.scale(permit(), change(before, 3, ""))
    with pytest.raises(Conflict):
        await place.least.scale(permit(), change(before, 5, ""))
    (state,) = await place.least.read_workloads([WEB])
    assert state.wanted == 3


async def test_a_missing_object_another_cluster_and_an_old_permit_are_told_apart(place: Place) -> None:
    before = await ready(place.least, 2)
    with pytest.raises(Rejected, match="another cluster"):
        await place.least.scale(permit(8), change(before, 3, "some-other-uid"))
    with pytest.raises(Conflict, match="expired before"):
        await place.least.scale(permit(good=False), change(before, 3, ""))
    with pytest.raises((NotFound, LocalFault)):
        await place.cluster.scale(permit(), change(before, 3, "", workload=GHOST))
    (state,) = await place.least.read_workloads([WEB])
    assert state.wanted == 2


async def test_the_fence_rises_only_and_refuses_an_older_epoch(place: Place) -> None:
    seen = await place.least.inventory([WEB])
    top = (seen.fence_epoch or 0) + 10
    await place.least.raise_fence(
        permit(top), RaiseFence(cluster="c", cluster_uid=seen.uid, epoch=Epoch(top))
    )
    assert (await place.least.inventory([])).fence_epoch == top
    with pytest.raises(FencedOff):
        await place.least.raise_fence(
            permit(top - 1), RaiseFence(cluster="c", cluster_uid="", epoch=Epoch(top - 1))
        )
    await fence_read(place)
    state = await ready(place.least, 2)
    with pytest.raises(FencedOff):
        await place.least.scale(permit(top - 1), change(state, 3, ""))
    assert (await place.least.scale(permit(top), change(state, 3, ""))).wanted == 3


async def test_the_copy_of_the_baselines_shares_the_configmap_and_leaves_the_fence_alone(
    place: Place,
) -> None:
    cluster, seen = place.least, await place.least.inventory([WEB])
    top, first = (seen.fence_epoch or 0) + 10, await cluster.read_copy(CopyKey.BASELINES)
    await cluster.raise_fence(permit(top), RaiseFence(cluster="c", cluster_uid="", epoch=Epoch(top)))
    largest = "x" * (COPY_BYTES_MAX + 1024)
    await cluster.write_copy(permit(top + 5), seen.uid, CopyKey.BASELINES, before=first, after=largest)
    assert (await cluster.inventory([])).fence_epoch == top, "a later epoch's copy does not raise the fence"

    await cluster.raise_fence(permit(top + 1), RaiseFence(cluster="c", cluster_uid="", epoch=Epoch(top + 1)))
    with pytest.raises(FencedOff):
        await cluster.write_copy(
            permit(top), "", CopyKey.BASELINES, before=largest, after="of a former leader"
        )
    with pytest.raises(Conflict):
        await cluster.write_copy(
            permit(top + 1), "", CopyKey.BASELINES, before="another text", after="unread"
        )
    with pytest.raises(Conflict):
        await cluster.write_copy(
            permit(top + 1, good=False), "", CopyKey.BASELINES, before=largest, after="too late"
        )
    with pytest.raises(Rejected):
        await cluster.write_copy(
            permit(top + 1), "another-uid", CopyKey.BASELINES, before=largest, after="elsewhere"
        )
    assert await cluster.read_copy(CopyKey.BASELINES) == largest

    await fence_read(place)
    state = await ready(cluster, 2)
    with pytest.raises(FencedOff):
        await cluster.scale(permit(top), change(state, 3, ""))
    assert (await cluster.scale(permit(top + 1), change(state, 3, ""))).wanted == 3


async def test_the_generated_rights_suffice_and_nothing_is_missing(place: Place) -> None:
    problems = await place.least.check_permissions([WEB], fence=True)
    assert [item for item in problems if not item.warning] == []
    (warning,) = (
        await place.least.check_permissions([GHOST], fence=False) if place.least is place.cluster else (None,)
    )
    assert warning is None or "does not exist" in warning.sentence


async def fence_problem(place: Place, words: str) -> None:
    """Wait until the check of the rights says this of the fence, and nothing else; "" for no problem at all."""
    async with asyncio.timeout(30):  # a real server reads its policies once a second
        while True:
            problems = await place.least.check_permissions([WEB], fence=True)
            if not words and not problems:
                return
            if words and len(problems) == 1 and words in problems[0].sentence and not problems[0].warning:
                return
            await asyncio.sleep(0.1)


async def test_a_fence_that_refuses_no_earlier_leader_is_told(place: Place) -> None:
    await ready(place.least, 2)
    await fence_problem(place, "")
    await place.remove_fence_policy()
    await fence_problem(place, "is missing")
    assert not await place.least.fence_holds(WEB)
    await place.apply_fence_policy()
    top = ((await place.least.inventory([])).fence_epoch or 0) + 5
    await place.least.raise_fence(permit(top), RaiseFence(cluster="c", cluster_uid="", epoch=Epoch(top)))
    await fence_problem(place, "" if place.follows_the_fence_again else "no longer reads the ConfigMap")
    assert await place.least.fence_holds(WEB) is place.follows_the_fence_again


async def test_an_event_is_written(place: Place) -> None:
    state = await ready(place.least, 2)
    await place.least.record_event(permit(), change(state, 3, ""), "replicas 2 -> 3 by a test")


async def test_a_value_that_another_manager_took_back_names_that_manager(place: Place) -> None:
    before = await ready(place.least, 2)
    await place.least.scale(permit(7), change(before, 4, ""))
    await ready(place.least, 4)
    await place.scale_as("kubectl-scale", 1)
    state = await ready(place.least, 1)
    assert (state.wanted, state.managers) == (1, ("kubectl-scale",))


async def test_the_same_number_changes_no_owner_and_a_scale_to_0_ends_all_ownership(place: Place) -> None:
    await place.least.scale(permit(7), change(await ready(place.least, 2), 3, ""))
    for replicas, managers in ((3, ("failover-e7",)), (0, ()), (2, ())):
        await place.scale_as("kubectl", replicas)
        assert (await ready(place.least, replicas)).managers == managers


async def test_an_autoscalers_limits_move_as_far_as_the_plan_says(place: Place) -> None:
    await ready(place.least, 2)
    await place.add_autoscaler(2, 4)
    (state,) = await place.least.read_workloads([WEB])
    assert state.autoscaler is not None
    assert (state.autoscaler.name, state.autoscaler.min_replicas, state.autoscaler.max_replicas) == (
        "web",
        2,
        4,
    )
    wanted = change(
        state,
        5,
        "",
        field=ScaleField.AUTOSCALER_MIN,
        autoscaler="web",
        resource_version=state.autoscaler.resource_version,
    )
    with pytest.raises(Rejected):
        await place.least.scale(permit(), wanted)
    wanted = replace(wanted, autoscaler_max=5)
    after = await place.least.scale(permit(), wanted)
    assert after.autoscaler is not None
    assert (after.autoscaler.min_replicas, after.autoscaler.max_replicas) == (5, 5)
    with pytest.raises(Conflict):
        await place.least.scale(permit(), wanted)
    state = await ready(place.least, 5)
    assert state.autoscaler is not None
    assert state.autoscaler.managers[-1] == "failover-e7"


async def set_minimum(place: Place, epoch: int, lowest: int) -> WorkloadState:
    """Set the autoscaler's minimum, again where Kubernetes wrote its status meanwhile."""
    async with asyncio.timeout(30):
        while True:
            (state,) = await place.least.read_workloads([WEB])
            assert state.autoscaler is not None
            version, field = state.autoscaler.resource_version, ScaleField.AUTOSCALER_MIN
            wanted = change(state, lowest, "", field=field, autoscaler="web", resource_version=version)
            try:
                return await place.least.scale(permit(epoch), wanted)
            except Conflict:
                await asyncio.sleep(0.1)


async def test_the_fence_holds_for_an_autoscaler_too(place: Place) -> None:
    await ready(place.least, 2)
    await place.add_autoscaler(2, 4)
    top = ((await place.least.inventory([])).fence_epoch or 0) + 5
    await place.least.raise_fence(permit(top), RaiseFence(cluster="c", cluster_uid="", epoch=Epoch(top)))
    await fence_read(place)
    with pytest.raises(FencedOff):
        await set_minimum(place, top - 1, 3)
    after = await set_minimum(place, top, 3)
    assert after.autoscaler is not None
    assert after.autoscaler.min_replicas == 3


async def test_a_cron_job_is_suspended_and_resumed_with_a_last_time_behind_the_fence(place: Place) -> None:
    cluster, last = place.cluster, datetime(2026, 1, 1, tzinfo=UTC)
    assert not (await cluster.read_cron_job(INVOICES)).exists
    await place.add_cron_job()
    first = await cluster.read_cron_job(INVOICES, with_jobs=True)
    assert (first.due, first.forbids_overlap, first.last_schedule, first.running) == (True, True, None, 0)
    await cluster.raise_fence(permit(9), RaiseFence(cluster="c", cluster_uid="", epoch=Epoch(9)))
    await fence_read(place)
    stop = CronJobChange(
        cluster="c", cluster_uid="", object=INVOICES, suspend=True, resource_version=first.resource_version
    )
    for stale in (stop, replace(stop, last_schedule=last)):
        with pytest.raises(FencedOff):
            await cluster.set_cron_job(permit(8), stale)
    assert await cluster.read_cron_job(INVOICES) == first
    stopped = await cluster.set_cron_job(permit(9), stop)
    assert (stopped.suspended, stopped.by_others) == (True, False)
    resume = replace(stop, suspend=False, last_schedule=last)
    with pytest.raises(Conflict):
        await cluster.set_cron_job(permit(9), resume)
    resumed = await cluster.set_cron_job(
        permit(9), replace(resume, resource_version=stopped.resource_version)
    )
    assert (resumed.due, resumed.last_schedule) == (True, last)
    assert await cluster.read_cron_job(INVOICES) == resumed


async def test_a_real_fence_holds_for_custom_kinds(contract_plane: ControlPlane, tmp_path: Path) -> None:
    admin, definitions = contract_plane.admin, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    async for place in the_real_one(contract_plane, tmp_path):
        await place.least.raise_fence(permit(9), RaiseFence(cluster="c", cluster_uid="", epoch=Epoch(9)))
        await fence_read(place)
        for definition in DEFINITIONS:
            admin.request("POST", definitions, definition)
            spec = definition["spec"]
            version, names = f"{spec['group']}/{spec['versions'][0]['name']}", spec["names"]
            path = f"/apis/{version}/namespaces/shop/{names['plural']}"
            item = {
                "apiVersion": version,
                "kind": names["kind"],
                "metadata": {"name": "other"},
                "spec": {"size": 1},
            }
            async with asyncio.timeout(30):
                while True:
                    if admin.request("POST", path, item)[0] == 201:
                        break
                    await asyncio.sleep(0.1)
            for part in {
                "Rollout": ("", "/scale"),
                "ScaledObject": ("",),
                "ScaledJob": ("",),
                "Pool": ("/scale",),
            }[names["kind"]]:
                for manager, passes in (("failover-e8", False), ("failover-e9", True), ("kubectl", True)):
                    where = f"{path}/other{part}?fieldManager={manager}"
                    status, answer = admin.request(
                        "PATCH", where, {"spec": {"replicas": 2}}, content_type=MERGE
                    )
                    assert (status == 200, NEWER_EPOCH in str(answer)) == (passes, not passes), (
                        where,
                        answer,
                    )
            admin.request("DELETE", f"{definitions}/{definition['metadata']['name']}")


async def test_applying_the_manifest_again_does_not_lower_the_fence(
    contract_plane: ControlPlane, tmp_path: Path
) -> None:
    async for place in the_real_one(contract_plane, tmp_path):
        top = ((await place.least.inventory([])).fence_epoch or 0) + 3
        await place.least.raise_fence(permit(top), RaiseFence(cluster="c", cluster_uid="", epoch=Epoch(top)))
        await place.least.write_copy(
            permit(top),
            "",
            CopyKey.BASELINES,
            before=await place.least.read_copy(CopyKey.BASELINES),
            after="copy",
        )
        (fence,) = (
            item for item in yaml.safe_load_all(manifest(policy(), fence=True)) if item["kind"] == "ConfigMap"
        )
        path = "/api/v1/namespaces/failover/configmaps/failover-fence"
        status, _ = contract_plane.admin.request("PATCH", path, fence, content_type=MERGE)
        assert status == 200
        assert (await place.least.inventory([])).fence_epoch == top
        assert await place.least.read_copy(CopyKey.BASELINES) == "copy"
