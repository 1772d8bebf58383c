"""The workloads, DNS names and endpoints that `failover init` writes."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.cli.directories import local_place
from failover.cli.exit_codes import Stop
from failover.cli.membership.application_names import ProposedName, propose_names
from failover.cli.membership.application_workloads import IGNORED_MAX, propose_workloads, split_workloads
from failover.cli.membership.first_policies import application_text, dns_text, init
from failover.cli.membership.permissions import JoinOptions
from failover.kube.joining.routes import IngressRoute, RouteRequest
from failover.kube.joining.shared_ingress import shared_ingress
from failover.kube.joining.survey import SurveyedWorkload
from failover.model.policy import WorkloadRef
from failover.policy.documents import ApplicationDocument
from tests.federation.newcomer import thing
from tests.support.policies import cluster

SELECTOR = {"namespace": "123"}
EVERYWHERE = {"a": 2, "b": 2, "c": 2}
ADDRESSES = {"a": "192.0.2.1", "b": "192.0.2.2", "c": "192.0.2.3"}


def application(**workloads: dict[str, int]) -> Any:
    running = {}
    for name, replicas in workloads.items():
        ref = WorkloadRef(
            object_kind="Rollout" if name == "canary" else "Deployment", namespace="123", name=name
        )
        why = "monitoring" if name == "grafana" else ""
        running[ref] = {
            place: SurveyedWorkload(ref=ref, replicas=count, autoscaled=name == "scaled", infrastructure=why)
            for place, count in replicas.items()
        }
    applications, left_out = split_workloads(running)
    document = yaml.safe_load(
        application_text("123", propose_workloads("123", applications["123"], left_out, "abc"))
    )
    ApplicationDocument.model_validate(document)
    return document["spec"]


@pytest.mark.parametrize(
    ("name", "replicas", "each"),
    [
        ("cache", (1, 1, 1), True),
        ("api", (2, 2, 2), False),
        ("api", (1, 0, 1), False),
        ("scaled", (1, 1, 1), False),
    ],
)
def test_a_workload_that_runs_once_in_every_cluster_stays_so(
    name: str, replicas: tuple[int, ...], each: bool
) -> None:
    workload = {name: dict(zip("abc", replicas, strict=True))}
    spec = application(web=EVERYWHERE, **workload)
    assert (spec["together"], spec["placement"]) == (True, [{"domain": "fleet"}])
    named = {"kind": "Deployment", **SELECTOR, "names": [name], "replicas": "each"}
    assert spec["workloads"] == ([SELECTOR, named] if each else [SELECTOR])
    assert application(**workload)["workloads"] == [SELECTOR | {"replicas": "each"} if each else SELECTOR]


def test_workloads_in_different_clusters_keep_their_own_placement() -> None:
    spec = application(queue={"a": 2, "b": 2}, web=EVERYWHERE)
    assert spec["placement"] == [{"domain": "fleet"}]
    assert [(row.get("names"), row.get("placement")) for row in spec["workloads"]] == [
        (None, None),
        (["queue"], [{"cluster": "a"}, {"cluster": "b"}]),
    ]


def test_rollouts_get_a_selector_of_their_own() -> None:
    assert application(canary=EVERYWHERE)["workloads"] == [SELECTOR, {"kind": "Rollout", **SELECTOR}]


def test_the_selector_leaves_out_what_must_stay_but_not_what_a_standby_lacks() -> None:
    assert application(web=EVERYWHERE, grafana=EVERYWHERE, debug={"a": 1})["ignoreWorkloads"] == [
        "debug",
        "grafana",
    ]
    assert "ignoreWorkloads" not in application(web={"a": 2, "b": 0}, api={"a": 1})


def test_a_namespace_with_too_much_to_leave_out_gets_names() -> None:
    spec = application(web=EVERYWHERE, **{f"preview-{at}": {"a": 1} for at in range(IGNORED_MAX + 1)})
    assert [row["names"] for row in spec["workloads"]] == [["web"]]


def route(address: str, host: str = "shop.test", namespace: str = "shop") -> IngressRoute:
    request = RouteRequest(tls=False, port=80, host=host, path="/")
    return IngressRoute(
        source="", namespace=namespace, selector={"app": "web"}, request=request, addresses=(address,)
    )


def names(
    *more: IngressRoute, routed: str = "abc", host: str = "shop.test", at: str = "", **endpoint: Any
) -> list[ProposedName]:
    ref = WorkloadRef(object_kind="Deployment", namespace="shop", name="web")
    web = SurveyedWorkload(ref=ref, replicas=1, pod_labels={"app": "web"})
    clusters = {
        name: replace(cluster("north", ipv4=(address,), ipv6=(), hostname=""), **endpoint)
        for name, address in ADDRESSES.items()
    }
    routes = {name: [route(at or ADDRESSES[name], host), *more] for name in routed}
    return propose_names({"shop": dict.fromkeys("abc", (web,))}, routes, clusters)["shop"]


def written(proposals: Sequence[ProposedName]) -> Any:
    return (yaml.safe_load(dns_text(proposals)) or {}).get("dns")


def test_a_name_is_written_for_the_clusters_that_route_it() -> None:
    assert written(names()) == [{"name": "shop.test"}]
    assert written(names(host="*.shop.test")) == [{"name": "*.shop.test"}]
    assert written(names(routed="ab")) == [{"name": "shop.test", "clusters": ["a", "b"]}]
    assert written(names(at="lb.test", ipv4=(), hostname="lb.test")) == [{"name": "shop.test", "steer": True}]
    assert written(names(route("192.0.2.9", "admin.test"))) == [{"name": "shop.test"}]
    assert not names(host="") + names(host="a b\n.test")


def test_a_name_that_needs_a_decision_is_a_comment_that_can_be_uncommented() -> None:
    for words, found in {
        "only a routes": names(routed="a"),
        "also leads to blog": names(route("192.0.2.1", namespace="blog")),
        "--endpoint": names(ipv4=()),
        "192.0.2.9": names(at="192.0.2.9"),
    }.items():
        assert written(found) is None
        assert words in dns_text(found)
        uncommented = "\n".join(line.replace("# ", "", 1) for line in dns_text(found).splitlines())
        assert yaml.safe_load(uncommented) == {"dns": [{"name": "shop.test"}]}


@pytest.mark.parametrize(
    ("addresses", "endpoint"),
    [
        (["192.0.2.1"], "service/edge/gate"),
        (["192.0.2.2", "192.0.2.2"], "192.0.2.2:80"),
        (["2001:db8::1", "2001:db8::1"], "[2001:db8::1]:80"),
        (["192.0.2.2"], None),  # perhaps the application's own load balancer
        (["192.0.2.1", "192.0.2.2"], None),
        (["fe80::1", "fe80::1"], None),
        ([], None),
    ],
)
def test_only_a_shared_ingress_is_taken_as_the_endpoint(addresses: list[str], endpoint: str | None) -> None:
    status = {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}
    services = [
        thing("v1", "Service", name, spec={"ports": [{"port": port}]}, status=status)
        for name, port in (("data/postgres", 5432), ("edge/gate", 80))
    ]
    found = shared_ingress([route(one, namespace=f"team-{at}") for at, one in enumerate(addresses)], services)
    assert (found.endpoint if found else None) == endpoint


def test_init_gives_no_two_clusters_one_address(tmp_path: Path) -> None:
    place = local_place(tmp_path / "state", tmp_path / "policies")
    wanted = JoinOptions(kubeconfig=str(tmp_path / "none"), endpoint="192.0.2.1")
    with pytest.raises(Stop, match="its own address"):
        init(place, ["east", "west"], wanted, fleet="corp", example="")
    assert not place.policies.exists()
