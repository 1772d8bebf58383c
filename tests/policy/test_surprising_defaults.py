"""`validate` warns of defaults that a user probably does not want, and says where a misplaced field belongs."""

from pathlib import Path

import pytest
import yaml

from failover.model.errors import PolicyError
from failover.policy import load
from tests.policy.test_zones import POLICIES, ROUTE53

PLACEMENT = [{"cluster": "east"}, {"cluster": "west", "group": 1}]
WEB = {"namespace": "web", "name": "web", "placement": PLACEMENT}


def warnings_of(folder: Path, **spec: object) -> str:
    """Returns the warnings about an application that is added to the example policy."""
    for path in POLICIES.glob("*.yaml"):
        (folder / path.name).write_text(path.read_text())
    specs = {
        "DNSZone": {"apex": "example.org", **ROUTE53},
        "Application": {"onShortage": "hold", "workloads": [WEB], **spec},
    }
    documents = [
        {"apiVersion": "failover/v1alpha1", "kind": kind, "metadata": {"name": "web"}, "spec": one}
        for kind, one in specs.items()
    ]
    (folder / "web.yaml").write_text(yaml.safe_dump_all(documents))
    return "\n".join(text for text in map(str, load(folder).warnings) if "web.yaml" in text)


@pytest.mark.parametrize(
    ("probe", "port"),
    [
        ({"kind": "http"}, 80),
        ({"kind": "http", "port": 443}, 443),
        ({"kind": "https"}, 443),
        ({"kind": "grpc"}, 443),
        ({"kind": "grpc-plaintext", "port": 50051}, 50051),
    ],
)
def test_a_probe_goes_to_the_usual_port_of_its_kind(tmp_path: Path, probe: object, port: int) -> None:
    assert "port" not in warnings_of(tmp_path, probe=probe).replace(str(tmp_path), "")
    (web,) = (one for one in load(tmp_path).policy.applications if one.name == "web")
    assert web.data_probe is not None
    assert web.data_probe.port == port


def test_a_misplaced_standby_points_to_workloads(tmp_path: Path) -> None:
    with pytest.raises(PolicyError, match="`workloads`"):
        warnings_of(tmp_path, standby=1)


@pytest.mark.parametrize(("spec", "waits"), [({}, True), ({"resumeCronJobs": "when-silent"}, False)])
def test_cron_jobs_await_their_suspension_by_default(
    tmp_path: Path, spec: dict[str, object], waits: bool
) -> None:
    assert "resumeCronJobs" not in warnings_of(tmp_path, **spec)
    assert load(tmp_path).policy.application("web").resumes_cron_jobs_when_silent is not waits


def test_a_change_of_resume_cron_jobs_makes_another_generation(tmp_path: Path) -> None:
    warnings_of(tmp_path)
    by_default = load(tmp_path).policy.generation
    warnings_of(tmp_path, resumeCronJobs="when-silent")
    assert load(tmp_path).policy.generation != by_default


@pytest.mark.parametrize(("spec", "stated"), [({}, False), ({"soak": "1m"}, True), ({"soak": "5s"}, True)])
def test_a_stated_soak_is_told_from_the_default(
    tmp_path: Path, spec: dict[str, object], stated: bool
) -> None:
    (tmp_path / "fleet.yaml").write_text((POLICIES / "fleet.yaml").read_text())
    guards = {"apiVersion": "failover/v1alpha1", "kind": "Guards", "metadata": {"name": "all"}, "spec": spec}
    (tmp_path / "guards.yaml").write_text(yaml.safe_dump(guards))
    assert load(tmp_path).policy.guards.states_soak is stated
