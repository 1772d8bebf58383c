"""Checks each `prometheus` of the fleet, and the `metrics` queries of applications."""

import re
from collections.abc import Collection, Iterator, Sequence
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from failover.model.errors import LocalFault
from failover.model.promql import longest_range_s, measures_in, selectors_in
from failover.model.reasons import Problem
from failover.model.text import join_abbreviated
from failover.policy.certificates import read_certificates
from failover.policy.compile import Parsed, path_of
from failover.policy.endpoints import read_authorization, url_problem
from failover.policy.lint.known_names import KnownNames, clusters_with_paths, placement_clusters
from failover.policy.lint.probes import credential_problems, read_secret
from failover.policy.marked import Path_
from failover.policy.metrics_document import PrometheusDocument, compile_prometheus
from failover.secret_files import read_private_file

SLOW_RANGE_S, RANGE_MAX_S = 120.0, 900.0


def check_metrics(fleet: Parsed, applications: Sequence[Parsed], known: KnownNames) -> Iterator[Problem]:
    clusters = [one for _, one in clusters_with_paths(fleet)]
    for path, source in _sources(fleet):
        for field, sentence in _source_errors(source, {one.name for one in clusters}):
            yield fleet.marked.problem((*path, field), sentence)
        for place, sentence in (*credential_problems(source), *_authorization_errors(source)):
            yield fleet.marked.problem((*path, *place), sentence)
        for sentence in () if url_problem(source.url) else _source_warnings(source):
            yield fleet.marked.problem((*path, "url"), sentence, warning=True)
    yield from _check_shared_series(fleet)
    covered = {one.name for one in clusters if one.prometheus or fleet.document.spec.prometheus}
    for item in (item for item in applications if item.document.spec.metrics is not None):
        yield from _check_queries(item)
        if not covered:
            sentence = "needs a Prometheus to ask: add `prometheus` to the Fleet, or to each cluster"
            yield item.marked.problem(("spec", "metrics"), sentence, key=True)
        elif missing := sorted(placement_clusters(item.document.spec, known) - covered):
            sentence = f"is not read in {join_abbreviated(missing)}: add `prometheus` there, or to the Fleet"
            yield item.marked.problem(("spec", "metrics"), sentence, key=True, warning=True)


def check_prometheus_files(fleet: Parsed) -> Iterator[Problem]:
    for path, document in _sources(fleet):
        source = compile_prometheus(document, partial(path_of, fleet))
        try:
            read_authorization(source)
            read_certificates(source.ca_file)
            for place, file in document.with_paths(partial(path_of, fleet)).secret_files():
                read_secret(place, Path(file))
            if source.identity and source.identity.credentials_file:
                read_private_file(Path(source.identity.credentials_file), "credentials file")
        except LocalFault as error:
            sentence = f"{error}; without this file the controller cannot ask this Prometheus"
            yield fleet.marked.problem(path, sentence, key=True, warning=True)


def _sources(fleet: Parsed) -> Iterator[tuple[Path_, PrometheusDocument]]:
    for path, holder in ((("spec",), fleet.document.spec), *clusters_with_paths(fleet)):
        if holder.prometheus is not None:
            yield (*path, "prometheus"), holder.prometheus


def _source_errors(source: PrometheusDocument, clusters: Collection[str]) -> Iterator[tuple[str, str]]:
    if problem := url_problem(source.url):
        yield "url", problem
    elif any(sign in source.url for sign in "@?#"):
        yield "url", "must not contain `@`, `?` or `#`: put a secret into `tokenFile` or `passwordFile`"
    elif source.url.rstrip("/").endswith(("/api/v1", "/api/v1/query")):
        yield "url", "must end before `/api/v1`"
    elif source.ca_file and urlsplit(source.url).scheme != "https":
        yield "caFile", "needs a `url` that begins with https://"
    elif source.client_cert_file and urlsplit(source.url).scheme != "https":
        yield "clientCertFile", "needs a `url` that begins with https://"
    elif (identity := source.identity()) and not identity.may_be_sent_to(source.url):
        yield (
            "googleIam",
            "sends the controller's own token, which only Google may get: set `credentialsFile`, or use https://monitoring.googleapis.com",
        )
    if source.token_file and (source.username or source.password_file):
        yield "tokenFile", "cannot be combined with `username` and `passwordFile`"
    elif source.password_file and not source.username:
        yield "passwordFile", "needs `username`"
    elif source.username and not source.password_file:
        yield "username", "needs `passwordFile`"
    if ":" in source.username:
        yield "username", "must not contain a colon"
    if not re.fullmatch(r"([A-Za-z_][A-Za-z0-9_]*)?", source.cluster_label):
        yield "clusterLabel", "is not a label name: use letters, digits and _"
    if source.cluster_values and not source.cluster_label:
        yield "clusterValues", "needs `clusterLabel`"
    if unknown := sorted(name for name in source.cluster_values if name not in clusters):
        yield "clusterValues", f"the fleet has no cluster {join_abbreviated(unknown)}"


