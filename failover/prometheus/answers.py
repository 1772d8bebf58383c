"""Reads the answer to an instant query of Prometheus's HTTP API."""

import json
from collections.abc import Iterable
from typing import Any

from failover.model.errors import LocalFault, Rejected, TargetError, Unavailable
from failover.model.text import one_line
from failover.model.traffic import ResultSeries

ANSWER_AGE_MAX_S = 120.0
_MALFORMED = (ValueError, LookupError, TypeError, AttributeError, RecursionError, OverflowError)


def series_in(body: bytes, cluster_label: str, now_s: float) -> tuple[ResultSeries, ...]:
    """The series of an answer with status 200. `now_s`: seconds since the epoch. Raises TargetError."""
    try:
        rows = _rows(json.loads(body))
        if any(now_s - float(row["value"][0]) > ANSWER_AGE_MAX_S for row in rows):
            raise Unavailable("the answer is old: check Prometheus's clock, and any cache in front of it")
        return tuple(
            ResultSeries(cluster=str(row["metric"].get(cluster_label, "")), value=float(row["value"][1]))
            for row in rows
        )
    except _MALFORMED:
        raise Unavailable("the answer is not a result of Prometheus's query API: check `url`") from None


def _rows(answer: Any) -> list[Any]:
    # Warnings that begin with "PromQL" are hints about style. Others report a store that did not answer.
    gaps = [text for text in answer.get("warnings") or () if not text.startswith("PromQL ")]
    if answer["status"] != "success" or gaps or answer.get("isPartial"):
        raise Unavailable("Prometheus says that its answer is incomplete")
    kind, result = answer["data"]["resultType"], answer["data"]["result"]
    if kind not in ("vector", "scalar"):
        raise Rejected("the query returns no instant vector: write sum(rate(…[1m]))")
    return list(result) if kind == "vector" else [{"metric": {}, "value": result}]


def error_of(status: int, body: bytes, secrets: Iterable[str]) -> TargetError:
    """The error for any other status. Only a complaint about the query is quoted, and without the secrets."""
    if status in (401, 403):
        return LocalFault(
            f"Prometheus refuses access (HTTP {status}): check the credentials in `prometheus`, and any tenant header in its `headers`"
        )
    if 300 <= status < 400:
        return LocalFault(f"Prometheus redirects (HTTP {status}), which is never followed: check `url`")
    try:
        complaint = json.loads(body)["error"] if status in (400, 422) else ""
        for secret in secrets:
            complaint = complaint.replace(secret, "…")
    except _MALFORMED:
        complaint = ""
    if complaint:
        return Rejected(f"Prometheus rejects the query: {one_line(str(complaint), 200)}")
    return Unavailable(f"Prometheus answers HTTP {status}")
