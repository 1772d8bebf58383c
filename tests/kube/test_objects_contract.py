"""The contract of `compare_objects` and `apply_object`: what failover relies on holds in the fake, the lab and a real
kube-apiserver.
"""

import asyncio
import json
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from failover.kube.cluster import JSON_PATCH, MERGE, KubeCluster
from failover.model.changes import ObjectChange, ScaleChange
from failover.model.errors import Conflict, FencedOff, Rejected
from failover.model.inventory import WorkloadState
from failover.model.objects import FieldConflict, ObjectAction, ObjectState, OwnedObject
from failover.model.steps import ScaleField
from tests.kube.object_places import (
    SHOP,
    WIDGETS,
    ObjectPlace,
    change_of,
    manifests_in_use,
    ref_of,
    the_lab_of_objects,
    the_real_one_of_objects,
    the_simulated_one_of_objects,
    the_twin_of_objects,
)
from tests.kube.places import permit


@pytest.fixture(params=["twin", "simulated", "lab", "real"])
async def place(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[ObjectPlace]:
    if request.param == "real":
        maker = the_real_one_of_objects(request.getfixturevalue("contract_plane"), tmp_path)
    else:
        makers = {
            "twin": the_twin_of_objects,
            "simulated": the_simulated_one_of_objects,
            "lab": the_lab_of_objects,
        }
        maker = makers[request.param](tmp_path)
    async for made in maker:
        yield made


def config_map(name: str = "settings", namespace: str = "shop", **data: Any) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, "namespace": namespace, "labels": {"test": "objects"}},
        "data": data,
    }


def deployment(image: str = "nginx:1", **spec: Any) -> dict[str, Any]:
    labels = {"app": "objects"}
    container = {"name": "c", "image": image, "resources": {"requests": {"cpu": "10m"}}}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "objects", "namespace": "shop"},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
            **spec,
        },
    }


def change_to(seen: WorkloadState, replicas: int) -> ScaleChange:
    return ScaleChange(
        cluster="c",
        cluster_uid="",
        workload=seen.ref,
        field=ScaleField.REPLICAS,
        before=seen.wanted,
        after=replicas,
        resource_version=seen.resource_version,
    )


async def scale(place: ObjectPlace, state: ObjectState, replicas: int) -> None:
    """As the runner does: read again if the workload's controller has written meanwhile."""
    workload = state.ref.workload
    assert workload is not None
    for _ in range(20):
        (seen,) = await place.scaler.read_workloads([workload])
        try:
            await place.scaler.scale(permit(), change_to(seen, replicas))
        except Conflict:
            continue
        return
    raise AssertionError("others write all the time")


def marks(item: dict[str, Any]) -> tuple[str, str, str]:
    metadata = item["metadata"]
    notes = metadata["annotations"]
    return metadata["labels"]["failover/application"], notes["failover/epoch"], notes["failover/digest"]


async def test_a_missing_object_is_created_once(place: ObjectPlace) -> None:
    item = config_map(a="1")
    (seen,) = await place.compare(item)
    assert (seen.exists, seen.differs, seen.refused) == (False, (), "")
    made = await place.apply(item)
    assert made.uid
    assert made.resource_version
    assert (made.exists, made.application, made.digest, made.differs) == (True, "shop", "d1", ())
    found = await place.read(made.ref)
    assert found["data"] == {"a": "1"}
    assert marks(found) == ("shop", "7", "d1")
    with pytest.raises(Conflict):  # who was the first is not overwritten
        await place.cluster.apply_object(permit(), change_of(item, seen), json.dumps(config_map(a="2")))
    assert (await place.read(made.ref))["data"] == {"a": "1"}


async def test_equal_is_equal_and_a_second_apply_writes_nothing(place: ObjectPlace) -> None:
    for item in (config_map(a="1"), deployment()):
        made = await place.apply(item)
        await asyncio.sleep(0.5 if item["kind"] == "Deployment" else 0)  # its controller writes the status
        (seen,) = await place.compare(item)
        assert (seen.differs, seen.conflicts, seen.refused) == ((), (), "")
        again = await place.apply(item)
        assert (again.uid, again.resource_version) == (made.uid, seen.resource_version)


