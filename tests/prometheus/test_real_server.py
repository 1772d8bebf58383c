"""The client, the manual's queries and `validate --live`, against a real Prometheus."""

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from failover.cli import render
from failover.cli.actions.validate import validate
from failover.cli.directories import Place
from failover.controller.clock import SystemClock
from failover.controller.state.traffic_queries import MetricsQuestion, ask
from failover.lab.fakes.metrics import InMemoryMetrics
from failover.model.errors import LocalFault, Rejected, Unavailable
from failover.model.ids import ApplicationName, ClusterName
from failover.model.traffic import NoData, Prometheus, Reading, RequestQueries, RequestRates
from failover.prometheus.client import PrometheusClient
from tests.policy.test_metrics import write_policy
from tests.prometheus.manual import metrics_for
from tests.servers.prometheus import running_prometheus

SERIES = {
    "Traefik": 'traefik_service_requests_total{cluster="%s",service="shop-web-80@kubernetes",code="%d"}',
    "ingress-nginx": 'nginx_ingress_controller_requests{cluster="%s",namespace="ingress-nginx",exported_namespace="shop",ingress="web",status="%d"}',
    "Istio": 'istio_requests_total{cluster="%s",reporter="source",destination_service="web.shop.svc.cluster.local",response_code="%d"}',
}
OTHER_FAILURES = {
    "Traefik": 'traefik_service_requests_total{cluster="other",service="traefik-metrics",exported_service="shop-web-80@kubernetes",%s}',
    "ingress-nginx": 'nginx_ingress_controller_requests{cluster="other",exported_namespace="shop",ingress="web",%s}',
    "Istio": 'istio_requests_total{cluster="other",reporter="source",destination_service="web.shop.svc.cluster.local",%s}',
}
"""As the charts' ServiceMonitors label them."""
OTHER_RATES = {
    "Traefik": {
        'code="499"': 1,
        'code="14"': 2,
        'code="0"': 4,
        'code="5"': 1,
        'code="404"': 1,
        'code="204"': 1,
    },
    "ingress-nginx": {'status="499"': 3, 'status="200"': 6, 'status="429"': 1},
    "Istio": {
        'response_code="0"': 1,
        'response_code="200",grpc_response_status="14"': 1,
        'response_code="503",grpc_response_status="14"': 1,
        'response_code="200",grpc_response_status="0"': 6,
        'response_code="200",grpc_response_status="5"': 1,
    },
}
RATES = {("east", 200): 7, ("east", 500): 1, ("east", 503): 2, ("west", 200): 10, ("quiet", 500): 0.1}
FAILED, TOTAL = metrics_for("Traefik").values()


@pytest.fixture(scope="module")
def source(promtool: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Prometheus]:
    rates = {series % labels: rate for series in SERIES.values() for labels, rate in RATES.items()}
    rates |= {
        OTHER_FAILURES[name] % labels: rate for name in SERIES for labels, rate in OTHER_RATES[name].items()
    }
    stopped = {SERIES["Traefik"] % ("stopped", 500): 10}
    with running_prometheus(tmp_path_factory.mktemp("prometheus"), rates, stopped) as found:
        yield found


def question(source: Prometheus, cluster: str, failed: str = FAILED, total: str = TOTAL) -> MetricsQuestion:
    return MetricsQuestion(
        application=ApplicationName("shop"),
        queries=RequestQueries(failed=failed, total=total),
        source=source,
        clusters=((ClusterName(cluster), cluster),),
    )


async def read(source: Prometheus, cluster: str, *queries: str) -> Reading:
    client = PrometheusClient(SystemClock())
    try:
        return (await ask(client, question(source, cluster, *queries)))[ClusterName(cluster)]
    finally:
        await client.close()


def rates_of(reading: Reading) -> tuple[float, float]:
    assert isinstance(reading, RequestRates), reading
    return round(reading.failed_per_s, 6), round(reading.total_per_s, 6)


