"""Each mistake in a Database document gets a sentence at its place."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.cli.install.files import gather
from failover.model.errors import PolicyError
from failover.policy import load
from failover.policy.confinement import with_files_in
from tests.policy.facts import mentions
from tests.policy.test_joined_clusters import FLEET, INSIDE, written

OTHERS = """
apiVersion: failover/v1alpha1
kind: Cluster
metadata: {name: south-1}
spec: {provider: alpha, region: south, endpoint: {ipv4: [192.0.2.3]}, access: {kubeconfig: k.yaml}, fence: policy}
---
apiVersion: failover/v1alpha1
kind: DNSZone
metadata: {name: internal}
spec: {apex: example.net, provider: rfc2136, primary: {address: 192.0.2.53}, authoritative: [{address: 192.0.2.53}], tsigKeyFile: tsig.key}
"""
Fields = dict[str, Any]
SPECS: dict[str, Fields] = {
    "cloudnative-pg": {},
    "patroni": {"fence": "best-effort"},
    "aurora-global": {"fence": "best-effort", "globalCluster": "orders"},
    "manual": {},
}
DNS = {"dns": {"name": "orders.example.net", "zone": "internal"}}


def member(driver: str, cluster: str) -> Fields:
    own: dict[str, Fields] = {
        "cloudnative-pg": {"namespace": "shop", "name": "orders"},
        "patroni": {"urls": [f"http://{cluster}.example.net:8008"]},
        "aurora-global": {"name": "orders", "region": f"eu-{cluster}"},
    }
    return {"cluster": cluster, "host": f"db.{cluster}.example.net", **own.get(driver, {})}


def document(kind: str, name: str, spec: Fields) -> str:
    return yaml.safe_dump(
        {"apiVersion": "failover/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}
    )


def database(
    driver: str, spec: Fields | None = None, second: Fields | None = None, name: str = "orders"
) -> str:
    """`spec`, `second`: other fields of the database and of its second member. None takes one away."""

    def given(fields: Fields) -> Fields:
        return {key: value for key, value in fields.items() if value is not None}

    members = [member(driver, "north-1"), given(member(driver, "south-1") | (second or {}))]
    return document(
        "Database", name, given({"driver": driver, "members": members, **SPECS[driver], **(spec or {})})
    )


def shop(*uses: Fields, clusters: tuple[str, ...] = ("north-1", "south-1"), kind: str = "Deployment") -> str:
    workload = {
        "kind": kind,
        "namespace": "shop",
        "name": "web",
        "placement": [{"cluster": one} for one in clusters],
    }
    return document(
        "Application", "shop", {"onShortage": "partial", "workloads": [workload], "databases": list(uses)}
    )


def folder_with(folder: Path, *documents: str) -> Path:
    return written(folder, fleet=FLEET % INSIDE, others=OTHERS, orders="---\n".join(documents))


def problems(folder: Path, *documents: str) -> list[str]:
    with pytest.raises(PolicyError) as raised:
        load(folder_with(folder, *documents))
    return [str(one) for one in raised.value.problems if not one.warning]


def warnings(folder: Path, *documents: str) -> list[str]:
    return [str(one) for one in load(folder_with(folder, *documents)).warnings if "orders.yaml" in one.file]


@pytest.mark.parametrize("driver", SPECS)
def test_a_sound_database_of_each_driver_loads(driver: str, tmp_path: Path) -> None:
    policy = load(
        folder_with(tmp_path, database(driver, DNS), shop({"name": "orders", "beside": True}))
    ).policy
    assert (policy.databases[0].clusters, policy.applications[0].beside) == (("north-1", "south-1"), "orders")
    assert warnings(tmp_path, database(driver, DNS)) == []


MISTAKES = [
    ("patroni", {"fence": None}, {}, "spec: fence is missing: patroni"),
    ("aurora-global", {"globalCluster": None}, {}, "spec: globalCluster is missing"),
    ("cloudnative-pg", {"caFile": "ca.pem"}, {}, "spec.caFile: does not apply ... cloudnative-pg"),
    ("cloudnative-pg", {}, {"namespace": None}, "members[1]: namespace is missing"),
    ("aurora-global", {}, {"port": 3306}, "members[1].port: does not apply ... aurora-global"),
    ("manual", {"maxLag": "4s"}, {}, "spec.maxLag: must be at least 5s"),
    ("cloudnative-pg", {"after": "5m"}, {}, "spec.after: is only for promote: unfenced"),
    ("cloudnative-pg", {"promote": "unfenced", "after": "29s"}, {}, "spec.promote: needs `after` ... at least 30s"),
    ("manual", {"promote": "when-fenced"}, {}, "`manual` ... `promote: person`"),
    ("aurora-global", {"promote": "when-fenced"}, {}, "spec.promote: `when-fenced` ... Aurora"),
    ("patroni", {"promote": "when-fenced"}, {"statefulSet": "db", "namespace": "shop"}, "north-1 has no `statefulSet`"),
    ("manual", {"dns": {"name": "orders.example.net", "zone": "internl"}}, {}, "did you mean 'internal'"),
    ("manual", {"dns": {"name": "example.net", "zone": "internal"}}, {}, "spec.dns.name: ... subdomain ... apex"),
    ("manual", {"dns": {**DNS["dns"], "ttl": "1.5s"}}, {}, "dns.ttl: must be whole seconds"),
    ("manual", DNS, {"host": "192.0.2.7"}, "members[1]: needs a host name"),
    ("manual", DNS, {"host": "orders.example.net"}, "members[1].host: must differ from `dns.name`"),
    ("manual", {}, {"cluster": "suoth-1"}, "did you mean 'south-1'"),
    ("manual", {}, {"cluster": "north-1"}, "north-1 already has a member"),
    ("aurora-global", {}, {"region": "eu-north-1"}, "members[1]: is a member of the database orders already"),
    ("aurora-global", {"endpoint": "https://a:hunter2@{region}.example.net"}, {}, "spec.endpoint: must be a URL"),
    ("patroni", {}, {"urls": None}, "urls or statefulSet is missing"),
    ("patroni", {}, {"statefulSet": "db"}, "namespace is missing: statefulSet needs it"),
    ("patroni", {}, {"urls": ["http://a:hunter2@db:8008"]}, "urls[0]: must be http://HOST:PORT"),
    ("patroni", {}, {"urls": ["http://db:80800"]}, "urls[0]: must be http://HOST:PORT"),
    ("patroni", {}, {"urls": ["http://north-1.example.net:8008"]}, "members[1].urls: another"),
    ("patroni", {}, {"host": "db.north-1.example.net"}, "members[1].host: another ... host and port"),
    ("patroni", {"credentialsFile": "~nobody-here/rest"}, {}, "there is no home directory"),
]  # fmt: skip


@pytest.mark.parametrize(("driver", "spec", "second", "words"), MISTAKES, ids=[one[3] for one in MISTAKES])
def test_a_mistake_gets_one_sentence(
    driver: str, spec: Fields, second: Fields, words: str, tmp_path: Path
) -> None:
    (sentence,) = problems(tmp_path, database(driver, spec, second))
    assert mentions(sentence, words)
    assert "hunter2" not in sentence


def test_a_password_for_the_proxy_is_refused(tmp_path: Path) -> None:
    pods = {"namespace": "shop", "statefulSet": "db"}
    spec = {
        "credentialsFile": "rest",
        "members": [{"cluster": one, "host": one, **pods} for one in ("north-1", "south-1")],
    }
    (sentence,) = problems(tmp_path, database("patroni", spec))
    assert mentions(sentence, "credentialsFile: ... only ... `urls`")


def test_a_members_stateful_set_is_no_workload(tmp_path: Path) -> None:
    orders = database("patroni", second={"namespace": "shop", "statefulSet": "web"})
    (problem,) = problems(tmp_path, orders, shop({"name": "orders"}, kind="StatefulSet"))
    assert "workload of the application shop" in problem


def test_two_databases_share_no_member_and_no_name(tmp_path: Path) -> None:
    told = problems(tmp_path, database("cloudnative-pg", DNS), database("cloudnative-pg", DNS, name="stock"))
    assert ["the database orders already" in one for one in told] == [True] * 3


@pytest.mark.parametrize(
    ("application", "words"),
    [
        (shop({"name": "ordres"}), "did you mean 'orders'"),
        (shop({"name": "orders"}, {"name": "orders"}), "listed twice"),
        (
            shop({"name": "orders", "beside": True}, {"name": "stock", "beside": True}),
            "only one database",
        ),
        (
            shop({"name": "orders", "beside": True}, clusters=("north-2",)),
            "needs a placement in region south",
        ),
    ],
    ids=["unknown", "twice", "beside-two", "no-placement"],
)
def test_a_mistake_of_an_application_gets_one_sentence(application: str, words: str, tmp_path: Path) -> None:
    (sentence,) = problems(tmp_path, database("manual"), database("manual", name="stock"), application)
    assert words in sentence


@pytest.mark.parametrize(
    ("documents", "words"),
    [
        ([database("cloudnative-pg", {"promote": "when-fenced"})], "start the promotion manually"),
        ([database("patroni", {"promote": "unfenced", "after": "15m"})], "accepts two writers"),
        (
            [database("manual"), shop({"name": "orders", "restart": True}, kind="ReplicaSet")],
            "no effect on a ReplicaSet",
        ),
    ],
    ids=["when-fenced", "unfenced", "restart"],
)
def test_a_limit_is_warned_of(documents: list[str], words: str, tmp_path: Path) -> None:
    assert any(words in one for one in warnings(tmp_path, *documents))


def test_files_that_cannot_be_used_are_warned_of(tmp_path: Path) -> None:
    def missing() -> list[str]:
        return [str(one) for one in load(tmp_path, look_for_files=True).missing if "orders.yaml" in one.file]

    folder_with(tmp_path, database("patroni", {"credentialsFile": "rest", "caFile": "ca.pem"}))
    credentials, bundle = missing()
    assert "spec.credentialsFile: warning: the credentials file" in credentials
    assert "ca.pem cannot be read" in bundle
    (tmp_path / "rest").write_text("failover:hunter2")
    (tmp_path / "rest").chmod(0o644)
    assert "chmod 600" in missing()[0]
    (tmp_path / "rest").chmod(0o600)
    assert missing() == [bundle]


def test_install_brings_a_databases_files_to_the_controllers(tmp_path: Path) -> None:
    policy = load(
        folder_with(tmp_path, database("patroni", {"credentialsFile": "sub/rest", "caFile": "ca.pem"}))
    ).policy
    (tmp_path / "sub").mkdir(exist_ok=True)
    for name in ("k.yaml", "sub/k2.yaml", "tsig.key", "sub/rest", "ca.pem"):
        (tmp_path / name).write_text("{}" if name.endswith("yaml") else name)
    assert gather(policy, []).items() >= {"rest": b"sub/rest", "ca.pem": b"ca.pem"}.items()
    (there,) = with_files_in(policy, Path("/files")).databases
    assert (there.credentials_file, there.ca_file) == ("/files/rest", "/files/ca.pem")
