"""The life of an installation in three regions, in order, with the default profile.

kubectl, dig and the receiver of notifications are the witnesses.
"""

import json
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from failover.cli import exit_codes as exits
from tests.e2e import policies
from tests.e2e.rig.addresses import REFERENCES
from tests.e2e.rig.images import IMAGE, NEXT_IMAGE
from tests.e2e.rig.laptop import child_of
from tests.e2e.rig.rig import REGIONS
from tests.install.installation import PATIENTLY, WEB, Installation, empty_clusters, words
from tests.servers.kubernetes.controlplane import ControlPlane, running, write_kubeconfig

INSTALL = f"failover install east west central --image {IMAGE} --yes"
INSTALL_WITH_REFERENCES = f"{INSTALL} {policies.REFERENCE_OPTIONS}"
RESTRICTED = "label namespace failover pod-security.kubernetes.io/enforce=restricted"
DEFAULT_CLASS = "annotate --overwrite storageclass standard storageclass.kubernetes.io/is-default-class"
DRY_RUN = "apply --server-side --dry-run=server -f"
OTHER_NOTIFICATIONS_MAX = 6
"""Over the whole life of the installation, beside those about its one incident."""
OTHER_FLEETS_SECRET = """
apiVersion: v1
kind: Secret
metadata:
  name: failover-etcd
  namespace: failover
  labels: {app.kubernetes.io/part-of: failover}
  annotations: {failover/fleet: other}
"""
SMALL_LIMITS = """
apiVersion: v1
kind: LimitRange
metadata: {name: small, namespace: failover}
spec: {limits: [{type: Container, default: {cpu: 100m, memory: 128Mi}}]}
"""


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    with empty_clusters(tmp_path_factory.mktemp("three")) as found:
        found.init_and_join("--example web", ingress=True)
        for region in found.regions.values():
            region.kubectl(RESTRICTED)
        yield found


def releases(fleet: Installation) -> list[str]:
    found = (fleet.get(name, "secrets -l owner=helm")["items"] for name in REGIONS)
    return [one["metadata"]["name"] for items in found for one in items]


def revisions(fleet: Installation) -> str:
    """Only standard output: standard error may tell of a controller that answers late."""
    shown = fleet.laptop.attempt("failover policy history").stdout
    return shown[shown.index("REVISION") :]


def wait_for_three_members(fleet: Installation) -> None:
    def has_three() -> bool:
        return [(one["voters"], one["trouble"]) for one in fleet.status()["members"]] == [(3, "")] * 3

    fleet.until("three members of etcd without trouble", has_three, 60)


def wait_until_only_a_deploy_is_missing(fleet: Installation) -> None:
    def holds() -> bool:
        status = fleet.status()
        return (
            not status["warm_up"]
            and all(one["verdict"] == "HEALTHY" for one in status["clusters"])
            and all(one["severity"] == "info" for one in status["conditions"])
            and any(one["commands"] == ["failover deploy web"] for one in status["conditions"])
        )

    fleet.until("a healthy fleet that offers `failover deploy web`", holds)


def write_kubeconfig_without_admin(fleet: Installation, name: str) -> None:
    """Its user in each cluster is the service account that `join` has created."""
    kubeconfig = json.loads((fleet.laptop.home / ".kube/config").read_text())
    for user in kubeconfig["users"]:
        token = fleet.regions[user["name"]].kubectl("-n failover create token failover")
        user["user"] = {"token": token.strip()}
    fleet.laptop.write(name, json.dumps(kubeconfig), 0o600)


def on_node_ports(fleet: Installation) -> str:
    return f"--address central={fleet.regions['central'].node_address}"


