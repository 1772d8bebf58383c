"""Works out whether an Aurora DB cluster is the primary (`writer`) or a standby database (`copy`), from what RDS reports.

An Aurora global cluster consists of one DB cluster per region, each called a *member*. A *move* is a switchover or failover
that makes another member the writer.
"""

from dataclasses import dataclass
from typing import Any

from failover.model.replication import MemberReport, MemberRole
from failover.model.text import one_line

STEADY = ("available", "backing-up", "storage-optimization")
OUT_OF_SERVICE = ("creating", "deleting", "fail", "inaccessible", "promoting", "starting", "stop")
"""Prefixes of the statuses in which a DB cluster serves no clients."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AuroraDescription:
    """The RDS response from a member's region: `whole` is the GlobalCluster, and `own` is the member's DBCluster."""

    whole: dict[str, Any]
    own: dict[str, Any]

    @property
    def arn(self) -> str:
        return str(self.own.get("DBClusterArn", ""))

    @property
    def engine_version(self) -> str:
        return str(self.own.get("EngineVersion", ""))

    @property
    def entry(self) -> dict[str, Any] | None:
        """Its row among the members of the global cluster."""
        rows = self.whole.get("GlobalClusterMembers", ())
        return next((one for one in rows if one.get("DBClusterArn") == self.arn), None)

    @property
    def writer_arn(self) -> str:
        rows = self.whole.get("GlobalClusterMembers", ())
        return next((str(one.get("DBClusterArn", "")) for one in rows if one.get("IsWriter")), "")

    @property
    def takes_writes(self) -> bool:
        """Whether the DB cluster is in service and has a writer instance."""
        instances = self.own.get("DBClusterMembers", ())
        return self.own.get("Status") in STEADY and any(one.get("IsClusterWriter") for one in instances)

    @property
    def has_taken_over(self) -> bool:
        """Whether RDS still shows a failover to this member, although the member already is the writer.

        AWS does not document whether it clears `FailoverState` while the old writer's region is down.
        """
        state = self.whole.get("FailoverState") or {}
        failing_over = state.get("Status") == "failing-over" and bool(state.get("IsDataLossAllowed"))
        promoted = state.get("ToDbClusterArn") == self.arn == self.writer_arn
        return failing_over and promoted and self.takes_writes

    @property
    def move(self) -> dict[str, Any]:
        """The switchover or failover that is under way; empty if there is none."""
        state = self.whole.get("FailoverState") or {}
        return state if state.get("Status") and not self.has_taken_over else {}

    @property
    def next_writer_arn(self) -> str:
        """The ARN of the member that will be the writer once any switchover or failover has ended."""
        goes_on = self.move and self.move["Status"] != "cancelling"
        return str(self.move.get("ToDbClusterArn", "")) if goes_on else self.writer_arn

    @property
    def connected(self) -> bool:
        return (self.entry or {}).get("SynchronizationStatus") != "pending-resync"


def member_state(found: AuroraDescription, writers_version: str) -> MemberReport:
    """Returns the member's role and problems, without lag estimate and replication source.

    `writers_version` is the writer's engine version, or "" if the writer was never seen.
    """
    name, whole = found.own.get("DBClusterIdentifier"), found.whole.get("GlobalClusterIdentifier")
    if found.entry is None:
        sentence = (
            f"{name} is not a member of the global cluster {whole}: correct the "
            "policy, or add the DB cluster to the global cluster"
        )
        return MemberReport(
            obstacle=sentence, detail=sentence, history=found.arn, detached=found.takes_writes
        )
    status, instances = str(found.own.get("Status", "")), len(found.own.get("DBClusterMembers", ()))
    writes, will_write = found.arn == found.writer_arn, found.arn == found.next_writer_arn
    # A failover only tries to stop the old writer, so that one counts as a writer to the end.
    may_go_on = writes and not will_write and bool(found.move.get("IsDataLossAllowed"))
    unsteady, role = _why_unsteady(found, status), MemberRole.WRITER if writes else MemberRole.COPY
    detail = ""
    if not status or status.startswith(OUT_OF_SERVICE):
        detail = f"the DB cluster {name} is {status or 'without a status'}"
    elif writes and not instances:
        detail = f"the DB cluster {name} has no instance"
    elif writes and found.move and not may_go_on:
        detail = unsteady
    wanted, obstacle = writers_version or found.whole.get("EngineVersion"), ""
    if not instances:
        obstacle = f"{name} has no DB instance: add one"
    elif not writes and wanted and found.engine_version != wanted:
        obstacle = f"{name} has engine version {found.engine_version}, but the writer has {wanted}: bring both to the same version"
    return MemberReport(
        configured=MemberRole.WRITER if will_write or may_go_on else MemberRole.COPY,
        role=MemberRole.UNKNOWN if detail else role,
        system=str(found.whole.get("GlobalClusterResourceId", "")),
        history=found.arn,
        instances=max(instances, 1),
        unsteady=unsteady,
        obstacle=obstacle,
        detail=detail,
        version=found.next_writer_arn,
    )


def pending_patches(answer: dict[str, Any]) -> frozenset[str]:
    """The engine's patches in an answer to DescribePendingMaintenanceActions, each by its description."""
    return frozenset(
        one_line(str(one.get("Description") or one["Action"]), 120)
        for resource in answer.get("PendingMaintenanceActions", ())
        for one in resource.get("PendingMaintenanceActionDetails", ())
        if one.get("Action") in ("system-update", "db-upgrade")
    )


def _why_unsteady(found: AuroraDescription, status: str) -> str:
    if found.move:
        kind = "failover" if found.move.get("IsDataLossAllowed") else "switchover"
        return f"a {kind} of the global cluster is under way ({found.move['Status']})"
    if (whole := found.whole.get("Status")) not in STEADY and not found.has_taken_over:
        return f"the global cluster is {whole}"
    return "" if status in STEADY else f"the DB cluster is {status}"
