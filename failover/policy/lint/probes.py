"""Checks the `probe` of a cluster or an application."""

import os
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from failover.model.errors import LocalFault
from failover.model.probe_options import file_name
from failover.model.reasons import Problem
from failover.policy.compile import Parsed, documents_of, path_of, timing_of
from failover.policy.documents import ApplicationDocument, FleetDocument
from failover.policy.lint.known_names import clusters_with_paths
from failover.policy.marked import Path_
from failover.policy.probe_document import GRPC_KINDS, Probe, RequestCredentials
from failover.secret_files import read_header_value, read_private_file

TLS_KINDS = ("https", "grpc")
RESERVED_HEADERS = frozenset(
    {
        "accept-encoding",
        "connection",
        "content-length",
        "expect",
        "keep-alive",
        "te",
        "transfer-encoding",
        "upgrade",
    }
)
SECRET_HEADERS = frozenset({"authorization", "proxy-authorization"})
_HEADER_NAME = re.compile(r"[A-Za-z0-9][-A-Za-z0-9_.]*")


def check_probe(item: Parsed, path: Path_, probe: Probe) -> Iterator[Problem]:
    for place, sentence in (*_misplaced_fields(probe), *credential_problems(probe)):
        yield item.marked.problem((*path, *place), sentence)
    if probe.kind not in TLS_KINDS and any(one.value_file for one in probe.headers):
        sentence = "sends a secret without TLS, so anybody on the network path can read it"
        yield item.marked.problem(path, sentence, warning=True)


def _misplaced_fields(probe: Probe) -> Iterator[tuple[Path_, str]]:
    grpc = probe.kind in GRPC_KINDS
    for field, given, applies in (
        ("path", probe.path != "/", not grpc),
        ("statuses", probe.statuses, not grpc),
        ("bodyContains", probe.body_contains, not grpc),
        ("paths", probe.paths, probe.kind in ("http", "https")),
        ("service", probe.service, grpc),
        ("headers", probe.headers, probe.kind != "tcp"),
        ("clientCertFile", probe.client_cert_file, probe.kind in TLS_KINDS),
    ):
        if given and not applies:
            yield (field,), f"does not apply to a probe with `kind: {probe.kind}`"
    if probe.paths and "path" in probe.model_fields_set:
        yield ("path",), "cannot be combined with `paths`: add it to that list"


def credential_problems(probe: RequestCredentials) -> Iterator[tuple[Path_, str]]:
    """Checks the headers and the client certificate of a probe, or of a Prometheus."""
    if probe.client_key_file and not probe.client_cert_file:
        yield ("clientKeyFile",), "needs `clientCertFile`"
    names = [one.name.lower() for one in probe.headers]
    for number, (name, header) in enumerate(zip(names, probe.headers, strict=True)):
        here = ("headers", number)
        if not _HEADER_NAME.fullmatch(header.name):
            yield (*here, "name"), "is not a header name: use letters, digits and - _ ."
        elif name == "host" and isinstance(probe, Probe):
            yield (*here, "name"), "is set by the probe's `host` field"
        elif name in RESERVED_HEADERS or name == "host":
            yield (*here, "name"), "is a header that failover sets itself"
        elif name in names[:number]:
            yield (*here, "name"), "is listed twice"
        if bool(header.value) == bool(header.value_file):
            yield here, "needs either `value` or `valueFile`"
        elif header.value and name in SECRET_HEADERS:
            yield (*here, "value"), "is a secret, and every viewer can read the policy: use `valueFile`"
        elif not header.value.isascii():
            yield (*here, "value"), "may hold only ASCII characters"


def check_rate_caps(fleet: Parsed, applications: Sequence[Parsed]) -> Iterator[Problem]:
    """Refuses a `maxChecksPerSecond` that the regular requests use up.

    Each path is probed once in an interval, and at most as often through DNS. `GET /` adds a request in ten seconds.
    """
    interval_s = timing_of(fleet.document.spec).interval_s
    for item in applications:
        spec = item.document.spec
        paths = len(set(spec.probe.paths)) or 1 if spec.probe else 0
        regular_per_s = 2 * paths / interval_s + (0.1 if paths else 0.1 + 1 / interval_s)
        if spec.max_checks_per_second is not None and spec.max_checks_per_second <= regular_per_s:
            sentence = f"must be above {regular_per_s:.2g}, which the regular requests may need: raise it, or probe fewer paths or less often"
            yield item.marked.problem(("spec", "maxChecksPerSecond"), sentence)


def check_secret_names(parsed: Sequence[Parsed]) -> Iterator[Problem]:
    """Rejects two secrets with one file name. A vantage would send one application's secret to the other."""
    known: dict[str, str] = {}
    for item, place, file in _secret_files(parsed):
        if (other := known.setdefault(file_name(file), file)) != file:
            sentence = (
                f"has the same file name as {other}, and vantages find a file by its name alone: rename one"
            )
            yield item.marked.problem(place, sentence)


def check_secret_files(parsed: Sequence[Parsed]) -> Iterator[Problem]:
    """Warns once of each secret that cannot be read on this machine."""
    for item, place, file in {one[2]: one for one in _secret_files(parsed)}.values():
        try:
            read_secret(place, Path(file))
        except LocalFault as error:
            yield item.marked.problem(
                place, f"{error}; without this file the probe is not sent", warning=True
            )


def read_secret(place: Path_, file: Path) -> None:
    """Reads the file of this field as its sender would. Raises LocalFault."""
    if place[-1] == "valueFile":
        read_header_value(file)
    else:
        read_private_file(file, "file", others_may_read=place[-1] == "clientCertFile")


def _secret_files(parsed: Sequence[Parsed]) -> Iterator[tuple[Parsed, Path_, str]]:
    probes: list[tuple[Parsed, Path_, Probe | None]] = [
        (item, path, one.probe)
        for item in documents_of(parsed, FleetDocument)
        for path, one in clusters_with_paths(item)
    ]
    probes += [
        (item, ("spec",), item.document.spec.probe) for item in documents_of(parsed, ApplicationDocument)
    ]
    for item, path, probe in probes:
        for place, file in probe.secret_files() if probe else ():
            yield item, (*path, "probe", *place), os.path.normpath(path_of(item, file))


def missing_port_problems(item: Parsed, path: Path_, probe: Probe | None) -> Iterator[Problem]:
    """gRPC without TLS has no usual port. This is a stricter rule (`requirements.py`)."""
    if probe is not None and probe.kind == "grpc-plaintext" and probe.port is None:
        yield item.marked.problem(path, "`kind: grpc-plaintext` has no usual port: set `port`")