@pytest.mark.parametrize("ingress", SERIES)
async def test_the_manuals_queries(source: Prometheus, ingress: str) -> None:
    queries = metrics_for(ingress).values()
    assert rates_of(await read(source, "east", *queries)) == (3, 10)
    assert rates_of(await read(source, "west", *queries)) == (0, 10)
    assert rates_of(await read(source, "other", *queries)) == (3, 10), "hanging requests and gRPC's errors"
    assert isinstance(await read(source, "quiet", *queries), NoData)
    assert isinstance(await read(source, "absent", *queries), NoData)


async def test_without_a_cluster_label_all_series_are_added(source: Prometheus) -> None:
    assert rates_of(await read(replace(source, cluster_label=""), "")) == (6.1, 30.1)


async def test_old_samples_are_unknown_although_the_query_has_a_result_and_the_fake_agrees(
    source: Prometheus,
) -> None:
    queries = [query.replace("[1m]", "[15m]") for query in (FAILED, TOTAL)]
    fake = InMemoryMetrics(SystemClock())
    fake.answer(source, queries[1], {"stopped": 10}, age_s=100)
    (expected,) = (await ask(fake, question(source, "stopped", *queries))).values()
    assert isinstance(expected, NoData)
    assert await read(source, "stopped", *queries) == expected


@pytest.mark.parametrize(
    "total",
    [
        f"{TOTAL} or vector(0)",
        f"# all of them & more\n{TOTAL} * 1e0",
        f"sum(rate(absent_total[1m])) BY (cluster) or on (cluster) {TOTAL}",
        'sum without (code) (rate({__name__="traefik_service_requests_total", code!~`}"`}[1m] offset 5s))',
        f'label_replace(avg_over_time({TOTAL}[1m:10s]), "a", "$1", "cluster", "(.*)")',
    ],
)
async def test_the_age_is_found_for_other_shapes_of_queries(source: Prometheus, total: str) -> None:
    assert rates_of(await read(source, "east", FAILED, total)) == (3, 10)


@pytest.mark.parametrize("failed", [f"{FAILED} * NaN", f"{FAILED} / 0", f"-{FAILED}", f"sum({FAILED})", "3"])
async def test_a_senseless_result_is_unknown(source: Prometheus, failed: str) -> None:
    assert isinstance(await read(source, "east", failed), NoData)


@pytest.mark.parametrize("failed", ["sum(", "traefik_service_requests_total[1m]", '"text"'])
async def test_a_wrong_query_is_named(source: Prometheus, failed: str) -> None:
    with pytest.raises(Rejected, match="failedRequests"):
        await read(source, "east", failed)


async def test_a_wrong_user_ca_or_path(source: Prometheus) -> None:
    with pytest.raises(LocalFault, match="401"):
        await read(replace(source, username="other"), "east")
    with pytest.raises(LocalFault, match="caFile"):
        await read(replace(source, ca_file=""), "east")
    with pytest.raises(Unavailable, match="404"):
        await read(replace(source, url=f"{source.url}/other"), "east")


def test_validate_live_shows_the_results(
    source: Prometheus, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    access = {"username": source.username, "passwordFile": source.password_file, "caFile": source.ca_file}
    write_policy(
        tmp_path, {"url": source.url, "clusterLabel": "cluster", "clusterValues": {"west": "w"}, **access}
    )
    place = Place(policies=tmp_path, state=tmp_path / "state")
    validate(place, live=True, output=render.Format.JSON)
    found = json.loads(capsys.readouterr().out)
    assert [(row["cluster"], round(row["failed_per_s"])) for row in found["metrics"]] == [("east", 3)]
    assert [row["warning"] for row in found["live"] if "metrics" in row["target"]] == [True]
    validate(place, live=True, output=render.Format.TABLE)
    assert "30.0%" in capsys.readouterr().out
