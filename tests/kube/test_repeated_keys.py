"""On a real API server: a manifest that repeats the key of a list is created, changed and compared like any other."""

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest

from failover.kube.connection.responses import FieldsOwned
from failover.model.errors import Conflict, FencedOff
from tests.kube.object_places import change_of, the_real_one_of_objects
from tests.kube.places import permit
from tests.kube.real_objects import Item, RealObjects
from tests.kube.test_handover import patch, row_of
from tests.kube.test_objects_contract import config_map
from tests.servers.kubernetes.controlplane import ControlPlane


def ports(*names: str) -> list[Item]:
    return [{"name": name, "containerPort": 80} for name in names]


def pod_of(item: Item) -> Item:
    spec: Item = item["spec"]
    return pod_of(spec["template"]) if "template" in spec else spec


def names(real: RealObjects, item: Item) -> list[str]:
    return [one["name"] for one in pod_of(real.live(item))["containers"][0].get("ports", ())]


def owners(real: RealObjects, item: Item) -> set[tuple[str, str]]:
    entries = real.live(item)["metadata"]["managedFields"]
    return {(one["manager"], one["operation"]) for one in entries if not one.get("subresource")}


def web(real: RealObjects, *port_names: str, **container: Any) -> Item:
    return real.workload(container={"ports": ports(*port_names), **container})


async def test_every_version_is_what_kubectl_creates_and_takes_one_write(real: RealObjects) -> None:
    path = [{"name": "A", "value": "1"}, {"name": "B", "value": "$(A)"}, {"name": "A", "value": "$(A)2"}]
    aliases = [{"ip": "10.0.0.1", "hostnames": [name]} for name in ("a", "b")]
    udp = {"name": "quic", "containerPort": 80, "protocol": "UDP"}
    versions = [
        web(real, "http", "metrics", args=["a"]),
        web(real, "http", "metrics", image="app:2"),
        web(real, "http", "stats", "admin", env=path),
        real.workload(
            container={"ports": [*ports("http"), udp, *ports("stats")]}, pod={"hostAliases": aliases}
        ),
        web(real, "http"),
        web(real, "metrics", "http"),
        real.workload(),
    ]
    for number, item in enumerate(versions):
        (seen,) = await real.compare(item, digest=f"d{number}")
        assert (seen.refused, seen.conflicts, bool(seen.differs)) == ("", (), number > 0)
        await real.apply(item, digest=f"d{number}")
        witness = {**item, "metadata": {**item["metadata"], "name": "witness"}}
        made = json.loads(real.kubectl("apply", "--dry-run=server", "-ojson", "-f", "-", given=witness))
        assert real.live(item)["spec"]["template"] == made["spec"]["template"]
        assert real.live(item)["spec"]["replicas"] == 0
        assert owners(real, item) == {("failover", "Apply")}
        assert (await real.compare(item, digest=f"d{number}"))[0].differs == ()


async def test_a_stranger_s_change_is_a_conflict_and_his_own_fields_stay(real: RealObjects) -> None:
    item = web(real, "http", "metrics")
    owned = row_of(await real.apply(item))
    real.kubectl("scale", "deployment/web", "--replicas=2")
    real.kubectl("set", "env", "deployment/web", "THEIRS=1")
    rename = [{"op": "replace", "path": "/spec/template/spec/containers/0/ports/1/name", "value": "other"}]
    real.kubectl(
        "patch", "deployment/web", "--field-manager=operator", "--type=json", "-p", json.dumps(rename)
    )
    (seen,) = await real.compare(item, owned=owned)
    field = "spec.template.spec.containers[main].ports"
    assert seen.differs == (f"{field}[metrics]", f"{field}[other]")
    assert [(one.manager, one.field) for one in seen.conflicts] == [("operator", f"{field}[80]")]
    with pytest.raises(FieldsOwned):
        await real.apply(item)
    await real.apply(item, force=True)
    live = real.live(item)
    assert (names(real, item), live["spec"]["replicas"]) == (["http", "metrics"], 2)
    assert pod_of(live)["containers"][0]["env"] == [{"name": "THEIRS", "value": "1"}]