def test_bad_input_is_named_and_changes_nothing(fleet: Installation) -> None:
    assert "two controllers cannot" in fleet.type(INSTALL.replace(" central", ""), exits.USAGE)
    fleet.laptop.write(
        "wrong.yaml", "service: {type: NodePort, address: a.test, loadBalancerSourceRanges: [192.0.2.0/24]}"
    )
    shown = fleet.type(f"{INSTALL} --values west=wrong.yaml", exits.USAGE)
    assert re.search("west: .*loadBalancerSourceRanges needs", shown)
    west = fleet.regions["west"]
    west.kubectl(f"{DEFAULT_CLASS}=false")
    assert "west has no default StorageClass" in fleet.type(INSTALL, exits.ERROR)
    west.kubectl(f"{DEFAULT_CLASS}=true")
    west.apply(OTHER_FLEETS_SECRET)
    shown = fleet.type(INSTALL, exits.REFUSED)
    assert "west: its namespace failover holds the installation of fleet other" in shown
    west.kubectl("-n failover delete secret failover-etcd")
    write_kubeconfig_without_admin(fleet, "plain")
    assert "east: you may not read" in fleet.type(f"{INSTALL} --kubeconfig plain", exits.ERROR)
    plan = fleet.type(INSTALL.removesuffix("--yes"), exits.USAGE)
    assert "add --yes" in plan
    assert "east gets no daily backup" in plan, (
        "the rig's StorageClass has no provisioner, and no free volume"
    )
    assert re.search(r"etcd's image is gcr.io/etcd-development/etcd:v[\d.]+ in east, west, central", plan)
    assert releases(fleet) == []


def test_the_printed_chart_passes_a_dry_run(fleet: Installation) -> None:
    fleet.laptop.write("more.yaml", "{heartbeat: {enabled: true}, networkPolicy: {enabled: true}}")
    addresses = "--address east=192.0.2.1 --address west=west.example.net --address central=2001:db8::1"
    fleet.type(f"{INSTALL} --print printed --values more.yaml {addresses}")
    fleet.type("failover unpack chart chart")
    for name in ("east", "west"):
        fleet.type(f"helm lint --strict chart --values printed/{name}/values.yaml")
        said = fleet.regions[name].kubectl(f"{DRY_RUN} printed/{name}/manifests.yaml")
        assert ("statefulset.apps/failover-etcd" in said, "Warning" in said) == (True, False), said
    assert re.search("east does not have .*`--print DIR`", fleet.type(f"{INSTALL} --gitops", exits.ERROR))
    assert releases(fleet) == []


@pytest.mark.usefixtures("kubernetes_tier")
def test_the_printed_chart_passes_on_the_newer_kubernetes(
    fleet: Installation, kubectl: str, tmp_path: Path
) -> None:
    """The rig's nodes run the older of the two versions, so a control plane outside the rig gets the manifests."""
    plane = ControlPlane("east", tmp_path / "east", nodes=0)
    with running([plane]):
        kubeconfig = write_kubeconfig(tmp_path / "kubeconfig", [plane], user="admin")
        manifests = fleet.laptop.home / "printed/east/manifests.yaml"
        plane.admin.request("POST", "/api/v1/namespaces", {"metadata": {"name": "failover"}})
        for arguments in (RESTRICTED.split(), [*DRY_RUN.split(), str(manifests)]):
            line = [kubectl, "--kubeconfig", str(kubeconfig), *arguments]
            done = subprocess.run(line, capture_output=True, text=True, check=False)
            assert (done.returncode, done.stderr) == (0, "")
    assert "statefulset.apps/failover-etcd" in done.stdout


def test_a_missing_load_balancer_and_a_missing_image_are_named(fleet: Installation) -> None:
    policies.add_pager(fleet.rig)
    policies.add_zone(fleet.rig)
    fleet.regions["central"].offer_load_balancers(False)
    shown = fleet.type(f"{INSTALL_WITH_REFERENCES} --timeout 3", exits.ERROR)
    assert re.search("central: .* no load balancer address.*--address central=", shown)
    shown = fleet.type(f"{INSTALL_WITH_REFERENCES} {on_node_ports(fleet)} --image missing", exits.ERROR)
    fleet.regions["central"].offer_load_balancers(True)
    assert "cannot pull the image missing" in shown
    assert 'Failed to pull image "missing"' in shown, "the kubelet's event"


