"""A lab with `steer` starts with its owner's records, and notices when they change."""

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import boto3
import botocore.config
import dns.message
import dns.query
import pytest
import yaml

from failover.lab.faults import switch
from failover.lab.owner_records import owner_records
from failover.lab.play import dns_lab_options
from failover.lab.presets import make_lab
from failover.lab.processes import LabProcesses
from failover.lab.scenario import ScenarioError
from failover.lab.truth import check_failed_back, check_owner_records
from failover.policy import load_directory

from .stand_ins import Row


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabProcesses]:
    """A world without a controller."""
    made = LabProcesses(
        make_lab(dns=["route53", "clouddns"], steer=True), tmp_path_factory.mktemp("steered") / "lab"
    )
    made.prepare()
    try:
        made.start_world()
        yield made
    finally:
        made.stop()


def first_spec(lab: LabProcesses, file: str) -> Any:
    return next(yaml.safe_load_all((lab.policies / file).read_text()))["spec"]


def upsert(lab: LabProcesses, row: Row) -> None:
    zone = first_spec(lab, "dns.yaml")
    client = boto3.client(
        "route53",
        endpoint_url=zone["endpoint"],
        region_name="us-east-1",
        aws_access_key_id="AKIDFAILOVERLAB",
        aws_secret_access_key="lab-secret",
        config=botocore.config.Config(proxies={}),
    )
    batch = {"Changes": [{"Action": "UPSERT", "ResourceRecordSet": row}]}
    client.change_resource_record_sets(HostedZoneId=zone["hostedZone"], ChangeBatch=batch)


@pytest.mark.parametrize("provider", ["route53", "clouddns"])
def test_the_policy_says_only_that_the_name_is_steered(provider: str, tmp_path: Path) -> None:
    made = LabProcesses(make_lab(**dns_lab_options([provider], weights=False, steer=True)), tmp_path / "lab")
    try:
        made.prepare()
    finally:
        made.stop()
    (name,) = first_spec(made, "applications.yaml")["dns"]
    assert name == {"name": "shop.lab.test", "zone": "lab-test", "steer": True}
    assert len(load_directory(made.policies).applications) == len(made.lab.applications)


def test_steering_needs_a_provider_with_routing_records_and_no_weights_of_ours() -> None:
    with pytest.raises(ScenarioError, match=r"routing records.*rfc2136"):
        dns_lab_options((), weights=False, steer=True)
    with pytest.raises(ScenarioError, match="--weights or --steer"):
        dns_lab_options(("route53",), weights=True, steer=True)


def test_the_zones_resolver_knows_the_load_balancers(lab: LabProcesses) -> None:
    (resolver,) = first_spec(lab, "dns.yaml")["resolvers"]
    for cluster, row in zip(lab.lab.clusters, owner_records(lab.lab, "route53"), strict=False):
        question = dns.message.make_query(row["AliasTarget"]["DNSName"], "A")
        answer = dns.query.udp(question, resolver["address"], port=resolver["port"], timeout=30)
        assert [item.address for item in answer.answer[0]] == [cluster.address]


def test_the_lab_is_home_only_with_the_owners_weights_and_a_lost_change_changes_none(
    lab: LabProcesses,
) -> None:
    deadline = time.monotonic() + 120
    while wrong := check_failed_back(lab):
        assert time.monotonic() < deadline, wrong
    row = owner_records(lab.lab, "route53")[0]
    switch(lab, "dns-provider", "route53", on=True, options={"lose_changes": 1})
    upsert(lab, row | {"Weight": 49})
    assert check_owner_records(lab) == []
    upsert(lab, row | {"Weight": 49})
    lacking, foreign = check_owner_records(lab)
    assert '"Weight": 50' in lacking
    assert '"Weight": 49' in foreign