async def test_an_object_of_kubectl_is_adopted(real: RealObjects) -> None:
    item = web(real, "http", "metrics", args=["a"])
    real.kubectl("apply", "-f", "-", given=item)
    (seen,) = await real.compare(item)
    assert (seen.differs, seen.conflicts) == ((), ())
    await real.apply(web(real, "http", "stats"), adopts=True)
    assert names(real, item) == ["http", "stats"]
    assert "args" not in pod_of(real.live(item))["containers"][0]


async def test_fields_of_an_interrupted_write_still_go_when_they_leave_the_manifest(
    real: RealObjects,
) -> None:
    item = web(real, "http", "metrics")
    await real.apply(item)
    patch(real, item, "failover", {"spec": {"minReadySeconds": 5}})
    await real.apply(web(real, "http"), digest="d2")
    assert "minReadySeconds" not in real.live(item)["spec"]
    assert owners(real, item) == {("failover", "Apply")}


async def test_a_pod_is_created_once_and_then_equals_its_manifest(real: RealObjects) -> None:
    await real.apply(real.thing("v1", "ServiceAccount", "app"))
    pod = real.thing("v1", "Pod", spec={**pod_of(web(real, "http", "metrics")), "serviceAccountName": "app"})
    pod["spec"]["automountServiceAccountToken"] = False
    (absent,) = await real.compare(pod)
    await real.apply(pod)
    assert names(real, pod) == ["http", "metrics"]
    assert (await real.compare(pod))[0].differs == ()
    with pytest.raises(Conflict):
        await real.cluster.apply_object(permit(7), change_of(pod, absent), json.dumps(pod))


async def test_the_server_still_refuses_what_it_refuses_kubectl(real: RealObjects) -> None:
    (typo,) = await real.compare(web(real, "http", "metrics", imagee="x"))
    assert "imagee" in typo.refused
    twice = [{"name": "a", "port": 53}, {"name": "b", "port": 53}]
    service = real.thing("v1", "Service", spec={"ports": twice})
    assert "Duplicate value" in (await real.compare(service))[0].refused
    with pytest.raises(AssertionError, match="Duplicate value"):
        real.kubectl("apply", "-f", "-", given=service)
    twice[1]["protocol"] = "UDP"
    await real.apply(service)
    assert [one["protocol"] for one in real.live(service)["spec"]["ports"]] == ["TCP", "UDP"]


async def test_other_kinds_with_pods_take_both_names(real: RealObjects) -> None:
    def versions(*port_names: str) -> list[Item]:
        container = {"ports": ports(*port_names)}
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        claims = [{"metadata": {"name": "data"}, "spec": claim}]
        job = {"template": {"spec": {**pod_of(web(real, *port_names)), "restartPolicy": "Never"}}}
        return [
            real.workload("StatefulSet", container, volumeClaimTemplates=claims),
            real.workload("DaemonSet", container),
            real.thing("batch/v1", "CronJob", spec={"schedule": "0 0 1 1 *", "jobTemplate": {"spec": job}}),
            real.thing("batch/v1", "Job", port_names[1], spec=job),
        ]

    for second in ("metrics", "stats"):
        for item in versions("http", second):
            await real.apply(item, digest=second)
            assert f'"name": "{second}", "protocol": "TCP"' in json.dumps(real.live(item)["spec"])
            assert (await real.compare(item, digest=second))[0].differs == ()


async def test_the_generated_rights_suffice_and_the_fence_judges_the_write(
    real: RealObjects, contract_plane: ControlPlane, tmp_path: Path
) -> None:
    def item(second: str) -> Item:
        return {**web(real, "http", second), "metadata": {"name": "objects", "namespace": "shop"}}

    async for place in the_real_one_of_objects(contract_plane, tmp_path):
        await place.raise_fence(9)
        async with asyncio.timeout(20):
            while True:  # the API server reads the fence with a delay
                try:
                    await place.apply(config_map(a="1"), epoch=8)
                except FencedOff:
                    break
                await asyncio.sleep(0.2)
        with pytest.raises(FencedOff):
            await place.apply(item("metrics"), epoch=8)
        await place.apply(item("metrics"), epoch=9)
        with pytest.raises(FencedOff):
            await place.apply(item("stats"), epoch=8)
        assert (await place.compare(item("metrics")))[0].differs == ()
        await place.apply(item("admin"), epoch=9)
        assert (await place.compare(item("admin")))[0].differs == ()