def test_the_same_command_goes_on_after_an_interruption(fleet: Installation) -> None:
    line = f"{INSTALL_WITH_REFERENCES} {on_node_ports(fleet)} {PATIENTLY}"
    with fleet.stalled_registry():
        interrupted = fleet.laptop.start(line)
        assert interrupted.stdout is not None
        assert any(f"pulling the image {IMAGE}" in one for one in interrupted.stdout)
    fleet.until("the first pod", lambda: fleet.pods() or interrupted.poll() is not None, 900)
    assert interrupted.poll() is None, interrupted.communicate()[0]
    command = child_of(interrupted.pid)
    assert command is not None
    os.kill(command, signal.SIGINT)
    assert "same command again" in words(interrupted.communicate()[0])
    assert interrupted.returncode == exits.INTERRUPTED

    assert re.search("`mode: auto` [^:]* web:", fleet.type(line))
    wait_until_only_a_deploy_is_missing(fleet)
    assert fleet.pages() == []


def test_private_references_need_no_edit_of_the_policy(fleet: Installation) -> None:
    """No test has written `allowCidrs`. A vantage has a vote only while its references answer."""
    written = (fleet.laptop.home / "policies/fleet.yaml").read_text()
    assert all(f"{address}/32" in written for address in REFERENCES)
    assert {one["name"]: one["state"] for one in fleet.status()["vantages"]} == dict.fromkeys(REGIONS, "ok")


def test_a_second_run_changes_nothing_and_names_a_blocked_port(fleet: Installation) -> None:
    east, west = fleet.regions["east"], fleet.regions["west"]
    before = fleet.pods(), releases(fleet), revisions(fleet)
    fleet.laptop.write("larger.yaml", "etcd: {storage: 20Gi}")
    shown = fleet.type("failover install --yes --values larger.yaml", exits.ERROR)
    assert "east: the volume of failover-etcd cannot grow, because its StorageClass standard lacks" in shown
    east.apply(SMALL_LIMITS)
    shown = fleet.type(f"failover install --yes --image {NEXT_IMAGE}", exits.ERROR)
    east.kubectl("-n failover delete limitrange small")
    assert "east refuses the pod of failover-controller" in shown
    west.block(2380)
    try:
        shown = fleet.type("failover install --timeout 60", exits.ERROR)
    finally:
        west.unblock(2380)
    assert re.search("east: [^:]*cannot reach the etcd member in west .* port 2380", shown)
    assert "can reach each other" in fleet.type("failover install")
    assert (fleet.pods(), releases(fleet), revisions(fleet)) == before


def test_a_member_gets_a_new_address(fleet: Installation) -> None:
    """etcd's leader knows the old one until it restarts."""
    leader = next((one["name"] for one in fleet.status()["members"] if one["leads"]), "")
    fleet.regions["west" if leader == "east" else "east"].kubectl("-n failover delete service failover")
    assert "new address" in fleet.type("failover install --yes")
    wait_for_three_members(fleet)


def test_a_container_is_confined(fleet: Installation) -> None:
    status = fleet.process_status("east", "failover-controller-0", "controller")
    assert re.search(r"Uid:\s+65532\s.*CapEff:\s+0+\n", status, re.S)


def test_an_upgrade_restarts_the_leader_last(fleet: Installation) -> None:
    wait_until_only_a_deploy_is_missing(fleet)
    leader, before, shown = fleet.leader(), fleet.pods(), []
    upgrade = f"failover install --image {NEXT_IMAGE} --yes"
    assert fleet.longest_gap_s(lambda: shown.append(fleet.type(upgrade))) < 30
    assert re.findall(r"(\w+): starting", shown[0])[2:] == [leader]
    assert {key[1] for key, uid in fleet.pods().items() if before[key] != uid} == {"failover-controller-0"}
    fleet.until("all votes", lambda: all(one["state"] == "ok" for one in fleet.status()["vantages"]), 60)