async def test_a_difference_names_its_fields_and_changes_nothing(place: ObjectPlace) -> None:
    await place.apply(config_map(a="1", b="2"))
    (seen,) = await place.compare(config_map(a="one", c="3"))
    assert seen.differs == ("data.a", "data.b", "data.c")
    assert (await place.read(seen.ref))["data"] == {"a": "1", "b": "2"}
    after = await place.apply(config_map(a="one", c="3"), digest="d2")
    assert (await place.read(after.ref))["data"] == {"a": "one", "c": "3"}, "what left the manifest is gone"


async def test_what_was_applied_last_and_did_not_move_needs_no_dry_run(place: ObjectPlace) -> None:
    items = [config_map(f"settings-{number}", a=str(number)) for number in range(6)]
    made = [await place.apply(item) for item in items]
    rows = [
        OwnedObject(
            ref=state.ref,
            uid=state.uid,
            application=SHOP,
            digest="d1",
            resource_version=state.resource_version,
        )
        for state in made
    ]
    await place.change_as("kubectl-edit", made[2].ref, {"data": {"b": "drift"}})
    await place.change_as("kubectl-edit", made[3].ref, {"data": {"a": "drift"}})
    states = await place.compare(*items, config_map("new", a="1"), owned=rows)
    assert [state.exists for state in states] == [True] * 6 + [False]
    assert [state.differs for state in states[:4]] == [(), (), (), ("data.a",)]
    assert states[3].conflicts == (FieldConflict(manager="kubectl-edit", field="data.a"),)
    assert [state.uid for state in states[:6]] == [state.uid for state in made]


async def test_a_workload_begins_with_no_replica_and_keeps_those_that_a_scale_gave(
    place: ObjectPlace,
) -> None:
    made = await place.apply(deployment())
    assert (made.replicas, made.owns_replicas) == (0, True)
    again = await place.apply(deployment("nginx:2"))
    assert (again.replicas, again.owns_replicas) == (0, True), "left out, the number would become 1"
    await scale(place, again, 3)
    (seen,) = await place.compare(deployment("nginx:3"))
    assert (seen.replicas, seen.owns_replicas) == (3, False)
    assert seen.differs == ("spec.template.spec.containers[c].image",)
    after = await place.apply(deployment("nginx:3"))
    assert (after.replicas, after.owns_replicas) == (3, False)
    assert (await place.read(after.ref))["spec"]["replicas"] == 3


@pytest.mark.parametrize("place", ["lab", "real"], indirect=True)
async def test_the_first_replicas_come_though_the_workload_was_written_meanwhile(place: ObjectPlace) -> None:
    """Its controller writes a new workload several times a second. A number that somebody else has set is left alone.

    A fake is stricter: it refuses whatever was written meanwhile.
    """
    assert isinstance(place.scaler, KubeCluster)
    place.scaler.fenced = True
    (absent,) = await place.compare(deployment())
    made = await place.scaler.apply_object(
        permit(), change_of(deployment(), absent), json.dumps(deployment())
    )
    workload = made.ref.workload
    assert workload is not None
    (seen,) = await place.scaler.read_workloads([workload])
    first = change_to(seen, 3)
    await place.change_as("kubectl-label", made.ref, {"metadata": {"labels": {"written": "meanwhile"}}})
    assert (await place.scaler.scale(permit(), first)).wanted == 3
    await place.change_as("kubectl-scale", made.ref, {"spec": {"replicas": 5}})
    with pytest.raises(Conflict):
        await place.scaler.scale(permit(), first)
    assert (await place.read(made.ref))["spec"]["replicas"] == 5


