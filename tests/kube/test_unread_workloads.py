"""An error in one namespace or kind makes only those workloads unknown."""

import re
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from failover.kube.cluster import KubeCluster
from failover.kube.connection import transport
from failover.kube.reading import query_runner
from failover.model.errors import LocalFault, TargetError, Throttled, Unavailable
from failover.model.policy import WorkloadRef
from tests.kube.places import WEB
from tests.kube.servers import (
    NEVER_ANSWERS,
    Answer,
    Script,
    api_server,
    failure,
    open_cluster,
    write_kubeconfig,
)
from tests.kube.test_api_server_errors import healthy, page

PAGES = WorkloadRef(object_kind="Deployment", namespace="blog", name="pages")
HANGS = Answer(how=NEVER_ANSWERS)
NO_RIGHT = failure(
    403,
    "Forbidden",
    'deployments.apps "pages" is forbidden: User "failover" cannot get resource "deployments" in API group "apps" in the '
    'namespace "blog"',
)
BUSY = failure(503, "ServiceUnavailable", "the server is shutting down")


def workload(name: str, **pod: Any) -> dict[str, Any]:
    template = {"metadata": {"labels": {"app": name, "tier": "front"}}, "spec": pod}
    return {"metadata": {"name": name}, "spec": {"replicas": 2, "template": template}}


@dataclass
class Served:
    """A cluster that has every workload that is asked for. `instead`: answers by a part of the path."""

    script: Script
    cluster: KubeCluster
    instead: dict[str, Answer | Callable[[], Answer | None]] = field(default_factory=dict)

    def route(self, request: web.BaseRequest) -> Answer | None:
        for part, answer in self.instead.items():
            if part in request.path and (said := answer if isinstance(answer, Answer) else answer()):
                return said
        if request.path.startswith("/apis/apps/"):
            return Answer(200, workload(request.path.rpartition("/")[2]))
        return page() if request.path.endswith(("autoscalers", "services")) else healthy(request)

    def asked(self, part: str) -> int:
        return sum(part in one[1] for one in self.script.asked)


@pytest.fixture
async def served(tmp_path: Path) -> AsyncIterator[Served]:
    async with api_server() as script:
        made = Served(script, open_cluster(write_kubeconfig(tmp_path, script, {"token": "t"})))
        script.route = made.route
        yield made
        await made.cluster.close()


@pytest.fixture
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transport, "PATIENCE_S", 1.0)
    monkeypatch.setattr(query_runner, "STALLED_S", 0.02)


@pytest.mark.usefixtures("impatient")
@pytest.mark.parametrize(
    ("part", "answer", "words"),
    [
        ("/blog/", NO_RIGHT, "lacks permission to get deployments.apps in namespace blog; `failover join`"),
        ("/blog/horizontal", NO_RIGHT, "lacks permission"),
        ("/blog/", Answer(403, b"denied"), "lacks permission .*in front of the API server"),
        ("/blog/", failure(404, "NotFound", "the server could not find the requested resource"), "404"),
        ("/blog/", Answer(404, b"404 page not found"), "404"),
        ("/blog/", BUSY, "shutting down"),
        ("/blog/", HANGS, "namespace or kind time out"),
        ("/pages", Answer(200, {"metadata": {}, "spec": {"replicas": "some"}}), "cannot be read"),
    ],
    ids=["no right", "autoscalers", "a proxy", "no such kind", "no such path", "503", "hangs", "odd"],
)
async def test_only_the_workloads_of_that_namespace_are_unknown(
    served: Served, part: str, answer: Answer, words: str
) -> None:
    served.instead[part] = answer
    seen = await served.cluster.inventory([PAGES, WEB])
    assert [(state.ref, state.wanted) for state in seen.workloads] == [(WEB, 2)]
    assert [ref for ref, _ in seen.unread] == [PAGES]
    assert re.search(words, seen.why_unread(PAGES))
    served.instead.clear()
    assert (await served.cluster.inventory([PAGES, WEB])).unread == ()


async def test_another_kind_or_object_of_the_namespace_is_still_read(served: Served) -> None:
    refs = [replace(WEB, object_kind="StatefulSet"), replace(WEB, name="odd"), WEB]
    served.instead = {"/statefulsets": NO_RIGHT, "/odd": Answer(200, {})}
    assert [state.ref for state in (await served.cluster.inventory(refs)).workloads] == [WEB]
    with pytest.raises(TargetError):
        await served.cluster.read_workloads(refs)