def test_a_deploy_pages_nobody(fleet: Installation) -> None:
    policies.change_spec(
        fleet.rig,
        "web",
        mode="auto",
        traffic="after-capacity",
        dns=[{"name": WEB, "zone": "main", "ttl": "5s"}],
    )
    fleet.type("failover policy push policies --yes")
    wait_until_only_a_deploy_is_missing(fleet)
    fleet.type_in_calm("failover deploy web --yes --all-at-once")
    assert fleet.replicas() == [3, 3, 3]
    assert fleet.rig.addresses(WEB) == sorted(one.ingress_address() for one in fleet.regions.values())


def test_a_renewal_pages_nobody_and_blames_no_region(fleet: Installation) -> None:
    before = fleet.pods()
    fleet.type_in_calm("failover install --renew --yes")
    assert not set(fleet.pods().values()) & set(before.values())


def test_the_leaders_cluster_is_lost_and_replaced(fleet: Installation) -> None:
    assert "`failover install east west central`" in fleet.type("failover join east")
    fleet.until("nine replicas in the status", lambda: fleet.status()["applications"][0]["ready"] == 9)
    lost, earlier_pages = fleet.leader(), fleet.pages()
    region, left = fleet.regions[lost], [name for name in REGIONS if name != lost]

    region.kill()
    evacuated = f"WARNING: region {lost} is DOWN and was evacuated"
    fleet.watch_headline("the evacuation", lambda headline: headline.startswith(evacuated), lost=lost)
    assert fleet.rig.addresses(WEB) == sorted(fleet.regions[name].ingress_address() for name in left)
    assert sum(fleet.replicas(*left)) == 9
    fleet.until("a page", lambda: fleet.pages() != earlier_pages)
    assert fleet.pages() == [*earlier_pages, f"incident/{lost}"]
    assert re.search(f"{lost} .*DOWN", fleet.type("failover status"))
    assert re.search(
        f"cannot access context {lost}.* an incident: region {lost} is DOWN.*--replace {lost}",
        fleet.type("failover install --renew --yes", exits.ERROR),
    )

    region.erase_volumes()
    region.start()
    unready = f"kubectl --context {lost} -n failover wait --for condition=Ready=false pod/failover-etcd-0"
    fleet.until("a member that is not ready", lambda: fleet.laptop.attempt(unready).returncode == 0)
    advice = f"install --replace {lost}"
    fleet.until(
        f"`{advice}` in the status", lambda: advice in words(fleet.laptop.type("failover status -o wide"))
    )
    fleet.type(f"failover {advice} --yes")
    wait_for_three_members(fleet)
    returned = f"OK: clients are served. Region {lost} .* waits for its failback"
    fleet.watch_headline("the offer of a failback", lambda headline: re.match(returned, headline), lost=lost)
    others = [one for one in fleet.rig.notifications() if one.key != f"incident/{lost}"]
    assert len(others) <= OTHER_NOTIFICATIONS_MAX, others


def test_the_store_outlasts_an_uninstall_and_new_addresses(fleet: Installation) -> None:
    history = revisions(fleet)
    fleet.type("failover uninstall --yes")
    assert (fleet.pods(), releases(fleet)) == ({}, [])
    fleet.type(f"failover install --yes {on_node_ports(fleet)}")
    assert revisions(fleet) == history
    fleet.type("failover audit verify")
    fleet.type("failover uninstall --with-data --yes")
    for name in REGIONS:
        claims = fleet.get(name, "persistentvolumeclaims")["items"]
        assert [claim["metadata"]["name"] for claim in claims] == ["failover-backups"]
        assert len(fleet.get(name, "serviceaccount/failover configmap/failover-fence")["items"]) == 2
    assert sum(fleet.replicas()) >= 9
    fleet.type("failover uninstall --everything --yes")
    for region in fleet.regions.values():
        kinds = "namespaces,clusterroles,clusterrolebindings,roles,rolebindings,validatingadmissionpolicies"
        assert "failover" not in region.kubectl(f"get {kinds} --all-namespaces -o name")
    assert sum(fleet.replicas()) >= 9
