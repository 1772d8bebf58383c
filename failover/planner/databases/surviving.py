"""Predicts what would happen to each database if the cluster with its writer (primary) were lost.

The result says which standby database would take over, whether that needs a person, and which writes could be lost.
"""

from collections.abc import Collection, Iterator
from datetime import datetime

from failover.model.database_steps import PromotionMethod
from failover.model.databases import Driver
from failover.model.ids import ApplicationName, ClusterName, DatabaseName
from failover.model.policy import Mode
from failover.model.replication import ESTIMATE_AGE_MAX_S
from failover.model.text import short_duration
from failover.model.values import replace, value_type
from failover.planner.databases.promoting import decide_after_loss, why_rpo_forbids
from failover.planner.fleet_view import FleetView


@value_type
class LostWriter:
    """The effect of losing one writer. `copy`: the standby database that would take over, if any. `safe_until`: its recovery
    point. `automatic`: no person is needed.
    """

    database: DatabaseName
    writer: ClusterName
    copy: ClusterName | None
    safe_until: datetime | None
    automatic: bool
    applications: tuple[ApplicationName, ...]
    sentence: str


def lost_writers(fleet: FleetView, lost: Collection[ClusterName]) -> Iterator[LostWriter]:
    for present in fleet.decisions.values():
        found = replace(present.situation, assumed_down=tuple(lost))
        if (writer := found.state.writer) is None or writer not in lost:
            continue
        decision, copy = decide_after_loss(found, lost), found.best_standby(lost)
        copy = None if copy is not None and found.member(copy).look.obstacle else copy
        refused = found.refused_changes.get(copy, "") if copy is not None else ""
        copy = None if refused else copy
        automatic = not refused and decision.way is PromotionMethod.UNFENCED and found.mode is Mode.AUTO
        after = f"{found.database.after_s:g} s"
        if found.database.driver is Driver.AURORA_GLOBAL and found.database.after_s < ESTIMATE_AGE_MAX_S:
            after = f"{found.database.after_s:g} to {ESTIMATE_AGE_MAX_S:g} s, once CloudWatch shows that replication has stopped"
        who = (
            f"automation promotes {copy} after {after}"
            if automatic
            else f"a person has to promote the standby database at {copy}"
        )
        safe_until = found.safe_until(copy) if copy is not None else None
        if copy is None:
            then = refused or "no standby database could take over"
        elif safe_until is None:
            then = f"{who}, and it is unknown which writes may be lost"
        else:
            lag_s = max(1.0, (found.now.wall - safe_until).total_seconds())
            then = f"{who}, and at the present lag about {short_duration(lag_s)} of writes may be lost"
        if copy is not None and (why := why_rpo_forbids(found, copy, found.state.lag_s(copy, found.now))):
            then += f"; {why}"
        if copy is not None and (wait_s := found.state.archive_wait_s(copy)):
            then += f"; {copy} replicates from a WAL archive, so an outage can lose the last {wait_s:g} s of writes"
        if copy is not None and (obstacle := found.member(copy).look.commit_obstacle):
            then, automatic = f"{then}; commits would hang on the promoted database: {obstacle}", False
        yield LostWriter(
            database=found.database.name,
            writer=writer,
            copy=copy,
            safe_until=safe_until,
            automatic=automatic,
            applications=tuple(one.name for one in found.applications),
            sentence=f"database {found.name} loses its writer at {writer}: {then}",
        )
