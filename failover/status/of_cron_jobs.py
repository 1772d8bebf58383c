"""Reports the `once` CronJobs that stay in a cluster whose API server is unreachable. Whether it starts their Jobs is unknown."""

from collections.abc import Iterator

from failover.model.reasons import RUNS_TWICE
from failover.model.text import join_abbreviated
from failover.model.verdict import VerdictKind
from failover.status.condition import Condition
from failover.status.document import ClusterRow, Status
from failover.status.outages import OutagePlace

CRON_JOB_STRANDED = "cron-job-stranded"


def stranded_cron_job_conditions(status: Status, found: list[OutagePlace]) -> Iterator[Condition]:
    """One for each cluster. A CronJob that a failover has yet to deal with is left out."""
    lost = {name: one.domain for one in found if not one.application for name in one.clusters}
    for cluster in status["clusters"]:
        name = cluster["name"]
        rows = [
            one
            for one in cluster.get("stranded_cron_jobs", ())
            if _stays(status, cluster, one["application"])
        ]
        if not rows:
            continue
        objects = join_abbreviated([one["object"] for one in rows], 2)
        summary = f"Jobs of {objects} may be missed"
        doing, commands = f"Only {name} may start these Jobs, and whether it does is unknown.", list[str]()
        if name in lost:
            named = " ".join(sorted({f"--application {one['application']}" for one in rows}))
            commands.append(f"failover evacuate {lost[name]} {named} --override {RUNS_TWICE}")
            doing += " If it does, the override makes them run twice."
        yield Condition.of(
            CRON_JOB_STRANDED,
            name,
            summary=summary,
            sentence=f"{summary}. {doing}",
            doing=doing,
            since=cluster["since"],
            commands=tuple(commands),
        )


def _stays(status: Status, cluster: ClusterRow, application: str) -> bool:
    return (
        cluster["verdict"] in (VerdictKind.CONTROL_PLANE_DOWN, VerdictKind.CONTROL_PLANE_UNKNOWN)
        or any((one["code"], one["application"]) == (RUNS_TWICE, application) for one in status["refusals"])
        or any(
            cluster["name"] in one["clusters"] and application in one["applications"]
            for one in status.get("moves", ())
        )
    )
