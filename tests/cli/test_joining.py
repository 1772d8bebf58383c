"""The documents that `failover join` and `failover init` write."""

import re
from dataclasses import replace
from typing import Any

import pytest
import yaml

from failover.cli.membership.endpoint import private_ranges
from failover.cli.membership.files import document_text
from failover.cli.membership.first_policies import application_text
from failover.cli.membership.probe import request_probe
from failover.kube.capacity.growth import ASSUMED_GROWTH, Growth
from failover.kube.joining.owner import ServiceEndpoint
from failover.kube.joining.survey import SurveyedWorkload
from failover.model.policy import WorkloadRef
from tests.probes.servers import HOST, Authority, closed_port, site

DOCUMENT: dict[str, Any] = {"kind": "Cluster", "spec": {"region": "east"}}
GROWS = Growth(free=ASSUMED_GROWTH, why="It grows", guess=True)


async def test_an_ingress_controller_with_its_own_certificate_is_asked_at_its_plain_port() -> None:
    async with (
        site(Authority().server("ingress.local"), status=404) as tls,
        site(status=404) as plain,
    ):
        way_in = ServiceEndpoint(ipv4=(HOST,), port=tls.port)
        assert await request_probe(way_in) is None
        found = await request_probe(replace(way_in, plain_port=plain.port))
    assert found is not None
    assert (found["kind"], found["port"]) == ("http", plain.port)
    assert {200, 404} <= set(found["statuses"]), "an Ingress for all hosts may come later"


async def test_no_request_is_chosen_that_fails() -> None:
    assert await request_probe(ServiceEndpoint(ipv4=(HOST,), port=closed_port())) is None
    async with site(status=503) as there:
        assert await request_probe(ServiceEndpoint(ipv4=(HOST,), port=there.port)) is None


def test_an_internal_load_balancer_with_a_name_may_move_in_its_network() -> None:
    named = ServiceEndpoint(
        hostname="internal.example.net", resolved=("10.20.1.7", "10.20.130.9", "169.254.1.1")
    )
    assert private_ranges(named, ServiceEndpoint(ipv4=("10.9.0.1", "8.8.8.8"))) == [
        "10.20.0.0/16",
        "10.9.0.1/32",
    ]


def test_assumed_room_is_added_once_and_keeps_what_a_person_wrote() -> None:
    own = f"# mine\n{yaml.safe_dump(DOCUMENT)}"
    text = document_text(own, DOCUMENT, GROWS)
    assert text.startswith(own)
    assert re.search(r"# It grows\. .*a guess", text)
    assert yaml.safe_load(text)["spec"]["assumedFree"] == {"cpu": "64", "memory": "256Gi", "pods": "640"}
    assert document_text(text, yaml.safe_load(text), GROWS) == text
    moved = yaml.safe_load(text.replace("east", "west"))
    assert "a guess" in document_text(text, moved, GROWS)
    for said in ({}, {"cpu": "3"}):
        mine = {**DOCUMENT, "spec": {"assumedFree": said}}
        assert yaml.safe_load(document_text(own, mine, GROWS)) == mine


def test_a_proposal_is_only_a_comment() -> None:
    proposal = replace(GROWS, certain=False)
    text = document_text("", DOCUMENT, proposal)
    assert yaml.safe_load(text) == DOCUMENT
    assert yaml.safe_load(text.replace("# assumedFree", "assumedFree"))["spec"]["assumedFree"]
    assert document_text(text, DOCUMENT, proposal) == text


def application(**workloads: dict[str, int]) -> Any:
    running = {}
    for name, replicas in workloads.items():
        ref = WorkloadRef(object_kind="Deployment", namespace="123", name=name)
        running[ref] = {
            cluster: SurveyedWorkload(ref=ref, replicas=count, autoscaled=name == "scaled")
            for cluster, count in replicas.items()
        }
    return yaml.safe_load(application_text("123", running, ("a", "b", "c")))


@pytest.mark.parametrize(
    ("name", "replicas", "each"),
    [
        ("cache", (1, 1, 1), True),
        ("web", (2, 2, 2), False),
        ("web", (1, 0, 1), False),
        ("scaled", (1, 1, 1), False),
    ],
)
def test_a_workload_that_runs_once_in_every_cluster_stays_so(
    name: str, replicas: tuple[int, ...], each: bool
) -> None:
    found = application(**{name: dict(zip("abc", replicas, strict=True))})
    assert found["metadata"]["name"] == "123"
    assert (found["spec"]["together"], found["spec"]["placement"]) == (True, [{"domain": "fleet"}])
    (row,) = found["spec"]["workloads"]
    assert (row.get("replicas"), "placement" in row) == ("each" if each else None, False)


def test_workloads_in_different_clusters_keep_their_own_placement() -> None:
    spec = application(web={"a": 2, "b": 2, "c": 2}, queue={"a": 2, "b": 2})["spec"]
    assert "placement" not in spec
    assert [row["placement"] for row in spec["workloads"]] == [
        [{"domain": "fleet"}],
        [{"cluster": "a"}, {"cluster": "b"}],
    ]
