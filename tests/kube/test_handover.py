"""On a real API server: fields pass to our manager where an apply alone would leave them, and no field of a stranger does."""

import base64
import json
from dataclasses import replace
from typing import Any

import pytest
import trustme

from failover.kube.apply.client import APPLY, HELD_MINIMUM_NOTE
from failover.model.errors import Rejected
from failover.model.objects import FieldConflict, ObjectState, OwnedObject
from failover.policy.manifests.appliable import normalize_for_apply
from tests.kube.object_places import SHOP, change_of, path_of, ref_of, wanted
from tests.kube.places import permit
from tests.kube.real_objects import Item, RealObjects
from tests.kube.test_dry_runs import definition

MARKS = {
    "labels": {"failover/application": "shop"},
    "annotations": {"failover/digest": "d1", "failover/epoch": "7"},
}


async def applied_as_written(real: RealObjects, item: Item, **row: Any) -> list[OwnedObject]:
    """An apply without any handover, as objects in the field have had it; and its row of the ledger."""
    path = f"{path_of(ref_of(item))}?fieldManager=failover&force=true"
    sent = {**item, "metadata": {**item["metadata"], **MARKS}}
    metadata = (await real.everything._transport.send("PATCH", path, sent, content_type=APPLY))["metadata"]
    found = OwnedObject(ref=ref_of(item), uid=metadata["uid"], application=SHOP, digest="d1", **row)
    return [replace(found, resource_version=metadata["resourceVersion"])]


def row_of(state: ObjectState) -> list[OwnedObject]:
    return [OwnedObject(ref=state.ref, uid=state.uid, application=SHOP, digest=state.digest)]


def patch(real: RealObjects, item: Item, manager: str, change: Item) -> None:
    real.kubectl(
        "patch", "-f", "-", f"--field-manager={manager}", "--type=merge", "-p", json.dumps(change), given=item
    )


async def test_keys_that_left_string_data_at_any_time_go_and_a_stranger_s_key_stays(
    real: RealObjects,
) -> None:
    def secret(*keys: str) -> Item:
        return real.thing("v1", "Secret", stringData=dict.fromkeys(keys, "swordfish"))

    await applied_as_written(real, secret("a", "b", "revoked"))
    patch(real, secret(), "operator", {"stringData": {"theirs": "1"}})
    owned = await applied_as_written(real, secret("a", "b"))
    (seen,) = await real.compare(secret("a", "b"), owned=owned)
    assert seen.differs == ("data.revoked",)
    await real.apply(secret("a"), digest="d2")
    assert sorted(real.live(secret())["data"]) == ["a", "theirs"]
    assert (await real.compare(secret("a"), digest="d2"))[0].differs == ()


async def test_a_key_of_our_string_data_is_ours_although_kubectl_made_it(real: RealObjects) -> None:
    secret = real.thing("v1", "Secret", stringData={"a": "swordfish"})
    real.kubectl("create", "-f", "-", given=secret)
    owned = await applied_as_written(real, secret, adopted=True)
    changed = secret | {"stringData": {"a": "herring"}}
    (seen,) = await real.compare(changed, digest="d2", owned=owned)
    assert (seen.differs, seen.conflicts) == (("data.a",), ())
    await real.apply(changed, digest="d2")
    assert base64.b64decode(real.live(secret)["data"]["a"]) == b"herring"


async def test_a_second_adoption_removes_what_the_first_left_to_kubectl(real: RealObjects) -> None:
    real.kubectl("apply", "-f", "-", given=real.workload(container={"args": ["--debug"]}, replicas=2))
    item = real.workload()
    owned = await applied_as_written(real, item, adopted=True)
    (seen,) = await real.compare(item, owned=owned)
    assert seen.differs == ()
    assert "spec.template.spec.containers[main].args" in (seen.adoption or ())
    await real.apply(item, force=True, adopts=True)
    spec = real.live(item)["spec"]
    assert ("args" in spec["template"]["spec"]["containers"][0], spec["replicas"]) == (False, 2)
    (seen,) = await real.compare(item, owned=owned)
    assert (seen.differs, seen.adoption) == ((), None)


async def test_an_alternative_that_a_stranger_has_set_goes_only_by_force(real: RealObjects) -> None:
    made = await real.apply(real.workload())
    item = real.workload(strategy={"type": "Recreate"})
    patch(real, item, "kubectl-edit", {"spec": {"strategy": {"rollingUpdate": {"maxSurge": 3}}}})
    (seen,) = await real.compare(item, owned=row_of(made))
    assert seen.conflicts == (FieldConflict(manager="kubectl-edit", field="spec.strategy.rollingUpdate"),)
    with pytest.raises(Rejected, match="kubectl-edit owns"):
        await real.apply(item)
    await real.apply(item, force=True)
    assert real.live(item)["spec"]["strategy"] == {"type": "Recreate"}