@pytest.mark.parametrize("place", ["lab"], indirect=True)
@pytest.mark.parametrize(
    ("kind", "fenced", "condition"),
    [("Deployment", True, JSON_PATCH), ("Deployment", False, MERGE), ("StatefulSet", True, MERGE)],
)
async def test_single_writers_and_clusters_without_a_fence_need_the_version_always(
    place: ObjectPlace, kind: str, fenced: bool, condition: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A late request could start a second writer, or come from an earlier leader."""
    assert isinstance(place.scaler, KubeCluster)
    place.scaler.fenced = fenced
    made = await place.apply(deployment() | {"kind": kind})
    transport, sent = place.scaler._transport, list[str]()
    send = transport.send

    async def heard(method: str, path: str, body: Any, **more: Any) -> dict[str, Any]:
        sent.append(more["content_type"])
        return await send(method, path, body, **more)

    monkeypatch.setattr(transport, "send", heard)
    await scale(place, made, 3)
    assert sent[0] == condition


async def test_an_object_that_moved_is_a_conflict_and_stays(place: ObjectPlace) -> None:
    item = config_map(a="1")
    made = await place.apply(item)
    await place.change_as("kubectl-edit", made.ref, {"data": {"b": "2"}})
    other = replace(made, uid="00000000-0000-0000-0000-000000000000")
    (seen,) = await place.compare(item)
    for stale in (made, replace(other, resource_version=seen.resource_version)):
        with pytest.raises(Conflict):
            await place.cluster.apply_object(permit(), change_of(item, stale), json.dumps(config_map(a="3")))
    assert (await place.read(made.ref))["data"] == {"a": "1", "b": "2"}


async def test_a_field_of_another_manager_is_told_and_taken_only_by_force(place: ObjectPlace) -> None:
    made = await place.apply(deployment())
    container = {"name": "c", "image": "nginx:9", "resources": {"requests": {"cpu": "10m"}}}
    await place.change_as(
        "kubectl-set", made.ref, {"spec": {"template": {"spec": {"containers": [container]}}}}
    )
    (seen,) = await place.compare(deployment())
    image = "spec.template.spec.containers[c].image"
    assert seen.differs == (image,)
    assert seen.conflicts == (FieldConflict(manager="kubectl-set", field=image),)
    with pytest.raises(Rejected, match=r"kubectl-set owns spec\.template"):
        await place.apply(deployment())
    after = await place.apply(deployment(), force=True)
    (seen,) = await place.compare(deployment())
    assert (seen.uid, seen.differs, seen.conflicts) == (after.uid, (), ())


async def test_after_a_forced_adoption_a_field_that_leaves_the_manifest_goes(place: ObjectPlace) -> None:
    """The manager that set it before would keep it otherwise. Fields that no manifest names stay with their owners."""
    await place.create_as(
        "kubectl-create", deployment("nginx:0", replicas=2, minReadySeconds=5, revisionHistoryLimit=3)
    )
    (seen,) = await place.compare(deployment(minReadySeconds=5))
    assert (seen.application, seen.replicas, seen.owns_replicas) == ("", 2, False)
    adopted = await place.apply(deployment(minReadySeconds=5), force=True)
    assert (adopted.uid, adopted.application, adopted.replicas) == (seen.uid, "shop", 2)
    await place.apply(deployment(), digest="d2")
    spec = (await place.read(adopted.ref))["spec"]
    assert (spec.get("minReadySeconds", 0), spec["revisionHistoryLimit"], spec["replicas"]) == (0, 3, 2)


async def test_a_refusal_is_told_before_and_after(place: ObjectPlace) -> None:
    await place.apply(deployment())
    moved = deployment()
    moved["spec"]["selector"] = {"matchLabels": {"app": "other"}}
    moved["spec"]["template"]["metadata"]["labels"] = {"app": "other"}
    (seen,) = await place.compare(moved)
    assert (seen.exists, seen.differs) == (True, None)
    assert seen.immutable == ("spec.selector",)
    assert seen.refused.endswith("`--replace Deployment/objects`")
    with pytest.raises(Rejected, match="field is immutable"):
        await place.apply(moved)
    with pytest.raises(Rejected, match=r"\.spec\.replcas: field not declared in schema"):
        await place.apply(deployment(replcas=3))


async def test_an_address_that_the_cluster_gave_a_service_stays(place: ObjectPlace) -> None:
    item = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "objects", "namespace": "shop"},
        "spec": {
            "type": "NodePort",
            "selector": {"app": "objects"},
            "ports": [{"port": 80, "targetPort": 8080}],
        },
    }
    made = await place.apply(item)
    before = (await place.read(made.ref))["spec"]
    assert before["clusterIP"]
    assert before["ports"][0]["nodePort"]
    item["spec"] |= {"selector": {"app": "new"}}  # type: ignore[operator]
    (seen,) = await place.compare(item)
    assert seen.differs == ("spec.selector.app",)
    await place.apply(item)
    after = (await place.read(made.ref))["spec"]
    assert (after["clusterIP"], after["ports"]) == (before["clusterIP"], before["ports"])


async def test_a_custom_object_follows_its_definition(place: ObjectPlace) -> None:
    blue = {
        "apiVersion": "example.com/v1",
        "kind": "Widget",
        "metadata": {"name": "blue", "namespace": "shop"},
        "spec": {"size": 3},
    }
    (seen,) = await place.compare(blue)
    assert "does not know the kind Widget" in seen.refused
    with pytest.raises(Rejected, match="does not know the kind Widget"):
        await place.apply(blue)
    both = await place.compare(WIDGETS, blue)
    assert [(state.exists, state.refused) for state in both] == [(False, ""), (False, "")]
    await place.apply(WIDGETS)
    made = await place.apply(blue)  # at once: the definition's step ends when it is served
    assert (await place.read(made.ref))["spec"] == {"size": 3}
    assert [state.differs for state in await place.compare(WIDGETS, blue)] == [(), ()]


async def test_a_namespace_comes_before_what_lies_in_it(place: ObjectPlace) -> None:
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "pay"}}
    inside = config_map(namespace="pay", a="1")
    (seen,) = await place.compare(inside)
    assert (seen.exists, seen.differs) == (False, None)
    assert 'namespaces "pay" not found' in seen.refused
    with pytest.raises(Rejected, match='namespaces "pay" not found'):
        await place.apply(inside)
    both = await place.compare(namespace, inside)
    assert [(state.differs, state.refused) for state in both] == [((), ""), (None, "")]
    await place.apply(namespace)
    made = await place.apply(inside)
    assert (await place.read(made.ref))["data"] == {"a": "1"}


async def test_an_older_epoch_is_fenced_off_and_people_pass(place: ObjectPlace) -> None:
    item = config_map(a="1")
    made = await place.apply(item, epoch=8)
    await place.raise_fence(9)
    async with asyncio.timeout(20):  # the API server reads the fence with a delay
        while True:
            try:
                await place.apply(config_map(a="2"), epoch=8)
            except FencedOff:
                break
            await asyncio.sleep(0.2)
    with pytest.raises(FencedOff):
        await place.apply(config_map("another", a="1"), epoch=8)
    (seen,) = await place.compare(config_map(a="5"))
    assert seen.differs == ("data.a",), "a dry run needs no epoch"
    await place.change_as("kubectl-edit", made.ref, {"data": {"b": "by hand"}})
    await place.apply(config_map(a="3"), epoch=9)
    assert (await place.read(made.ref))["data"] == {"a": "3", "b": "by hand"}


async def test_an_old_permit_and_another_cluster_change_nothing(place: ObjectPlace) -> None:
    item = config_map(a="1")
    (seen,) = await place.compare(item)
    with pytest.raises(Conflict, match="expired before"):
        await place.cluster.apply_object(permit(good=False), change_of(item, seen), json.dumps(item))
    elsewhere = replace(change_of(item, seen), cluster_uid="some-other-uid")
    with pytest.raises(Rejected, match="another cluster"):
        await place.cluster.apply_object(permit(8), elsewhere, json.dumps(item))
    assert not (await place.compare(item))[0].exists


async def test_no_answer_quotes_a_secret(place: ObjectPlace) -> None:
    item = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "password", "namespace": "shop", "labels": {"test": "objects"}},
        "data": {"password": "aHVudGVyMg=="},
    }
    made = await place.apply(item)
    assert ref_of(item) == made.ref
    for value in ({"secret": "hunter2hunter2"}, 20261223):
        (seen,) = await place.compare({**item, "data": {"password": value}})
        assert seen.refused
        assert "hunter2hunter2" not in seen.refused
        assert "20261223" not in seen.refused


async def test_the_generated_rights_and_fence_suffice(place: ObjectPlace) -> None:
    objects = manifests_in_use().objects
    assert await place.cluster.check_permissions([], fence=True, manifests=objects) == ()


async def test_an_autoscaler_does_nothing_before_the_first_replica(place: ObjectPlace) -> None:
    """So what failover creates with 0 replicas waits for its scale step."""
    scaler = {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "objects", "namespace": "shop"},
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "objects"},
            "minReplicas": 3,
            "maxReplicas": 5,
        },
    }
    made = await place.apply(deployment())
    await place.create_as("kubectl-create", scaler)
    await asyncio.sleep(0.5)
    assert (await place.read(made.ref))["spec"]["replicas"] == 0


# -- removing ----------------------------------------------------------------------------------------------------------


def row_of(made: ObjectState, **changes: Any) -> OwnedObject:
    row = OwnedObject(ref=made.ref, uid=made.uid, application=SHOP, digest="d1")
    return replace(row, **changes)


async def remove(
    place: ObjectPlace, made: ObjectState, action: ObjectAction = ObjectAction.DELETE, epoch: int = 7
) -> str:
    """As the runner does: look, then remove what was seen."""
    (seen,) = await place.cluster.find_objects([row_of(made)])
    change = ObjectChange(
        cluster="c",
        cluster_uid="",
        application=SHOP,
        object=seen.ref,
        api_version="",
        digest="",
        uid=made.uid,
        resource_version=seen.resource_version,
        action=action,
    )
    return await place.cluster.remove_object(permit(epoch), change)


async def test_objects_are_found_by_the_ledger_and_deleted(place: ObjectPlace) -> None:
    made = [await place.apply(config_map(f"settings-{number}", a="1")) for number in range(5)]
    made.append(await place.apply(deployment(replicas=2)))
    rows = [row_of(one) for one in made]
    found = await place.cluster.find_objects(rows)
    assert [(state.ref, state.uid, state.exists) for state in found] == [
        (one.ref, one.uid, True) for one in made
    ]
    for one in reversed(made):
        assert await remove(place, one) == ""
    assert not any(state.exists for state in await place.cluster.find_objects(rows))
    assert await remove(place, made[0]) == "was gone already"


async def test_a_stranger_of_the_same_name_is_not_deleted(place: ObjectPlace) -> None:
    made = await place.apply(config_map(a="1"))
    await remove(place, made)
    await place.create_as("kubectl", config_map(a="theirs"))
    with pytest.raises((Conflict, Rejected)):
        await remove(place, made)
    assert (await place.read(made.ref))["data"] == {"a": "theirs"}


async def test_an_older_epoch_deletes_nothing(place: ObjectPlace) -> None:
    made = await place.apply(config_map(a="1"))
    await place.raise_fence(9)
    with pytest.raises(FencedOff):
        await remove(place, made, epoch=8)
    assert (await place.read(made.ref))["data"] == {"a": "1"}
    assert await remove(place, made, epoch=9) == ""


async def test_what_is_let_go_stays_without_our_marks(place: ObjectPlace) -> None:
    made = await place.apply(config_map(a="1"))
    await remove(place, made, ObjectAction.RELEASE)
    found = await place.read(made.ref)
    assert found["data"] == {"a": "1"}
    metadata = found["metadata"]
    assert not any(
        key.startswith("failover/") for key in (*metadata.get("labels", {}), *metadata.get("annotations", {}))
    )
    await place.change_as("kubectl", made.ref, {"data": {"a": "2"}})
    (seen,) = await place.compare(config_map(a="1"))
    assert [one.field for one in seen.conflicts] == ["data.a"], "nothing of it is ours any more"


async def test_a_namespace_and_a_definition_tell_what_is_left_in_them(place: ObjectPlace) -> None:
    namespace = await place.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "pay"}})
    definition = await place.apply(WIDGETS)
    widget = {
        "apiVersion": "example.com/v1",
        "kind": "Widget",
        "metadata": {"name": "blue", "namespace": "pay"},
    }
    made = await place.apply(widget)
    looks = place.scaler  # the generated rights do not let us list everything
    both = [namespace.ref, definition.ref]
    assert [[one.uid for one in found.objects] for found in await looks.contents_of(both)] == [[made.uid]] * 2
    await remove(place, made)
    assert [(found.objects, found.unknown) for found in await looks.contents_of(both)] == [((), ())] * 2
    assert await remove(place, definition) == ""
    assert await remove(place, namespace) == ""
