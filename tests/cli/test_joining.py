"""The documents that `failover join` and `failover init` write."""

import re
from dataclasses import replace
from typing import Any

import yaml

from failover.cli.membership.endpoint import private_ranges
from failover.cli.membership.files import document_text
from failover.cli.membership.probe import request_probe
from failover.kube.capacity.growth import ASSUMED_GROWTH, Growth
from failover.kube.joining.owner import ServiceEndpoint
from tests.probes.servers import HOST, Authority, closed_port, site

DOCUMENT: dict[str, Any] = {
    "apiVersion": "failover/v1alpha1",
    "kind": "Cluster",
    "metadata": {"name": "first"},
    "spec": {"region": "east"},
}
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
