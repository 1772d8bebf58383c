"""What an apply shows of an object, and what it never shows."""

from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from failover.kube.apply.client import NO_DRY_RUN_NOTE
from failover.kube.apply.differences import differing_fields, field_name
from failover.kube.apply.field_owners import without
from failover.kube.apply.writer import hide_values
from failover.model.ids import ApplicationName
from tests.kube.object_places import wanted
from tests.kube.servers import Answer, api_server, failure, open_cluster, write_kubeconfig

SECRET = {
    "kind": "Secret",
    "data": {"a": "aHVudGVyMg==", "short": "MQ=="},
    "stringData": {"b": "x" * 40 + "end"},
}


@pytest.mark.parametrize(
    ("sentence", "shown"),
    [
        ('c: 403 Forbidden: secrets "x" is forbidden: exceeded quota: few', True),
        ("c: 500: .data.a: expected string, got hunter2", False),
        ("c: 422 Invalid: data[a]: Invalid value: aHVudGVyMg==", False),
        (f"c: 403 Forbidden: the webhook says {'x' * 20}…", False),
        ("c: 422 Invalid: got 1", False),
        ("c: 422 Invalid: 12 of 31", True),
    ],
)
def test_no_sentence_quotes_a_value_of_a_secret(sentence: str, shown: bool) -> None:
    found = hide_values(sentence, SECRET)
    assert (found == sentence) == shown
    assert found.startswith("c: ")


def test_differences_are_named_by_the_keys_of_lists() -> None:
    def pod(image: str, *more: str) -> dict[str, Any]:
        containers = [{"name": "web", "image": image}, *({"name": name} for name in more)]
        return {"spec": {"containers": containers, "args": ["a", image]}, "status": {"seen": image}}

    found = differing_fields(pod("1"), pod("2", "log"))
    assert found == ("spec.args", "spec.containers[log]", "spec.containers[web].image")
    assert differing_fields(pod("1", "a", "b"), pod("1", "b", "a")) == ("spec.containers",)
    assert field_name('.spec.ports[port=80,protocol="TCP"].name') == "spec.ports[80].name"


def test_a_field_set_loses_what_is_taken_and_keeps_its_node() -> None:
    owned = {"f:spec": {".": {}, "f:a": {}, "f:b": {"f:c": {}}}, "f:data": {}}
    assert without(owned, {"f:spec": {"f:a": {}, "f:b": {"f:c": {}}}}) == {"f:spec": {}, "f:data": {}}
    assert without(owned, owned) == {}
    assert without({"f:a": {"f:b": {}}}, {"f:a": {}}) == {"f:a": {"f:b": {}}}, "the node alone was taken"


async def test_a_webhook_that_allows_no_dry_run_leaves_the_digest_to_tell(tmp_path: Path) -> None:
    live = {"metadata": {"uid": "u", "resourceVersion": "7", "annotations": {"failover/digest": "d1"}}}
    rows = [{"kind": "ConfigMap", "name": "configmaps", "namespaced": True}]

    def route(request: web.BaseRequest) -> Answer:
        if request.method == "PATCH":
            return failure(400, "BadRequest", 'admission webhook "w" does not support dry run')
        return Answer(body={"resources": rows} if request.path == "/api/v1" else live)

    item = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "b"}}
    async with api_server() as script:
        script.route = route
        cluster = open_cluster(write_kubeconfig(tmp_path, script, {"token": "t"}))
        try:
            found = [
                (await cluster.compare_objects(ApplicationName("shop"), [wanted(item, digest)]))[0]
                for digest in ("d1", "d2")
            ]
        finally:
            await cluster.close()
    assert [(state.refused, state.differs) for state in found] == [("", ()), ("", (NO_DRY_RUN_NOTE,))]
