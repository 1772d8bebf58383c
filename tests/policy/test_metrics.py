"""The fields `prometheus` and `metrics`: their mistakes, their files, and who may set them."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.cli.install.files import gather
from failover.model.errors import PolicyError
from failover.policy import load
from failover.policy.bundle import bundle_of
from failover.policy.confinement import Confinement, load_bundle, named_files
from tests.prometheus.manual import metrics_for
from tests.teams import repositories
from tests.teams.repositories import KEY, platform, refused_at, review, sent

SHARED = {"url": "https://prometheus.example.test/", "clusterLabel": "cluster"}
QUERIES = metrics_for("Traefik")


def write_policy(folder: Path, shared: Any = None, east: Any = None, **metrics: Any) -> Path:
    """`shared` and `east` are the `prometheus` of the Fleet and of one cluster. The clusters have a folder of their own."""

    def write(kind: str, file: str, **spec: Any) -> None:
        head = {"apiVersion": "failover/v1alpha1", "kind": kind, "metadata": {"name": Path(file).name}}
        (folder / f"{file}.yaml").write_text(
            yaml.safe_dump(head | {"spec": {key: spec[key] for key in spec if spec[key]}})
        )

    (folder / "clusters").mkdir(exist_ok=True)
    write(
        "Fleet",
        "fleet",
        vantages=[{"name": "own", "controller": True}],
        folders=["clusters"],
        prometheus=shared,
    )
    for name, own in (("east", east), ("west", None)):
        access = {"kubeconfig": "kubeconfig", "context": name}
        write("Cluster", f"clusters/{name}", provider="alpha", region=name, access=access, prometheus=own)
    workloads = [{"namespace": "shop", "name": "web", "placement": [{"domain": "fleet"}]}]
    write("Application", "shop", onShortage="partial", workloads=workloads, metrics=QUERIES | metrics)
    return folder


def test_a_clusters_source_replaces_the_fleets_and_install_delivers_the_files(tmp_path: Path) -> None:
    own = {"url": "https://east.example.test", "username": "u", "passwordFile": "password", "caFile": "ca"}
    write_policy(tmp_path, SHARED | {"tokenFile": "token", "clusterValues": {"west": "w"}}, own)
    for name in ("token", "clusters/password", "clusters/ca", "clusters/kubeconfig"):
        (tmp_path / name).write_text("kind: Config")
    policy = load(tmp_path).policy
    assert [
        (one.prometheus and one.prometheus.url, one.prometheus_value) for one in policy.fleet.clusters
    ] == [
        ("https://east.example.test", ""),
        ("https://prometheus.example.test", "w"),
    ]
    assert gather(policy, []).keys() == {"token", "password", "ca", "kubeconfig"}


@pytest.mark.parametrize("field", ["tokenFile", "passwordFile", "caFile"])
def test_a_pushed_policy_names_only_files_of_the_secrets_folder(tmp_path: Path, field: str) -> None:
    write_policy(tmp_path, SHARED | {field: "../outside", "username": "u" * (field == "passwordFile")})
    bundle, secrets = bundle_of(load(tmp_path, elsewhere=True), tmp_path, KEY), str(tmp_path / "secrets")
    with pytest.raises(PolicyError, match="--secrets"):
        load_bundle(bundle, Confinement(secrets=secrets))
    assert f"{secrets}/outside" in named_files(
        load_bundle(bundle, Confinement(secrets=secrets, by_name=True)).policy
    )


@pytest.mark.parametrize(
    ("fields", "word"),
    [
        ({"url": "prometheus:9090"}, "url"),
        ({"url": "https://["}, "url"),
        ({"url": "https://user:hunter2@example.test"}, "passwordFile"),
        ({"url": "https://example.test/api/v1/query"}, "/api/v1"),
        ({"url": "http://example.test", "caFile": "ca"}, "https"),
        ({"tokenFile": "a", "username": "b"}, "tokenFile"),
        ({"username": "b"}, "passwordFile"),
        ({"passwordFile": "b"}, "username"),
        ({"clusterLabel": ""}, "clusterLabel"),
        ({"clusterLabel": "a) (b"}, "clusterLabel"),
        ({"clusterValues": {"nort": "n"}}, "nort"),
        ({"clusterValues": {"east": "west"}}, "clusterValues"),
    ],
)
def test_a_wrong_source_is_refused(tmp_path: Path, fields: dict[str, Any], word: str) -> None:
    with pytest.raises(PolicyError, match=word) as raised:
        load(write_policy(tmp_path, SHARED | fields))
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize(
    "query", [" ", "a\0", "rate(a[1h])", f"rate(a[{'9' * 400}y])", QUERIES["allRequests"]], ids=len
)
def test_a_wrong_query_is_refused(tmp_path: Path, query: str) -> None:
    with pytest.raises(PolicyError, match="failedRequests"):
        load(write_policy(tmp_path, SHARED, failedRequests=query))


def test_queries_need_a_source_and_doubtful_ones_get_a_warning(tmp_path: Path) -> None:
    def warnings(*sources: Any, **metrics: Any) -> int:
        return sum(
            "spec.metrics" in str(one) for one in load(write_policy(tmp_path, *sources, **metrics)).warnings
        )

    with pytest.raises(PolicyError, match="`prometheus`"):
        warnings()
    assert warnings(SHARED, allRequests="cluster:requests:rate1m", errorsPercent=1) == 0
    assert warnings(None, SHARED) == 1
    assert warnings(SHARED, failedRequests="rate(errors_total[5m])", allRequests="sum(requests_total)") == 2


def test_a_team_can_neither_set_nor_drop_the_queries(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    documents = list(yaml.safe_load_all(vars(repositories)["FLEET"]))
    documents[0]["spec"]["prometheus"] = SHARED
    monkeypatch.setattr(repositories, "FLEET", yaml.safe_dump_all(documents))
    bundle = platform(tmp_path, metrics=QUERIES)
    kept = review(bundle, sent(bundle, tmp_path)).result.policy.application("alpha").metrics
    assert kept is not None
    assert kept.failed == QUERIES["failedRequests"]
    for own in (metrics_for("Istio"), None):
        ((problem, line),) = refused_at(bundle, tmp_path, metrics=own)
        assert "metrics" in line
        assert "team.fields" not in problem
    with pytest.raises(PolicyError, match="fields"):
        platform(tmp_path, {"fields": ["metrics"]})


@pytest.mark.parametrize(
    ("failed", "total", "word"),
    [
        ("rate(errors[1m])", "increase(requests[1m])", "`increase` over 60 s"),
        ("irate(errors[1m])", "rate(requests[1m])", "`irate`"),
        ("rate(errors[1m])", "rate(requests[2m])", "over 120 s"),
        ("increase(errors[1m])", "increase(requests[1m])", "not those of a second"),
        ("rate(errors[60s]) or rate(aborts[1m])", "rate (requests[1m])", ""),
        ("shop:errors:rate1m", "rate(requests[1m])", ""),
    ],
)
def test_queries_that_measure_different_things_get_a_warning(
    tmp_path: Path, failed: str, total: str, word: str
) -> None:
    write_policy(tmp_path, SHARED, failedRequests=f"sum by (cluster) ({failed})", allRequests=f"sum({total})")
    warnings = [
        str(warning)
        for warning in load(tmp_path).warnings
        if "metrics" in str(warning).partition("shop.yaml")[2]
    ]
    assert [word in warning for warning in warnings] == [True] * bool(word), warnings


@pytest.mark.parametrize(("cap", "is_refused"), [(0.5, True), (2, False)])
def test_a_cap_must_leave_room_for_the_regular_requests(tmp_path: Path, cap: float, is_refused: bool) -> None:
    file = write_policy(tmp_path, SHARED) / "shop.yaml"
    shop = yaml.safe_load(file.read_text())
    shop["spec"] |= {
        "maxChecksPerSecond": cap,
        "probe": {"serverName": "shop.example.test", "paths": ["/", "/cart"]},
    }
    file.write_text(yaml.safe_dump(shop))
    if is_refused:
        with pytest.raises(PolicyError, match=r"must be above 0\.9"):
            load(tmp_path)
    else:
        assert load(tmp_path).policy.applications[0].max_checks_per_s == cap
