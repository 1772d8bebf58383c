"""From nothing to a fleet and back: `init`, `deploy`, `join`, `delete`, `unjoin`, in the lab, without a controller."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from failover.cli import exit_codes as exits
from failover.lab.processes import LabProcesses
from tests.federation.newcomer import Newcomer
from tests.servers.kubernetes.controlplane import ADMIN, ControlPlane, running, write_kubeconfig
from tests.support.shop import Shop

CLUSTERS = ("north-1", "south-1", "west-1")


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[LabProcesses]:
    shop = Shop(tmp_path / "lab", applications=[["shop", 1, 6]])
    try:
        yield shop.lab
    finally:
        shop.lab.stop()


def test_a_fleet_begins_grows_and_loses_a_member(lab: LabProcesses, tmp_path: Path) -> None:
    newcomer = Newcomer(lab.folder / "kubeconfig.yaml", tmp_path)
    newcomer.types("failover init nowhere --example web", ends=exits.ERROR)
    told = newcomer.types("failover init north-1 south-1 --example web")
    assert re.search(r"north-1 is a member.* alpha, region north", told)
    assert "failover deploy web" in told
    newcomer.types("failover validate")
    newcomer.types("failover deploy web --yes")
    assert "ready" in newcomer.types("failover get web")
    join = "failover join north-1 --endpoint service/web"
    assert "there is no Service web/nope" in newcomer.types(f"{join}/nope", ends=exits.ERROR)
    told = newcomer.types(f"{join}/nginx")
    assert "This endpoint belongs to an application (web)" in told
    assert "failover join north-1 --responder" in told
    newcomer.types("failover join north-1 --responder")
    newcomer.types("kubectl --context north-1 -n web scale replicaset nginx --replicas=0")
    probed = yaml.safe_load(newcomer.types("failover probe -o yaml 2>/dev/null || true"))
    (outcome,) = [row for row in probed if row["subject"] == "north-1" and row["signal"] == "D"]
    assert outcome["outcome"] == "ok", "it answers without replicas"
    assert "west-1 is a member" in newcomer.types("failover join west-1")
    before = (newcomer.policies / "cluster-west-1.yaml").read_bytes()
    newcomer.types("failover join west-1")
    assert (newcomer.policies / "cluster-west-1.yaml").read_bytes() == before, "twice is once"
    newcomer.types("failover deploy web --yes")
    rows = yaml.safe_load(newcomer.types("failover get web -o yaml 2>/dev/null"))
    assert {item["cluster"] for item in rows[0]["objects"]} == set(CLUSTERS)
    assert "north-1, south-1, west-1" in newcomer.types("failover delete web --dry-run")
    newcomer.types("failover init nowhere", ends=exits.USAGE)
    assert "--name north-1" in newcomer.types("failover join north-1 --name other", ends=exits.ERROR)
    told = newcomer.types("failover unjoin west-1 --cascade --yes")
    assert "west-1 has left the fleet" in told
    newcomer.types(next(line for line in told.splitlines() if "failover uninstall west-1" in line) + " --yes")
    newcomer.types("kubectl --context west-1 --namespace failover get serviceaccount failover", ends=1)
    newcomer.types("kubectl --context west-1 --namespace web get replicaset nginx", ends=1)
    assert "nginx" in newcomer.types("kubectl --context south-1 --namespace web get replicaset nginx")


def as_kubeadm_writes_it(lab: LabProcesses, cluster: str, file: Path) -> None:
    """A kubeconfig for one cluster, with names that are the same for every cluster."""
    whole = yaml.safe_load((lab.folder / "kubeconfig.yaml").read_text())
    context = next(entry["context"] for entry in whole["contexts"] if entry["name"] == cluster)
    document = {
        "contexts": [{"name": "the admin", "context": {"cluster": "kubernetes", "user": "kubernetes"}}]
    }
    for kind in ("cluster", "user"):
        entry = next(entry for entry in whole[f"{kind}s"] if entry["name"] == context[kind])
        document[f"{kind}s"] = [{**entry, "name": "kubernetes"}]
    file.write_text(yaml.safe_dump(document))


def test_the_advice_of_join_reaches_the_cluster_that_was_meant(lab: LabProcesses, tmp_path: Path) -> None:
    north, south = lab.folder / "north.conf", lab.folder / "my south.conf"
    as_kubeadm_writes_it(lab, "north-1", north)
    as_kubeadm_writes_it(lab, "south-1", south)
    newcomer = Newcomer(north, tmp_path)
    newcomer.types("failover init 'the admin' --example web --fleet 1e3")
    first = (newcomer.policies / "cluster-the-admin.yaml").read_text()

    both = f"KUBECONFIG='{north}:{south}' failover join 'the admin' --name south"
    refusal = newcomer.types(both, ends=exits.ERROR)
    assert "define the cluster 'kubernetes'" in refusal
    (join,) = re.findall(r"`(failover join [^`]+)`", refusal)
    (with_endpoint,) = re.findall(r"`(failover join [^`]+--endpoint[^`]+)`", newcomer.types(join))
    newcomer.types("failover deploy web --yes")
    newcomer.types(re.sub(r"service/\S+", "service/web/nginx", with_endpoint))

    spec = yaml.safe_load((newcomer.policies / "cluster-south.yaml").read_text())["spec"]
    assert (spec["region"], "endpoint" in spec) == ("south", True)
    assert (newcomer.policies / "cluster-the-admin.yaml").read_text() == first


def test_a_second_fleet_takes_neither_the_first_one_s_cluster_nor_its_kubeconfig(
    lab: LabProcesses, tmp_path: Path
) -> None:
    newcomer = Newcomer(lab.folder / "kubeconfig.yaml", tmp_path)

    def in_folder(name: str, line: str, ends: int = exits.DONE) -> str:
        own = f"unset FAILOVER_STATE FAILOVER_POLICIES; export XDG_STATE_HOME={tmp_path}/home"
        return " ".join(newcomer.types(f"{own}; mkdir -p {name}; cd {name}; {line}", ends=ends).split())

    in_folder("one", "failover init north-1 --fleet production")
    before = (first := tmp_path / "home/failover/kubeconfigs/north-1.yaml").read_bytes()
    assert "exists on this machine" in in_folder(
        "two", "failover init south-1 --fleet production", exits.ERROR
    )
    assert "of fleet two-" in in_folder("two", "failover init south-1 && failover join west-1 --name north-1")
    assert first.read_bytes() == before
    assert "belongs to the fleet 'two-" in in_folder(
        "one", "failover join west-1 --name north-1", exits.ERROR
    )


def test_a_witness_joins_gets_nothing_and_leaves(lab: LabProcesses, tmp_path: Path) -> None:
    newcomer = Newcomer(lab.folder / "kubeconfig.yaml", tmp_path)
    assert "named after this folder" in " ".join(
        newcomer.types("failover init north-1 south-1 --example web").split()
    )
    install, fleet = "failover install north-1 south-1", newcomer.policies / "fleet.yaml"
    assert "join CONTEXT --witness" in " ".join(newcomer.types(install, ends=exits.USAGE).split())
    before = fleet.read_text()
    newcomer.types("failover join west-1 --witness --provider other --region north", ends=exits.ERROR)
    assert fleet.read_text() == before
    assert "is a witness" in newcomer.types("failover join west-1 --witness")
    assert f"{install} west-1" in " ".join(newcomer.types(install, ends=exits.USAGE).split())
    newcomer.types("failover deploy web --yes")
    newcomer.types("kubectl --context west-1 --namespace web get replicaset nginx", ends=1)
    refused = newcomer.types("failover join south-1 --witness", ends=exits.ERROR)
    assert "south-1 holds objects of web" in " ".join(refused.split())
    newcomer.types("failover unjoin west-1")
    assert yaml.safe_load(fleet.read_text())["spec"]["witnesses"] == []


def test_on_three_real_control_planes_with_one_dead_and_one_silent(
    kubernetes_tier: None, kubectl: str, tmp_path: Path
) -> None:
    """A deletion waits for nobody. What it could not ask is owed."""
    del kubernetes_tier, kubectl
    planes = [
        ControlPlane(name, tmp_path / name, kube_api_qps=500, users=("failover", "carol"))
        for name in CLUSTERS
    ]
    with running(planes):
        newcomer = Newcomer(write_kubeconfig(tmp_path / "admin.yaml", planes, user=ADMIN), tmp_path)
        for name in CLUSTERS:
            region = name.partition("-")[0]
            newcomer.types(
                f"kubectl --context {name} label node --all topology.kubernetes.io/region={region}"
            )
        newcomer.types(f"failover init {' '.join(CLUSTERS[:2])} --example web --namespaces")
        _joins_without_the_right_to(newcomer, write_kubeconfig(tmp_path / "carol.yaml", planes, user="carol"))
        newcomer.types("failover deploy web --yes")
        shown = newcomer.types("kubectl --context west-1 -n web get replicaset nginx")
        assert shown.splitlines()[1].split()[1:4] == ["3", "3", "3"]
        newcomer.types("failover validate --live")
        planes[0].kill()
        planes[1].freeze()
        try:
            newcomer.types("failover delete web --yes")
            assert "not found" in newcomer.types(
                "kubectl --context west-1 -n web get replicaset nginx", ends=1
            )
            assert "deleted this application" in newcomer.types("failover get web -o json 2>/dev/null")
            owed = json.loads(newcomer.types("failover get --owed -o json"))
            assert {row["cluster"] for row in owed} == {"north-1", "south-1"}
        finally:
            planes[1].thaw()


def _joins_without_the_right_to(newcomer: Newcomer, kubeconfig: Path) -> None:
    """Carol may look at west-1, and grant nothing there. An administrator applies what she gets."""
    newcomer.types("kubectl --context west-1 create clusterrole looker --verb get --resource namespaces")
    newcomer.types(
        "kubectl --context west-1 create clusterrolebinding carol --clusterrole looker --user carol"
    )
    join = f"failover join west-1 --namespaces --kubeconfig {kubeconfig}"
    assert "may not read the cluster's nodes" in newcomer.types(join, ends=exits.ERROR)
    told = newcomer.types(f"{join} --region west", ends=exits.ERROR)
    (line,) = [line.strip() for line in told.splitlines() if "kubectl" in line]
    assert "whether this cluster belongs to another fleet" in told
    assert not (newcomer.policies / "cluster-west-1.yaml").exists()
    newcomer.types(line)
    assert "west-1 is a member" in newcomer.types(f"{join} --region west")
