"""The numbered causes of the live page, each with its command, and the tasks that belong to no cause."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from failover.model.user import User
from failover.status.causes import IncidentCause
from failover.status.condition import Condition, Shown
from failover.status.document import Status
from failover.status.failback_readiness import ack_reasons
from failover.status.kind import CausePart
from failover.status.suggested_commands import Task, suggest_commands, tasks_of

REPEATED_MAX = 120
"""The characters of an explanation that is short enough to repeat."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CauseCard:
    """`first` has the cause's command. If a condition `asks` for it, the card has that sentence and all its commands.

    `same_as` is the number of an earlier card that gives the same explanation for another region, or 0.
    """

    cause: IncidentCause
    first: Task
    asks: bool
    same_as: int
    details: list[Task]


def _asks_for(condition: Condition, command: str) -> bool:
    decides = condition.kind.part in (CausePart.RESPONSE, CausePart.DATABASE)
    return decides and condition.shown is Shown.TASK and command in condition.commands


def _without_places(sentence: str, causes: Sequence[IncidentCause]) -> tuple[str, ...]:
    places = {name for cause in causes for name in (*cause.regions, *cause.clusters)}
    return tuple(word for word in re.findall(r"[\w-]+", sentence) if word not in places)


def cause_cards(
    status: Status,
    conditions: Sequence[Condition],
    causes: Sequence[IncidentCause],
    now: float,
    user: User | None,
) -> tuple[list[CauseCard], list[Task]]:
    tasks = {one.condition.key: one for one in tasks_of(status, conditions, now, user)}
    cards, explained = [], dict[tuple[str, ...], int]()
    for number, cause in enumerate(causes, 1):
        asking = next((one for one in cause.conditions if _asks_for(one, cause.command)), None)
        same_as = 0
        if asking and len(asking.sentence) > REPEATED_MAX:
            words = _without_places(asking.sentence, causes)
            same_as = explained.get(words, 0)
            explained.setdefault(words, number)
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
        details = [
            one for one in others if one.condition is not asking or same_as or one.commands or one.later
        ]
        cards.append(
            CauseCard(
                cause=cause,
                first=Task(condition=asking or cause.lead, commands=commands, later=later),
                asks=asking is not None,
                same_as=same_as,
                details=sorted(details, key=lambda one: not one.commands),
            )
        )
    return cards, list(tasks.values())
