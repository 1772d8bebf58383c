"""The numbered causes of the live page, each with its command, and the tasks that belong to no cause."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from failover.model.user import User
from failover.status.causes import IncidentCause
from failover.status.condition import Condition, Shown
from failover.status.document import Status
from failover.status.failback_readiness import ack_reasons
from failover.status.kind import CausePart
from failover.status.suggested_commands import Task, suggest_commands, tasks_of


@dataclass(frozen=True, slots=True, kw_only=True)
class CauseCard:
    """`first` has the cause's command. If a condition `asks` for it, the card has that sentence and all its commands."""

    cause: IncidentCause
    first: Task
    asks: bool
    details: list[Task]


def _asks_for(condition: Condition, command: str) -> bool:
    decides = condition.kind.part in (CausePart.RESPONSE, CausePart.DATABASE)
    return decides and condition.shown is Shown.TASK and command in condition.commands


def cause_cards(
    status: Status,
    conditions: Sequence[Condition],
    causes: Sequence[IncidentCause],
    now: float,
    user: User | None,
) -> tuple[list[CauseCard], list[Task]]:
    tasks = {one.condition.key: one for one in tasks_of(status, conditions, now, user)}
    cards = []
    for cause in causes:
        asking = next((one for one in cause.conditions if _asks_for(one, cause.command)), None)
        offers = suggest_commands(
            status, asking.commands if asking else filter(None, [cause.command]), now, user
        )
        commands = tuple(one.command for one in offers if not one.unless)
        later = (*ack_reasons(status, commands, now), *(one.sentence for one in offers if one.unless))
        others = (
            replace(
                task,
                commands=tuple(one for one in task.commands if one not in commands),
                later=tuple(one for one in task.later if one not in later),
            )
            for task in [tasks.pop(one.key, Task(condition=one)) for one in cause.conditions]
        )
        details = [one for one in others if one.condition is not asking or one.commands or one.later]
        cards.append(
            CauseCard(
                cause=cause,
                first=Task(condition=asking or cause.lead, commands=commands, later=later),
                asks=asking is not None,
                details=sorted(details, key=lambda one: not one.commands),
            )
        )
    return cards, list(tasks.values())
