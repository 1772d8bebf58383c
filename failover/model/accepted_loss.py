"""The loss accepted with `--accept-loss`, and whether a later plan stays within it.

A plan's hash cannot tell: it covers verdicts and replica counts, which change during an outage, and not the recovery point.
"""

from collections.abc import Iterable, Iterator

from failover.model.database_steps import DatabaseMove, PromotionMethod
from failover.model.errors import Refused
from failover.model.plan import Plan
from failover.model.reasons import Refusal
from failover.model.volumes import VolumeMove


def database_moves(plan: Plan) -> tuple[DatabaseMove, ...]:
    return tuple(part.database for part in plan.applications if part.database is not None)


def require_no_further_loss(accepted: Iterable[DatabaseMove], plan: Plan) -> None:
    """Raises Refused if the plan risks writes that the accepted moves did not."""
    if refusals := tuple(further_loss_refusals(accepted, database_moves(plan), "Review a new plan")):
        raise Refused(refusals)


def restored_backups(plan: Plan) -> tuple[VolumeMove, ...]:
    """The plan's moves of volumes that lose writes."""
    return tuple(move for part in plan.applications for move in part.volumes if move.backup)


def require_no_older_backup(accepted: Iterable[VolumeMove], plan: Plan) -> None:
    """Raises Refused unless the plan restores the accepted backups, or newer ones from the same clusters."""
    shown = {(move.workload, move.source): move.backup for move in accepted}
    for move in restored_backups(plan):
        earlier = shown.get((move.workload, move.source))
        if move.backup and (earlier is None or move.backup.recovery_point < earlier.recovery_point):
            sentence = (
                f"{move.workload} would get {move.backup}, which you have not accepted. Review a new plan"
            )
            raise Refused([Refusal(code="more-loss", sentence=sentence)])


def further_loss_refusals(
    accepted: Iterable[DatabaseMove], moves: Iterable[DatabaseMove], remedy: str
) -> Iterator[Refusal]:
    by_name = {one.database: one for one in accepted}
    for move in moves:
        if why := further_loss(by_name.get(move.database), move):
            sentence = f"database {move.database} may lose more than you accepted: {why}. {remedy}"
            yield Refusal(code="more-loss", sentence=sentence)


def further_loss(accepted: DatabaseMove | None, move: DatabaseMove) -> str:
    """Says what `move` risks beyond the accepted one; "" if nothing."""
    if move.way is None or not move.way.lossy:
        return ""
    if accepted is None or accepted.way is None or not accepted.way.lossy:
        return "the accepted plan lost no writes"
    if (move.source, move.target) != (accepted.source, accepted.target):
        return f"the writer would move from {move.source} to {move.target}, not from {accepted.source} to {accepted.target}"
    if move.way is PromotionMethod.UNFENCED and accepted.way is PromotionMethod.FENCED:
        return f"the old writer at {move.source} cannot be stopped first, and may go on taking writes"
    if accepted.safe_until is None:
        return ""
    shown = accepted.safe_until.replace(microsecond=0)
    if move.safe_until is not None and move.safe_until >= shown:
        return ""
    point = f"{move.safe_until:%Y-%m-%d %H:%M:%S}Z" if move.safe_until else "unknown"
    return f"the recovery point is {point}, not the accepted {shown:%Y-%m-%d %H:%M:%S}Z"
