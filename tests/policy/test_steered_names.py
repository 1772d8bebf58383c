"""What a policy may say of a steered name."""

from pathlib import Path

import pytest
import yaml

from failover.model.errors import PolicyError
from failover.model.policy import Policy
from failover.model.records import RecordType
from failover.policy import load
from tests.policy.test_zones import POLICIES, ROUTE53


def with_name(folder: Path, zone: dict[str, object] | None = None, **name: object) -> Policy:
    """The example, whose first application has one name in a private zone of its own."""
    for path in POLICIES.glob("*.yaml"):
        (folder / path.name).write_text(path.read_text())
    spec = {"apex": "example.org", **(zone or ROUTE53)}
    document = {
        "apiVersion": "failover/v1alpha1",
        "kind": "DNSZone",
        "metadata": {"name": "public"},
        "spec": spec,
    }
    (folder / "public.yaml").write_text(yaml.safe_dump(document))
    applications = list(yaml.safe_load_all((folder / "applications.yaml").read_text()))
    applications[0]["spec"]["dns"] = [{"name": "example.org", "zone": "public", **name}]
    (folder / "applications.yaml").write_text(yaml.safe_dump_all(applications))
    return load(folder).policy


def test_one_word_steers_the_apex_of_a_zone_without_name_servers(tmp_path: Path) -> None:
    (name,) = (
        one
        for each in with_name(tmp_path, steer=True).applications
        for one in each.dns
        if one.zone == "public"
    )
    assert (name.record_type, name.identifiers, len(name.clusters) > 1) == (RecordType.STEERED, (), True)


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ({"steer": "yes"}, "must be true, or map each cluster"),
        ({"steer": {}}, "must be true, or map each cluster"),
        ({"steer": {"west": 1}}, "write a number in quotes"),
        ({"steer": {"wesst": "a"}}, "wesst"),
        ({"steer": {"west": "a", "east": "a"}}, "each cluster needs one of its own"),
        ({"steer": True, "ttl": "30s"}, "ttl: does not apply with `steer`"),
        ({"steer": True, "type": "AAAA"}, "type: does not apply with `steer`"),
        ({"steer": True, "externalDns": "sync"}, "create-only"),
        ({"steer": True, "name": "_failover-resting.example.org"}, "_failover-resting"),
    ],
)
def test_a_wrong_entry_is_named(tmp_path: Path, name: dict[str, object], words: str) -> None:
    with pytest.raises(PolicyError, match=words):
        with_name(tmp_path, **name)


def test_a_name_server_has_no_routing_records(tmp_path: Path) -> None:
    zone: dict[str, object] = {"primary": {"address": "192.0.2.9"}, "tsigKeyFile": "key"}
    with pytest.raises(PolicyError, match="lacks the routing records") as refused:
        with_name(tmp_path, zone, steer=True)
    assert "authoritative is missing" in str(refused.value)