async def test_a_port_that_somebody_renumbered_is_a_conflict(real: RealObjects) -> None:
    item = real.thing("v1", "Service", spec={"ports": [{"name": "http", "port": 82}]})
    await real.apply(item)
    patch(real, item, "kubectl-patch", {"spec": {"ports": [{"name": "http", "port": 99}]}})
    (seen,) = await real.compare(item)
    assert seen.refused == ""
    assert seen.conflicts == (FieldConflict(manager="kubectl-patch", field="spec.ports[99]"),)
    await real.apply(item, force=True)
    assert [one["port"] for one in real.live(item)["spec"]["ports"]] == [82]


async def test_an_epoch_that_a_patch_of_ours_left_is_no_conflict(real: RealObjects) -> None:
    item = real.thing("v1", "ConfigMap", data={"a": "1"})
    await real.apply(item)
    patch(real, item, "failover", {"metadata": {"annotations": {"failover/epoch": "8"}}})
    await real.apply(item | {"data": {"a": "2"}}, epoch=9)
    entries = real.live(item)["metadata"]["managedFields"]
    assert [(entry["manager"], entry["operation"]) for entry in entries] == [("failover", "Apply")]


async def test_an_autoscaler_changes_and_keeps_the_minimum_that_a_failover_needs(real: RealObjects) -> None:
    def autoscaler(**limits: int) -> Item:
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        return real.thing(
            "autoscaling/v2", "HorizontalPodAutoscaler", spec={"scaleTargetRef": target, **limits}
        )

    async def deploy(item: Item, digest: str, held: int) -> tuple[Any, int, int]:
        one, body = wanted(item, digest)
        (seen,) = await real.cluster.compare_objects(SHOP, [(replace(one, held_minimum=held), body)])
        assert seen.conflicts == ()
        await real.cluster.apply_object(
            permit(), replace(change_of(item, seen, digest), held_minimum=held), body
        )
        spec = real.live(item)["spec"]
        return seen.differs, spec["minReplicas"], spec["maxReplicas"]

    first = autoscaler(minReplicas=2, maxReplicas=5)
    await real.apply(first)
    patch(real, first, "failover-e7", {"spec": {"minReplicas": 6, "maxReplicas": 6}})
    assert await deploy(first, "d1", 6) == ((), 6, 6)
    assert await deploy(autoscaler(minReplicas=3, maxReplicas=4), "d2", 6) == ((HELD_MINIMUM_NOTE,), 6, 6)
    assert (await deploy(autoscaler(minReplicas=3, maxReplicas=9), "d3", 8))[1:] == (6, 9), (
        "never above what it has"
    )
    patch(real, first, "failover-e8", {"spec": {"minReplicas": 3}})
    assert (await deploy(autoscaler(maxReplicas=9), "d4", 0))[1:] == (1, 9)


async def test_the_account_default_is_ours_to_configure_only_in_our_namespace(real: RealObjects) -> None:
    account = real.thing("v1", "ServiceAccount", "default", imagePullSecrets=[{"name": "pull"}])
    namespace = real.global_thing("v1", "Namespace")
    real.kubectl("wait", "--for=create", "serviceaccount/default")
    assert (await real.compare(namespace, account))[1].exists
    owned = row_of(await real.apply(namespace))
    _, seen = await real.compare(namespace, account, owned=owned)
    assert not seen.exists
    await real.cluster.apply_object(permit(), change_of(account, seen), json.dumps(account))
    assert real.live(account)["imagePullSecrets"] == [{"name": "pull"}]


async def test_a_namespace_keeps_the_labels_of_the_application_that_had_it(real: RealObjects) -> None:
    def namespace(**labels: str) -> Item:
        return real.global_thing("v1", "Namespace") | {"metadata": {"name": real.name, "labels": labels}}

    await real.apply(namespace(first="1"), application="other")
    assert (await real.compare(namespace()))[0].differs == ()
    assert (await real.compare(namespace(second="2")))[0].differs == ("metadata.labels.second",)
    await real.apply(namespace(second="2"), force=True, adopts=True)
    await real.apply(namespace(second="3"))
    assert {"first": "1", "second": "3"}.items() <= real.live(namespace())["metadata"]["labels"].items()


async def test_a_bundle_that_was_injected_over_a_placeholder_stays(real: RealObjects) -> None:
    def converted(bundle: str) -> Item:
        client = {"caBundle": bundle, "service": {"namespace": real.name, "name": "web"}}
        return {
            "strategy": "Webhook",
            "webhook": {"conversionReviewVersions": ["v1"], "clientConfig": client},
        }

    def version(*fields: str) -> Item:
        item = definition(f"{real.name}.example", *fields)
        item["spec"]["conversion"] = converted("Cg==")
        return normalize_for_apply(ref_of(item), item)

    injected = converted(base64.b64encode(trustme.CA().cert_pem.bytes()).decode())
    await real.apply(version("size"))
    try:
        patch(real, version(), "cainjector", {"spec": {"conversion": injected}})
        await real.apply(version("size", "days"))
        found = real.live(version())["spec"]["conversion"]["webhook"]["clientConfig"]
        assert found["caBundle"] == injected["webhook"]["clientConfig"]["caBundle"]
    finally:
        real.kubectl("delete", "-f", "-", given=version())
