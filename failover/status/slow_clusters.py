"""Finds applications whose clients are served slowly or with errors in one cluster, and well in others."""

from collections.abc import Iterator
from typing import NamedTuple

from failover.status.document import Status
from failover.status.outages import NOT_SERVING, UNFINISHED_STATES, domains_of, drain_may_hurt
from failover.status.suspension_rows import BACKGROUND_RUN_KINDS
from failover.status.suspension_texts import (
    suspensions_in,
)
from failover.status.times import seconds_of

SETTLING_S = 120.0
"""For this long after a failback, recent probes may still include those that failed while the cluster was empty or starting."""


class BadlyServed(NamedTuple):
    """Names a cluster that serves `applications` slowly or with errors, while other clusters serve them well.

    `all_there` is true if these are all the applications whose traffic the cluster gets.
    """

    cluster: str
    applications: tuple[str, ...]
    all_there: bool


def badly_served(status: Status) -> Iterator[BadlyServed]:
    """Yields each badly serving cluster whose traffic could move elsewhere.

    Skips clusters with an unfinished run, a recent failback or a recommended move, and addresses that automation handles.
    """
    moving = {
        run["domain"]
        for run in status["runs"]
        if run["state"] in UNFINISHED_STATES and run["run_kind"] not in BACKGROUND_RUN_KINDS
    }
    moving |= {item["domain"] for item in status["recommendations"]}
    moving |= {
        run["domain"]
        for run in status["runs"]
        if run["run_kind"] == "failback"
        and seconds_of(status["at"]) - seconds_of(run["closed_at"]) < SETTLING_S
    }
    failures = {
        (item["name"], row["cluster"]): row["failure"]
        for item in status["applications"]
        for row in item["clusters"]
        if "failure" in row
    }
    slow = _degraded_pairs(status) | {place for place, one in failures.items() if one["outlier"]}
    unwell = slow | failures.keys()
    slow -= {(one.application, one.cluster) for one in suspensions_in(status)}
    if not slow:
        return
    # A lossy region's vantage can leave the healthy ones without a verdict.
    serving = {
        item["name"]
        for item in status["clusters"]
        if item["verdict"] not in NOT_SERVING and (item["verdict"] != "UNKNOWN" or item.get("reached"))
    }
    given = {
        item["name"]: {row["cluster"] for row in item["clusters"] if row.get("published")} & serving
        for item in status["applications"]
    }
    rows = {item["name"]: item for item in status["applications"]}
    for cluster in status["clusters"]:
        name = cluster["name"]
        here = [application for application, clusters in given.items() if name in clusters]
        found = tuple(
            application
            for application in here
            if (application, name) in slow
            and any((application, other) not in unwell for other in given[application])
            and not drain_may_hurt(status, rows[application], name)
        )
        if found and moving.isdisjoint(domains_of(cluster)):
            yield BadlyServed(cluster=name, applications=found, all_there=len(found) == len(here))


def _degraded_pairs(status: Status) -> set[tuple[str, str]]:
    """(application, cluster) where requests fail or take too long."""
    told = {item["subject"] for item in status["alerts"] if item["code"] == "degraded"}
    told |= {item["name"] for item in status["clusters"] if item["verdict"] == "DEGRADED"}
    return {
        (item["name"], row["cluster"])
        for item in status["applications"]
        for row in item["clusters"]
        if told and told & {row["cluster"], f"{item['name']}@{row['cluster']}"}
    }
