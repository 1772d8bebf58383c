"""`failover assess`, and the previews of `init` and `join`, against three real API servers that keep audit logs."""

import json
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from failover.cli import exit_codes as exits
from failover.lab.free_ports import free_ports
from tests.federation.newcomer import Newcomer, deployment, thing
from tests.servers.kubernetes.controlplane import ControlPlane, running, write_kubeconfig
from tests.servers.process import wait_until

REGIONS = {"east": "us-east-1", "west": "us-west-2", "central": "us-east-2"}
ASSESS = "failover assess east west central"
REGION_OPTIONS = " ".join(f"--region {context}={region}" for context, region in REGIONS.items())
VIEWER, NODE_READER, OWNER = "viewer", "alice", "owner"
READS = {"get", "list", "watch"}
AUDIT_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["ResponseStarted", "ResponseComplete"],
    "rules": [{"level": "Metadata", "users": [VIEWER, NODE_READER, OWNER]}],
}
"""A request is logged before it is handled, so the log is complete once its sender has ended."""


@dataclass(frozen=True)
class AuditedFleet:
    planes: Sequence[ControlPlane]

    def person(self, user: str, folder: Path) -> Newcomer:
        (folder / user).mkdir()
        return Newcomer(write_kubeconfig(folder / f"{user}.yaml", self.planes, user=user), folder / user)

    def requests(self, plane: ControlPlane) -> list[dict[str, Any]]:
        log = plane.folder / "audit.log"
        return [json.loads(line) for line in log.read_text().splitlines()] if log.exists() else []

    @contextmanager
    def only_read(self, *contexts: str) -> Iterator[None]:
        """Asserts that the block reads these clusters, by default all, and sends nothing else to any."""
        before = [len(self.requests(plane)) for plane in self.planes]
        yield
        for plane, earlier in zip(self.planes, before, strict=True):
            verbs = {request["verb"] for request in self.requests(plane)[earlier:]}
            assert verbs <= READS, plane.name
            assert bool(verbs) == (plane.name in (contexts or REGIONS)), plane.name


def workloads(context: str) -> list[dict[str, Any]]:
    """`shop` can move. `big` does not fit elsewhere, only east has `blog`, and only east has the mailer of `crm`."""
    big = deployment("big/solver", 2)
    big["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "3"
    everywhere = [deployment("shop/web", 2), deployment("crm/web", 2), big, deployment("monitoring/grafana")]
    return everywhere + [deployment("blog/web", 2), deployment("crm/mailer")] * (context == "east")


def populate(plane: ControlPlane, address: str, admin: Newcomer, file: Path) -> None:
    plane.create_node("node", labels={"topology.kubernetes.io/region": REGIONS[plane.name]}, cpu="8")
    backend = {"service": {"name": "web", "port": {"number": 80}}}
    rule = {
        "host": "shop.example.test",
        "http": {"paths": [{"pathType": "Prefix", "path": "/", "backend": backend}]},
    }
    objects = [
        *(thing("v1", "Namespace", name) for name in ("shop", "crm", "big", "blog", "monitoring", "edge")),
        *workloads(plane.name),
        thing("v1", "Service", "shop/web", spec={"selector": {"app": "web"}, "ports": [{"port": 80}]}),
        thing("v1", "Service", "edge/gate", spec={"type": "LoadBalancer", "ports": [{"port": 80}]}),
        thing("networking.k8s.io/v1", "Ingress", "shop/web", spec={"rules": [rule]}),
    ]
    file.write_text("\n---\n".join(map(json.dumps, objects)))
    kubectl = f"kubectl --context {plane.name} --cache-dir {file.parent / 'cache'} create"
    admin.types(
        f"set -e; {kubectl} --validate=false -f {file}; "
        f"{kubectl} clusterrolebinding viewers --clusterrole=view --user={VIEWER} --user={NODE_READER}; "
        f"{kubectl} clusterrolebinding owner --clusterrole=cluster-admin --user={OWNER}; "
        f"{kubectl} clusterrole failover-assess --verb=list --resource=nodes; "
        f"{kubectl} clusterrolebinding failover-assess --clusterrole=failover-assess --user=alice"
    )
    status = {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}}
    plane.admin.patch("/api/v1/namespaces/edge/services/gate/status", status)
    plane.admin.patch("/apis/networking.k8s.io/v1/namespaces/shop/ingresses/web/status", status)


