"""What `install` chooses and refuses, on clusters that are only answers: clouds, images, incidents, certificates."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, cast

import pytest
import yaml

from failover.authority import new_authority
from failover.cli.client.client_file import ClientContext
from failover.cli.exit_codes import Stop
from failover.cli.install import clouds, incidents
from failover.cli.install.conclusion import client_update_notices
from failover.cli.install.images import choose_images
from failover.cli.install.record import Record
from failover.cli.install.site import APPS, CORE, Data, Site
from failover.cli.install.storage import STORAGE, storage_obstacles
from failover.cli.install.survey import Layout
from failover.cli.install.values import with_proposals
from failover.rendering.releases import render_chart
from failover.web.served_certificate import warning_of
from tests.install.test_parts import LIMITED, THREE

EKS = {"/version": {"gitVersion": "v1.34.1-eks-113cf36"}}
AUTO_MODE = EKS | {
    "/apis/eks.amazonaws.com/v1": {"kind": "APIResourceList"},
    f"{STORAGE}/csidrivers": {"items": [{"metadata": {"name": clouds.AUTO_MODE_DISKS}}]},
}
WITH_CONTROLLER = EKS | {"/apis/elbv2.k8s.aws": {"kind": "APIGroup"}}
GKE = {"/version": {"gitVersion": "v1.34.1-gke.100"}}
SCHEME, INTERNAL = f"{clouds.AWS}-scheme", f"{clouds.AWS}-internal"


class Answers:
    """A cluster that has these objects and lists, by path."""

    def __init__(self, found: Data) -> None:
        self.found = found

    async def read(self, path: str) -> Data:
        return dict(self.found.get(path.partition("?")[0], {}))

    async def items(self, path: str) -> list[Data]:
        return list((await self.read(path)).get("items", ()))

    async def nodes(self) -> list[Data]:
        return await self.items("/api/v1/nodes")


def site_with(found: Data, name: str = "east", **fields: Any) -> Site:
    return Site(
        context=name, kubeconfig="", cluster=cast(Any, Answers(found)), name=name, controller=True, **fields
    )


@pytest.mark.usefixtures("renderers")
def test_auto_mode_gets_a_public_balancer_and_a_class() -> None:
    values = with_proposals(site_with(AUTO_MODE))
    objects = {
        (one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(render_chart(values)) if one
    }
    assert objects["Service", "failover"]["metadata"]["annotations"] == clouds.NLB_BY_AUTO_MODE
    assert objects["Service", "failover"]["spec"]["loadBalancerClass"] == "eks.amazonaws.com/nlb"
    assert objects["StorageClass", "failover"]["provisioner"] == clouds.AUTO_MODE_DISKS


@pytest.mark.parametrize("own", [{SCHEME: "internal"}, {INTERNAL: "true"}])
@pytest.mark.parametrize(
    ("cluster", "read"),
    [(AUTO_MODE, (SCHEME, "internal")), (WITH_CONTROLLER, (SCHEME, "internal")), (EKS, (INTERNAL, "true"))],
)
def test_the_persons_values_win(own: Data, cluster: Data, read: tuple[str, str]) -> None:
    """`read`: the annotation that keeps the load balancer of this cluster internal."""
    site = site_with(cluster, values={"service": {"annotations": own}, "storageClass": "mine"})
    site.values = with_proposals(site)
    assert read in site.values["service"]["annotations"].items()
    assert (site.values["storageClass"], "newStorageClass" in site.values) == ("mine", False)
    assert "at an internal" in next(clouds.describe_new_ports(site))


@pytest.mark.parametrize(
    ("cluster", "own", "words"),
    [
        (EKS, {SCHEME: "internal"}, "will be public at"),
        (EKS, clouds.NLB_BY_CONTROLLER | {INTERNAL: "true"}, "will be public at"),
        (GKE, {SCHEME: "internal", INTERNAL: "true"}, "will be public at"),
        (GKE, {"networking.gke.io/load-balancer-type": "Internal"}, "at an internal"),
        ({}, {SCHEME: "internal"}, "public if"),
    ],
)
def test_the_plan_counts_only_annotations_that_are_read(cluster: Data, own: Data, words: str) -> None:
    assert words in next(
        clouds.describe_new_ports(site_with(cluster, values={"service": {"annotations": own}}))
    )


def test_an_existing_installation_gets_no_proposal() -> None:
    installed = {
        f"{CORE}/services/failover": {"spec": {}},
        f"{APPS}/statefulsets/failover-controller": {"spec": {}},
    }
    assert with_proposals(site_with(AUTO_MODE | installed)) == {}


@pytest.mark.parametrize(("volume", "refused"), [("", False), ("pv-1", True)])
def test_the_class_can_change_until_a_claim_is_bound(volume: str, refused: bool) -> None:
    claim = {"metadata": {"name": "data", "uid": "1"}, "spec": {"volumeName": volume}}
    found = {
        f"{CORE}/persistentvolumeclaims": {"items": [claim]},
        f"{APPS}/statefulsets/failover-controller": {"spec": {}},
        f"{STORAGE}/storageclasses": {
            "items": [{"metadata": {"name": "new"}, "provisioner": "a.test/disks"}]
        },
    }
    site = site_with(found, printed={"storageClass": "old"}, values={"storageClass": "new"})
    assert bool(list(storage_obstacles(site, restores=False))) is refused


@pytest.mark.usefixtures("renderers")
def test_the_chart_sets_architecture_quota_and_live_page() -> None:
    def pods(**more: Any) -> list[Data]:
        text = render_chart(
            {
                "controllers": THREE,
                "etcd": {"enabled": True},
                "service": LIMITED,
                "architecture": "amd64",
                **more,
            }
        )
        return [
            one["spec"]["template"]
            for one in yaml.safe_load_all(text)
            if one and one["kind"] == "StatefulSet"
        ]

    controller, etcd = pods()
    assert etcd["spec"]["nodeSelector"] == {"kubernetes.io/arch": "amd64"}
    assert etcd["metadata"]["annotations"]["karpenter.sh/do-not-disrupt"] == "true"
    assert "--quota-backend-bytes=2147483648" in etcd["spec"]["containers"][0]["args"]
    link = {"name": "FAILOVER_DASHBOARD_URL", "value": "https://my-cluster.test:7480"}
    assert link in controller["spec"]["containers"][0]["env"]
    own = {"kubernetes.io/arch": "arm64"}
    assert pods(nodeSelector=own)[0]["spec"]["nodeSelector"] == own


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ((), ["one:1", "own:1"]),
        (("one:1",), ["one:1", "own:1"]),
        (("west=own:2",), ["one:1", "own:2"]),
        (("west=own:2", "one:2"), ["one:2", "own:2"]),
        (("east=a:2", "west=b:2"), ["a:2", "b:2"]),
        (("one:2",), "own:1.*--image west=IMAGE"),
        (("south=one:2",), "--image: south .*east, west"),
    ],
)
def test_images_stay_until_they_are_named(given: tuple[str, ...], expected: list[str] | str) -> None:
    layout = Layout(sites=[site_with({}, "east"), site_with({}, "west")])
    record = Record([], [], "one:1", True, {"west": "own:1"})
    if isinstance(expected, str):
        with pytest.raises(Stop, match=expected):
            choose_images(layout, given, record)
    else:
        assert [one["image"] for one in choose_images(layout, given, record).values()] == expected


def test_a_loss_holds_restarts_back_until_it_is_answered() -> None:
    def rules(*, published: bool, runs: list[Data]) -> list[str]:
        place = {"cluster": "east", "last_seen": 3, "wanted": 3, "published": published, "verdict": "DOWN"}
        domains = dict.fromkeys(("name", "provider", "region", "datacenter"), "east")
        status = {
            "controller": "acting",
            "clusters": [domains | {"verdict": "DOWN", "confirmed": False, "serves": False}],
            "applications": [{"name": "web", "clusters": [place], "ready": 6, "wanted": 9}],
            "runs": runs,
        }
        return [rule for rule, _ in incidents.incidents(cast(Any, status))]

    run = {
        "id": "1",
        "run_kind": "evacuation",
        "domain": "region/east",
        "applications": ["web"],
        "opened_at": "",
        "closed_at": None,
    }
    assert rules(published=True, runs=[]) == ["outage"]
    assert rules(published=True, runs=[run | {"state": "running"}]) == ["outage", "open-run"]
    assert rules(published=False, runs=[run | {"state": "done"}]) == []
    with pytest.raises(Stop, match="only outage and open-run"):
        incidents.check_overrides(["busy"])


def test_other_people_learn_of_new_addresses() -> None:
    before = ClientContext(
        name="prod", fleet="prod", controllers=("https://a.test:7443",), ca="CA", token="t"
    )
    assert list(client_update_notices(before, before)) == list(client_update_notices(None, before)) == []
    (sentence,) = client_update_notices(before, replace(before, controllers=("https://b.test:7443",)))
    assert "https://b.test:7443" in sentence


def test_the_end_of_a_members_certificate_is_told(tmp_path: Path) -> None:
    file, life, now = tmp_path / "tls.crt", timedelta(days=730), datetime.now(UTC)
    assert "expiry date is unknown" in warning_of(file, now)
    file.write_bytes(new_authority("ca", life).issue("etcd", ["localhost"], life)["tls.crt"])
    assert warning_of(file, now) == ""
    assert "expires on" in warning_of(file, now + life - timedelta(days=10))
