"""What the plan of `install` says of etcd's image and of private references. The clusters are empty fakes."""

import re
from pathlib import Path
from typing import Any, cast

import pytest

from failover.cli import exit_codes
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.install import etcd_access
from failover.cli.install.installer import Installer
from failover.cli.install.options import InstallOptions
from failover.cli.install.policy_edits import edited_texts, ranges_to_allow, refused_references
from failover.cli.install.site import Data, Site, chart_defaults
from failover.cli.install.survey import Layout
from failover.cli.membership.files import write_texts
from failover.policy import load
from tests.cli.running import ROOT

NAMES = ("east", "south", "west")
ETCD = chart_defaults()["etcd"]["image"]
FLEET = """\
apiVersion: failover/v1alpha1
kind: Fleet
metadata: {name: test}
spec:
  # a comment of its owner
  providers:
    - name: cloud
      regions:
        - name: east
          datacenters:
            - name: east-a
              clusters: [{name: east-1, endpoint: {ipv4: [192.0.2.1]}, access: {kubeconfig: kubeconfig}}]
  vantages: [{name: here, controller: true}]
"""


class EmptyCluster:
    async def read(self, _path: str) -> Data:
        return {}

    async def items(self, _path: str) -> list[Data]:
        return []

    async def nodes(self) -> list[Data]:
        return []


@pytest.fixture
def policies(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("FAILOVER_CONFIG", str(tmp_path / "config.yaml"))
    (folder := tmp_path / "policies").mkdir()
    (folder / "fleet.yaml").write_text(FLEET)
    (folder / "kubeconfig").write_text(
        "{apiVersion: v1, kind: Config, clusters: [], users: [], contexts: []}"
    )
    return folder


def controller(name: str, etcd: Data) -> Site:
    values = {"image": "registry.test/failover:1", "controller": {"enabled": True}, "etcd": etcd}
    cluster = cast(Any, EmptyCluster())
    return Site(
        context=name, kubeconfig="", cluster=cluster, name=name, region="east", controller=True, values=values
    )


def plan(policies: Path, capsys: pytest.CaptureFixture[str], sites: list[Site], *references: str) -> str:
    """What `install` prints before it asks. Without a terminal and --yes, it ends there."""
    wanted = InstallOptions(contexts=tuple(one.name for one in sites), kubeconfig="", references=references)
    place = Place(state=policies.parent / "state", policies=policies)
    with pytest.raises(Stop, match="--yes"):
        Installer(place, wanted, Layout(sites=sites), load(policies, elsewhere=True)).run()
    return capsys.readouterr().out


def test_the_plan_names_etcds_image_in_each_cluster(
    policies: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    sites = [controller(name, {"enabled": True}) for name in NAMES]
    sites[2].values["etcd"]["image"] = "mirror.test/etcd:v3"
    said = plan(policies, capsys, sites)
    assert re.search(rf"etcd's image is {re.escape(ETCD)} in east, south\. .*`etcd\.image`", said)
    assert "`etcd.image` in --values" in said
    assert "etcd's image is mirror.test/etcd:v3 in west.\n" in said


def test_one_controller_pulls_no_etcd(policies: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert "etcd's image" not in plan(policies, capsys, [controller("east", {"enabled": False})])


def test_the_manual_names_the_charts_image_of_etcd() -> None:
    assert f"docker://{ETCD} " in (ROOT / "docs/guides/installation.md").read_text()


def test_the_plan_shows_the_addresses_that_it_allows(
    policies: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    said = plan(policies, capsys, [controller("east", {})], "10.77.0.4", "10.77.0.4:80", "192.0.2.9")
    assert re.search(r"(?<!, )10\.77\.0\.4/32 [a-zA-Z' ]+ probes\.allowCidrs", said)
    assert (policies / "fleet.yaml").read_text() == FLEET


@pytest.mark.parametrize(
    ("probes", "expected"),
    [
        ("", ["10.77.0.4/32", "fd12::1/128", "172.16.0.1/32"]),
        ("  probes: {allowCidrs: [10.0.0.0/8]}\n", ["10.0.0.0/8", "fd12::1/128", "172.16.0.1/32"]),
        (
            "  probes:\n    allowCidrs:\n      - 172.16.0.0/12\n",
            ["172.16.0.0/12", "10.77.0.4/32", "fd12::1/128"],
        ),
    ],
)
def test_private_references_are_added_to_the_allowed_ranges_once(
    policies: Path, probes: str, expected: list[str]
) -> None:
    (policies / "fleet.yaml").write_text(FLEET + probes)
    wanted = InstallOptions(
        contexts=(), kubeconfig="", references=("10.77.0.4", "[fd12::1]:53", "[::ffff:172.16.0.1]")
    )

    def edits() -> dict[str, str]:
        layout = Layout(sites=[controller("east", {})])
        return edited_texts(load(policies, elsewhere=True), policies, layout, cast(Any, None), wanted, {})

    write_texts(edits())
    policy = load(policies, elsewhere=True).policy
    assert list(policy.fleet.probe_allow_cidrs) == expected
    assert (len(policy.fleet.vantages[0].references), refused_references(policy)) == (3, set())
    assert "# a comment of its owner" in (policies / "fleet.yaml").read_text()
    assert edits() == {}


@pytest.mark.parametrize(
    ("reference", "why"),
    [
        ("169.254.169.254:80", "link-local"),
        ("[::ffff:169.254.169.254]", "link-local"),
        ("[fd00:ec2::254]", "link-local"),
        ("224.0.0.1", "not a unicast address"),
        ("0.0.0.0", "not a unicast address"),
        ("127.0.0.1", "loopback"),
    ],
)
def test_other_forbidden_references_stay_refused(policies: Path, reference: str, why: str) -> None:
    """The function only reads the text of the address, and connects to nothing."""
    with pytest.raises(Stop, match=why) as stopped:
        ranges_to_allow(load(policies, elsewhere=True).policy, [reference])
    assert stopped.value.code == exit_codes.USAGE


def test_the_plan_warns_of_a_public_etcd(policies: Path, capsys: pytest.CaptureFixture[str]) -> None:
    sites = [controller(name, {"enabled": True}) for name in NAMES]
    sites[1].values["service"] = {"loadBalancerSourceRanges": ["10.0.0.0/8"]}
    etcd_access.decide(sites, accepts_public=True)
    assert "Warning: etcd in east, west " in plan(policies, capsys, sites)