def wait_until_settled(plane: ControlPlane) -> None:
    for workload in workloads(plane.name):
        metadata = workload["metadata"]
        plane.wait_replicas(metadata["name"], workload["spec"]["replicas"], namespace=metadata["namespace"])
    viewer = plane.client(plane.tokens[VIEWER])
    wait_until(
        lambda: viewer.request("GET", "/api/v1/pods?limit=1")[0] == 200,
        what="the rules of the role `view`",
        timeout_s=120,
        processes=plane.processes,
    )


@pytest.fixture(scope="module")
def fleet(
    kubernetes_tier: None, kubectl: str, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[AuditedFleet]:
    folder = tmp_path_factory.mktemp("first-look")
    (folder / "audit.json").write_text(json.dumps(AUDIT_POLICY))
    planes = [
        ControlPlane(
            name,
            folder / name,
            nodes=0,
            users=(VIEWER, NODE_READER, OWNER),
            controllers=("clusterrole-aggregation-controller",),
            api_server_flags=(
                f"--audit-policy-file={folder / 'audit.json'}",
                f"--audit-log-path={folder / name / 'audit.log'}",
            ),
        )
        for name in REGIONS
    ]
    with running(planes):
        audited = AuditedFleet(planes)
        admin = audited.person("admin", folder)
        for number, plane in enumerate(planes, start=1):
            populate(plane, f"127.0.1.{number}", admin, folder / "objects.yaml")
        for plane in planes:
            wait_until_settled(plane)
        yield audited


def answers(look: dict[str, Any], domain: str) -> dict[str, str]:
    (loss,) = (loss for loss in look["losses"] if loss["domain"] == domain)
    return {row["application"]: row["answer"] for row in loss["forecast"]}


def findings(look: dict[str, Any], key: str) -> dict[str, str]:
    return {row["code"]: f"{row['sentence']} {row['command']}" for row in look[key]}


def edit_kubeconfig(file: Path, section: str, name: str, value: dict[str, Any]) -> None:
    config = json.loads(file.read_text())
    (entry,) = (entry for entry in config[f"{section}s"] if entry["name"] == name)
    entry[section] = value if section == "user" else entry[section] | value
    file.write_text(json.dumps(config))


def test_a_reader_learns_what_each_loss_would_do_and_nothing_is_written(
    fleet: AuditedFleet, tmp_path: Path
) -> None:
    reader = fleet.person(NODE_READER, tmp_path)
    plugin = tmp_path / "login"
    credential = thing("client.authentication.k8s.io/v1", "ExecCredential", "")
    credential["status"] = {"token": fleet.planes[0].tokens[NODE_READER]}
    plugin.write_text(f"#!{sys.executable}\nprint({json.dumps(credential)!r})\n")
    plugin.chmod(0o700)
    login = {"apiVersion": credential["apiVersion"], "command": str(plugin), "interactiveMode": "Never"}
    edit_kubeconfig(tmp_path / "alice.yaml", "user", "alice@east", {"exec": login})
    home = tmp_path / NODE_READER
    with fleet.only_read():
        look = json.loads(reader.types(f"HOME={home} TMPDIR={home} {ASSESS} -o json"))
        shown = reader.types(ASSESS)
    assert list(home.iterdir()) == []
    assert answers(look, "region/us-east-1") == {"shop": "automatic", "big": "no", "blog": "no", "crm": "no"}
    assert answers(look, "region/us-west-2") == {"shop": "automatic", "big": "no", "crm": "automatic"}
    missing = findings(look, "missing")
    assert set(missing) == {"single-region", "absent-workload", "no-capacity"}
    assert "blog" in missing["single-region"]
    assert "mailer in west, central" in missing["absent-workload"]
    assert {"dns", "load", "data", "health"} <= set(findings(look, "unknown"))
    assert "monitoring/grafana" in findings(look, "unknown")["left-out"]
    assert "automatic: shop" in shown
    assert "once it is installed" in shown


@pytest.mark.parametrize("options", ["", REGION_OPTIONS])
def test_the_role_view_gets_no_yes_and_is_told_which_permission_would_answer(
    fleet: AuditedFleet, tmp_path: Path, options: str
) -> None:
    with fleet.only_read():
        look = json.loads(fleet.person(VIEWER, tmp_path).types(f"{ASSESS} {options} -o json"))
    east = answers(look, "region/us-east-1" if options else "cluster/east")
    assert east == {"shop": "unknown", "big": "unknown", "blog": "no", "crm": "no"}
    assert {need["free"] for row in look["reserve"] for need in row["needs"]} == {None}
    unknown = findings(look, "unknown")
    assert "--resource=nodes," in unknown["forbidden"]
    assert "rollouts" not in unknown["forbidden"], "the clusters have no such kind"
    assert ("region" in unknown) == (not options)


def test_two_regions_need_a_witness(fleet: AuditedFleet, tmp_path: Path) -> None:
    with fleet.only_read("east", "west"):
        look = json.loads(fleet.person(NODE_READER, tmp_path).types("failover assess east west -o json"))
    assert "no-witness" in findings(look, "missing")
    assert answers(look, "region/us-east-1")["shop"] == "person"


def test_clusters_without_an_endpoint_get_no_yes(fleet: AuditedFleet, tmp_path: Path) -> None:
    reader = fleet.person(NODE_READER, tmp_path)
    look = json.loads(reader.types(f"{ASSESS} --endpoint service/shop/web -o json"))
    assert "east, west, central" in findings(look, "missing")["no-endpoint"]
    assert "automatic" not in answers(look, "region/us-west-2").values()
    look = json.loads(reader.types(f"{ASSESS} --endpoint service/edge/gate -o json"))
    assert answers(look, "region/us-west-2")["shop"] == "automatic"


def test_an_unreachable_cluster_is_unknown_and_never_empty(fleet: AuditedFleet, tmp_path: Path) -> None:
    reader = fleet.person(NODE_READER, tmp_path)
    edit_kubeconfig(
        tmp_path / "alice.yaml", "cluster", "west", {"server": f"https://127.0.0.1:{free_ports(1)[0]}"}
    )
    with fleet.only_read("east", "central"):
        look = json.loads(reader.types(f"{ASSESS} -o json", ends=exits.PARTIAL))
    assert {loss["answer"] for loss in look["losses"]} == {"unknown"}
    assert "west could not be read" in findings(look, "unknown")["unread-cluster"]
    assert "no cluster could be read" in reader.types("failover assess west", ends=exits.ERROR)


def listed(said: str) -> set[tuple[str, str]]:
    """Kind and name of each object in the lists of `init` and `join`."""
    objects, is_listing = set(), False
    for line in said.splitlines():
        if is_listing and line.startswith("  "):
            kind, _, names = line.strip().partition(" ")
            objects |= {(kind, name) for name in names.split(", ")}
        else:
            is_listing = line.endswith("would create:") or line.startswith("Created in")
    return objects


@pytest.mark.parametrize(
    ("earlier", "command"),
    [
        ("", "failover init east west --example web"),
        ("failover init central", "failover join central --namespaces"),
    ],
)
def test_a_dry_run_lists_what_is_then_created(
    fleet: AuditedFleet, tmp_path: Path, earlier: str, command: str
) -> None:
    owner = fleet.person(OWNER, tmp_path)
    owner.types(earlier)
    contexts = [word for word in command.split() if word in REGIONS]
    files = {path: path.is_file() and path.read_bytes() for path in tmp_path.rglob("*")}
    with fleet.only_read(*contexts):
        planned = listed(owner.types(f"{command} --dry-run"))
    assert {path: path.is_file() and path.read_bytes() for path in tmp_path.rglob("*")} == files
    assert planned == listed(owner.types(command))
    if earlier:
        assert planned == {(kind, "failover-namespaces") for kind in ("ClusterRole", "ClusterRoleBinding")}
        return
    assert {("Secret", "failover/failover-token"), ("Role", "shop/failover")} <= planned
    writes = [
        request["objectRef"] for request in fleet.requests(fleet.planes[0]) if request["verb"] not in READS
    ]
    written = {
        "/".join(filter(None, (ref.get("namespace"), ref["name"])))
        for ref in writes
        if ref["resource"] != "namespaces"
    }
    assert written | {"failover"} == {name for _, name in planned}
