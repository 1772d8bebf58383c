"""Two regions and a witness, as docs/guides/high-availability.md has them. The clusters look like EKS, GKE and AKS. In order."""

import re
from collections.abc import Iterator

import pytest

from failover.cli import exit_codes as exits
from tests.e2e import policies
from tests.e2e.rig.addresses import ZONE
from tests.e2e.rig.images import CHECKOUT, IMAGE, NEXT_IMAGE
from tests.e2e.rig.region import INGRESS_SERVICE
from tests.install.arm_node import preferred_arm_node
from tests.install.installation import PATIENTLY, WEB, Installation, empty_clusters

NODE_LABELS = {
    "east": "eks.amazonaws.com/nodegroup=main",
    "west": "cloud.google.com/gke-nodepool=main",
    "central": "kubernetes.azure.com/cluster=main",
}
GP2 = """
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: gp2}
provisioner: kubernetes.io/aws-ebs
"""
EBS_DRIVER = """
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: ebs.csi.aws.com}
spec: {}
"""
INGRESS_PORTS = (80, 443)


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    with empty_clusters(tmp_path_factory.mktemp("witness"), tuple(NODE_LABELS)) as found:
        for name, label in NODE_LABELS.items():
            found.regions[name].kubectl(f"label node {name} {label}")
        found.regions["east"].kubectl("delete storageclass standard --ignore-not-found")
        found.regions["east"].apply(GP2)
        yield found


def write_policies(fleet: Installation) -> None:
    """The application is that of the manual."""
    policies.add_pager(fleet.rig)
    policies.add_zone(fleet.rig)
    policies.change_spec(fleet.rig, "fleet", profile="fast")
    (spec,) = re.findall(
        r"```yaml\n(.*?)```", (CHECKOUT / "docs/guides/high-availability.md").read_text(), re.S
    )
    application = (fleet.laptop.home / "policies/web.yaml").read_text().partition("spec:")[0] + spec
    fleet.laptop.write(
        "policies/web.yaml", application.replace("example.com", ZONE).replace("ttl: 60s", "ttl: 5s")
    )


def is_served_by_east_alone(fleet: Installation) -> bool:
    return (fleet.replicas(), fleet.rig.published(WEB)) == ([9, 0, 0], ["east"])


def test_a_witness_makes_three_of_two_sites(fleet: Installation) -> None:
    fleet.type("failover init east west --fleet prod --example web")
    fleet.type(f"failover join east west --endpoint {INGRESS_SERVICE}")
    assert "join CONTEXT --witness" in fleet.type("failover install east west", exits.USAGE)
    fleet.type("failover join central --witness")
    write_policies(fleet)
    images = f"--image {IMAGE} --image central={NEXT_IMAGE}"
    line = f"failover install east west central {images} {policies.REFERENCE_OPTIONS} --yes {PATIENTLY}"
    assert re.search("west: its load balancer on GKE is not internal", fleet.type(line, exits.REFUSED))
    line += " --public-etcd"
    assert re.search("volume provisioner [^.]*docs/guides/clouds.md#eks", fleet.type(line, exits.ERROR))
    fleet.regions["east"].apply(EBS_DRIVER)

    with preferred_arm_node(fleet.regions["central"]) as refused:
        shown = fleet.type(line)
    assert [name.rpartition("-")[0] for name in refused] == ["failover-check"], "one trial went to arm64"
    assert re.search("east runs on EKS, .*aws-load-balancer-type: nlb.* a new StorageClass failover", shown)
    assert "cannot receive replicas" not in shown
    assert "west: ports 7443, 7480, 2379, 2380 will be public" in shown
    assert re.search(r"The live page is at https://[\d.]+:7480", shown)
    service = fleet.get("west", "service/failover")
    assert service["metadata"]["annotations"]["cloud.google.com/l4-rbs"] == "enabled"
    claim = fleet.get("east", "persistentvolumeclaim/data-failover-etcd-0")
    assert claim["spec"]["storageClassName"] == "failover"
    pods = [fleet.get(name, "pod/failover-controller-0")["spec"] for name in fleet.regions]
    assert [one["containers"][0]["image"] for one in pods] == [IMAGE, IMAGE, NEXT_IMAGE]
    assert [one["nodeSelector"] for one in pods] == [{"kubernetes.io/arch": "amd64"}] * 3


def test_later_commands_keep_services_and_images(fleet: Installation) -> None:
    before = fleet.pods()
    fleet.laptop.write("same.yaml", "logFormat: json")
    fleet.type("failover install --values same.yaml --yes")
    assert fleet.pods() == before
    assert "cloud.google.com/l4-rbs" in fleet.get("west", "service/failover")["metadata"]["annotations"]
    assert "add `--image central=IMAGE`" in fleet.type("failover install --image other --yes", exits.USAGE)


def test_the_standby_takes_over_from_no_replica(fleet: Installation) -> None:
    fleet.type("failover deploy web --yes --all-at-once")
    assert is_served_by_east_alone(fleet)
    fleet.until("a status that says OK", lambda: fleet.headline().startswith("OK"))
    assert fleet.pages() == []
    fleet.regions["east"].kill()
    fleet.until(
        "west to serve alone", lambda: (fleet.replicas("west"), fleet.rig.published(WEB)) == ([9], ["west"])
    )
    fleet.until("the page", lambda: "incident/east" in fleet.pages())
    assert any(re.search(r"https://[\d.]+:7480/runbooks/", one.text) for one in fleet.rig.notifications())
    assert fleet.replicas("central") == [0]


def test_the_failback_leaves_the_standby_empty(fleet: Installation) -> None:
    line = "failover failback region/east --override not-stable"
    fleet.regions["east"].start()
    fleet.until(
        "east's controller", lambda: all(one["state"] != "silent" for one in fleet.status()["controllers"])
    )
    fleet.until(
        "a failback that is not refused",
        lambda: "refused" not in fleet.type(f"{line} --dry-run", exits.DONE, exits.REFUSED),
    )
    fleet.type(f"{line} --yes")
    fleet.until("east to serve alone", lambda: is_served_by_east_alone(fleet))


def test_no_controller_restarts_while_a_loss_is_unanswered(fleet: Installation) -> None:
    def east_is_healthy() -> bool:
        return any((one["name"], one["verdict"]) == ("east", "HEALTHY") for one in fleet.status()["clusters"])

    east, before = fleet.regions["east"], fleet.pods()
    fleet.type("failover pause --reason 'the loss stays unanswered'")
    for port in INGRESS_PORTS:
        east.block(port)
    fleet.until(
        "the verdict on east", lambda: "DATA_PLANE_DOWN" in fleet.laptop.type("failover status -o wide")
    )
    assert "`--override outage`" in fleet.type("failover install --renew --yes", exits.REFUSED)
    assert "Overriding the rule outage" in fleet.type(
        "failover install --renew --override outage", exits.USAGE
    )
    assert fleet.pods() == before
    for port in INGRESS_PORTS:
        east.unblock(port)
    fleet.until("east to be healthy", east_is_healthy)


def test_a_zone_that_the_controllers_cannot_use_ends_with_3(fleet: Installation) -> None:
    key = (fleet.laptop.home / "tsig.key").read_text()
    fleet.laptop.write("other.key", re.sub('secret "[^"]+"', f'secret "{"A" * 43}="', key), 0o600)
    policies.change_spec(fleet.rig, "main", tsigKeyFile="../other.key")
    assert "not every controller can use zone main" in fleet.type("failover install --yes", exits.UNHEALTHY)