async def test_a_list_that_is_not_served_says_nothing_of_its_objects(served: Served) -> None:
    many = [replace(PAGES, name=f"part-{number}") for number in range(5)]
    served.instead["/blog/"] = failure(404, "NotFound", "nothing here")
    assert len((await served.cluster.inventory([*many, WEB])).unread) == 5


async def test_one_quick_failure_is_asked_again(served: Served) -> None:
    answers = [BUSY]
    served.instead["/pages"] = lambda: answers.pop() if answers else None
    assert (await served.cluster.inventory([PAGES])).unread == ()


@pytest.mark.parametrize(
    ("answer", "error"),
    [(failure(401, "Unauthorized", ""), LocalFault), (failure(429, "TooManyRequests", ""), Throttled)],
)
async def test_bad_credentials_and_a_wish_for_a_pause_concern_the_whole_cluster(
    served: Served, answer: Answer, error: type[TargetError]
) -> None:
    served.instead["/blog/"] = answer
    with pytest.raises(error):
        await served.cluster.inventory([PAGES, WEB])


async def test_a_cluster_that_dies_after_its_pods_were_read_gives_no_inventory(served: Served) -> None:
    served.instead["/"] = lambda: BUSY if served.asked("/deployments") else None
    with pytest.raises(Unavailable):
        await served.cluster.inventory([PAGES, WEB])


@pytest.mark.usefixtures("impatient")
async def test_namespaces_that_hang_go_last_and_only_a_few_are_waited_for(served: Served) -> None:
    hanging = [replace(PAGES, namespace=f"blog-{number}") for number in range(14)]
    served.instead["/blog-"] = HANGS
    await served.cluster.inventory([*hanging, WEB])
    assert served.asked("/blog-") <= query_runner.WORKERS_MAX * query_runner.TIMEOUTS_MAX
    seen = await served.cluster.inventory([*hanging, WEB])
    assert ([state.ref for state in seen.workloads], len(seen.unread)) == ([WEB], 14)


@pytest.mark.usefixtures("impatient")
async def test_quotas_metrics_services_and_claims_that_hang_leave_the_workloads_known(served: Served) -> None:
    served.instead = dict.fromkeys(("quotas", "metrics", "services", "claims"), HANGS)
    served.instead["/pages"] = Answer(
        200, workload("pages", volumes=[{"persistentVolumeClaim": {"claimName": "a"}}])
    )
    seen = await served.cluster.inventory([PAGES, WEB])
    assert [(state.single_writer, state.selected) for state in seen.workloads] == [
        (True, None),
        (False, None),
    ]
    assert "ignores ResourceQuotas" in seen.odd[0]


def service(selector: Any, *ingress: Any, **spec: Any) -> dict[str, Any]:
    return {"spec": {"selector": selector, **spec}, "status": {"loadBalancer": {"ingress": ingress}}}


async def test_services_tell_whether_and_where_a_workload_is_reached(served: Served) -> None:
    store = replace(WEB, object_kind="StatefulSet", name="store")
    served.instead["/shop/services"] = page(
        service({"app": "web"}, {"ip": "192.0.2.7"}, {"hostname": "lb.example.test"}),
        service({"app": "web", "tier": "front"}, externalIPs=["192.0.2.8"]),
        service({"app": "web", "tier": "back"}, {"ip": "192.0.2.9"}),
        service({"app": "worker"}, type="ExternalName"),
        service({"statefulset.kubernetes.io/pod-name": "store-0"}),
        service(None, {"ip": "192.0.2.10"}),
    )
    served.instead["/blog/services"] = NO_RIGHT
    seen = await served.cluster.inventory([WEB, replace(WEB, name="worker"), store, PAGES])
    told = [(True, ("192.0.2.7", "192.0.2.8", "lb.example.test")), (False, ()), (True, ()), (None, ())]
    assert [(state.selected, state.addresses) for state in seen.workloads] == told
    assert (seen.unread, seen.odd) == ((), ())
    newer = seen.with_newer(await served.cluster.read_workloads([WEB, PAGES]))
    assert [(state.selected, state.addresses) for state in newer.workloads] == told
