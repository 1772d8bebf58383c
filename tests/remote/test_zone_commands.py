"""`dns discover`, `dns prepare` and `dns selftest` from a laptop, which has no credentials of the zone."""

import json
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import boto3
import botocore.config
import pytest
import yaml

from failover.cli import exit_codes as exits
from failover.cli.client import remote
from failover.cli.exit_codes import Stop
from failover.model import api
from tests.remote.laptops import Laptop
from tests.support.shop import Shop

NAME = "near.lab.test"


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    """A lab at Route 53 with a latency name that no application has yet."""
    found = Shop(tmp_path / "lab", remote=True, dns=["route53"])
    try:
        found.lab.add_user("viewer", role="viewer")
        zone = yaml.safe_load((found.lab.policies / "dns.yaml").read_text())["spec"]
        client = boto3.client(
            "route53",
            endpoint_url=zone["endpoint"],
            region_name="us-east-1",
            aws_access_key_id="AKIDFAILOVERLAB",
            aws_secret_access_key="lab-secret",
            config=botocore.config.Config(proxies={}),
        )
        providers = yaml.safe_load((found.lab.policies / "fleet.yaml").read_text())["spec"]["providers"]
        clusters = [region["datacenters"][0]["clusters"][0] for one in providers for region in one["regions"]]
        rows = [
            {"Name": NAME, "Type": "A", "TTL": 1, "SetIdentifier": region, "Region": region}
            | {"ResourceRecords": [{"Value": cluster["endpoint"]["ipv4"][0]}]}
            for cluster, region in zip(clusters, ("eu-west-1", "us-east-1"), strict=False)
        ]
        changes = [{"Action": "CREATE", "ResourceRecordSet": row} for row in rows]
        client.change_resource_record_sets(HostedZoneId=zone["hostedZone"], ChangeBatch={"Changes": changes})
        found.open()
        yield found
    finally:
        found.lab.stop()


def test_a_viewer_discovers_a_name_and_an_admin_prepares_and_tests_its_zone(
    shop: Shop, tmp_path: Path
) -> None:
    viewer, admin = (
        Laptop(shop.lab.folder / f"{user}.config", tmp_path / user) for user in ("viewer", "lab-admin")
    )

    def discovered() -> dict[str, Any]:
        names = json.loads(viewer.run("dns discover lab-test -o json"))["names"]
        return next(one for one in names if one["name"] == f"{NAME}.")

    assert "nothing to do" in admin.run("dns prepare lab-test")
    file = shop.lab.policies / "applications.yaml"
    applications = list(yaml.safe_load_all(file.read_text()))
    applications[0]["spec"]["dns"].append(discovered()["policy"])
    file.write_text(yaml.safe_dump_all(applications))
    shop.until(lambda _: bool(discovered()["application"]), 60)
    for line in ("dns prepare lab-test --yes", "dns selftest lab-test --yes"):
        assert "needs the role admin" in viewer.run(line, exits.REFUSED)
    assert "add --yes" in admin.run("dns prepare lab-test", exits.USAGE)
    assert "was created: a check that always fails" in admin.run("dns prepare lab-test --yes")
    assert (discovered()["reason"], discovered()["next"]) == ("", [])
    shown = " ".join(admin.run("dns selftest lab-test --yes").split())
    assert "failing health check disables a routing record holds" in shown
    assert shown.endswith("lab-test: passed")
    assert "there is no zone" in viewer.run("dns discover other", exits.USAGE)
    shop.healthy()


def test_a_long_command_outlasts_a_balancer_that_cuts_silent_connections(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    now = [1.0]
    monkeypatch.setattr(remote, "time", SimpleNamespace(monotonic=lambda: now[0], sleep=lambda _: None))
    attempts, context = remote._Attempts(api.ZONE_SELFTEST, "request"), SimpleNamespace(name="lab")
    attempts.may_have_arrived = True
    for _ in range(5):
        attempts.reset_deadline()
        now[0] += 60
        attempts.pause(remote.NEW_LEADER_S, context)
    now[0] += remote.OUTCOME_S
    with pytest.raises(Stop, match="it is not known whether"):
        attempts.pause(remote.NEW_LEADER_S, context)