def _authorization_errors(source: PrometheusDocument) -> Iterator[tuple[Path_, str]]:
    """Each of these fields sets the header `Authorization`."""
    fields = {
        "tokenFile" if source.token_file else "username": source.token_file or source.username,
        "headers": any(header.name.lower() == "authorization" for header in source.headers),
        "sigv4": source.sigv4,
        "googleIam": source.google_iam,
    }
    used = [name for name, value in fields.items() if value]
    for name in used[1:]:
        yield (name,), f"cannot be combined with `{used[0]}`, because both set the header `Authorization`"


def _source_warnings(source: PrometheusDocument) -> Iterator[str]:
    url = urlsplit(source.url)
    if url.scheme == "http" and (
        source.token_file or source.password_file or source.identity() or any(source.secret_files())
    ):
        yield "sends the credentials unencrypted: use https://"
    if (url.hostname or "").rstrip(".").endswith((".svc", ".cluster.local")):
        yield "leads each controller to the Prometheus of its own cluster: use an address that is the same everywhere"


def _check_shared_series(fleet: Parsed) -> Iterator[Problem]:
    """Two clusters that read the same series would both be blamed for the errors of one."""
    readers: dict[tuple[object, ...], str] = {}
    for path, cluster in clusters_with_paths(fleet):
        if (source := cluster.prometheus or fleet.document.spec.prometheus) is None:
            continue
        key = (compile_prometheus(source, partial(path_of, fleet)), source.value_of(cluster.name))
        if (first := readers.setdefault(key, cluster.name)) != cluster.name:
            remedy = "correct `clusterValues`" if source.cluster_label else "set `clusterLabel`"
            sentence = f"{first} and {cluster.name} would read the same series: {remedy}"
            yield fleet.marked.problem((*(path if cluster.prometheus else ("spec",)), "prometheus"), sentence)
            return


def _check_queries(item: Parsed) -> Iterator[Problem]:
    metrics = item.document.spec.metrics
    for field, query in (("failedRequests", metrics.failed_requests), ("allRequests", metrics.all_requests)):
        problem, range_s = partial(item.marked.problem, ("spec", "metrics", field)), longest_range_s(query)
        recorded = any(":" in selector.partition("{")[0] for selector in selectors_in(query))
        if not query.strip() or not "".join(query.split()).isprintable():
            yield problem("must be a PromQL query, such as sum(rate(http_requests_total[1m]))")
        elif range_s > RANGE_MAX_S:
            yield problem("has a range of over 15 minutes, which says little about the present: use [1m]")
        elif range_s > SLOW_RANGE_S:
            yield problem(f"has a range of {range_s:g} s, and a page waits that long: use [1m]", warning=True)
        elif not range_s and not recorded:
            yield problem("must return requests per second: put a counter into rate(…[1m])", warning=True)
    if metrics.failed_requests.split() == metrics.all_requests.split():
        sentence = "is the same as `allRequests`, so every request would count as failed"
        yield item.marked.problem(("spec", "metrics", "failedRequests"), sentence)
    failed, total = measures_in(metrics.failed_requests), measures_in(metrics.all_requests)
    if failed and total and failed != total:
        sentence = f"uses {_describe(failed)}, but `allRequests` uses {_describe(total)}, so the share of errors would be wrong: use rate(…[1m]) in both"
        yield item.marked.problem(("spec", "metrics", "failedRequests"), sentence, warning=True)
    elif any(function == "increase" for function, _ in failed | total):
        sentence = "uses `increase`, which counts the requests of the whole range and not those of a second: use rate(…[1m])"
        yield item.marked.problem(("spec", "metrics"), sentence, key=True, warning=True)


def _describe(measures: Collection[tuple[str, float]]) -> str:
    return " and ".join(f"`{function}` over {range_s:g} s" for function, range_s in sorted(measures))
