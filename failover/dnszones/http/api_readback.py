"""Verifies a DNS change through the provider's API, which shows what name servers cannot.

A DNS answer reveals neither the weights of the records, nor whether the provider is still applying the change. The API's result
is returned as a `ServerAnswer`, as if the API were one more name server.
"""

from collections.abc import Awaitable, Callable, Sequence
from enum import Enum
from functools import partial

from failover.model.errors import TargetError
from failover.model.records import RecordSet, ServerAnswer

SETTLED_SHARE, SETTLED_FIRST_S, SETTLED_EVERY_S = 0.1, 0.25, 2.0
"""Pause between two questions whether a change is in effect: a tenth of the time since it was sent, within these bounds.
One provider takes a second and another a minute, and many zones share one request budget.
"""

ANSWERS_MAX = 64
"""Answers of the API that are kept between two questions, one for each set of names that a run waits for."""


class ChangeProgress(Enum):
    """What the provider says of a change that it has accepted. `UNKNOWN`: it has no such change, and may have lost it."""

    PENDING = "pending"
    SETTLED = "settled"
    UNKNOWN = "unknown"


class ApiReadBack:
    """Verifies changes through a provider's API. `change`: the provider's id of the last change, "" once it is settled.
    `changed_at`: when it was sent.
    """

    def __init__(
        self,
        provider: str,
        *,
        mono: Callable[[], float],
        progress: Callable[[str], Awaitable[ChangeProgress]],
        read: Callable[[Sequence[RecordSet]], Awaitable[Sequence[RecordSet]]],
    ) -> None:
        self.change, self.changed_at = "", float("-inf")
        self._provider, self._mono, self._progress, self._read = provider, mono, progress, read
        self._answers: dict[tuple[str, tuple[RecordSet, ...]], tuple[float, tuple[ServerAnswer, ...]]] = {}

    def forget(self) -> None:
        """Forget our last change: another leader may have changed the zone since."""
        self.change = ""
        self._answers.clear()

    async def answer(self, wanted: tuple[RecordSet, ...], *, alone: bool) -> tuple[ServerAnswer, ...]:
        """The API's verification result while a change is in progress or the records differ; () once everything matches.

        `alone`: no name server can be queried, so every record set is compared and a match is reported too.
        """
        question, now = (self.change, wanted), self._mono()
        at, known = self._answers.get(question, (now, ()))
        pause = min(max((now - self.changed_at) * SETTLED_SHARE, SETTLED_FIRST_S), SETTLED_EVERY_S)
        if known and not known[0].matches and now - at < pause:
            return known
        found = await self._ask(wanted, alone=alone)
        if self.change != question[0] or len(self._answers) >= ANSWERS_MAX:
            self._answers.clear()
        self._answers[self.change, wanted] = (now, found)
        return found

    async def _ask(self, wanted: Sequence[RecordSet], *, alone: bool) -> tuple[ServerAnswer, ...]:
        answer = partial(ServerAnswer, server=f"{self._provider} API", matches=False)
        compared, change = [item for item in wanted if item.weights or alone], self.change
        try:
            progress = await self._progress(change) if change else ChangeProgress.SETTLED
            compared = list(wanted) if progress is ChangeProgress.UNKNOWN else compared
            found = {item.key: item for item in await self._read(compared)} if compared else {}
        except TargetError as error:
            if compared:  # unknown counts as wrong: no name server can tell
                return (
                    answer(
                        answered=True,
                        detail=f"the {'records' if alone else 'weights'} are unknown, because the API request failed: {error}",
                    ),
                )
            return (answer(answered=False, detail=str(error)),)
        problems = [
            f"the provider's API shows unexpected {'weights' if item.weights else 'records'} for {item.label}"
            for item in compared
            if not _is_listed(item, found.get(item.key))
        ]
        if progress is ChangeProgress.PENDING:
            return (
                answer(
                    answered=True,
                    detail="; ".join((f"change {change} is in progress", *problems)),
                    pending=True,
                ),
            )
        if progress is ChangeProgress.UNKNOWN and problems:
            return (
                answer(
                    answered=True,
                    detail="; ".join(
                        (f"the DNS provider no longer knows the submitted change {change}", *problems)
                    ),
                    lost=True,
                ),
            )
        if self.change == change:  # no other change was made meanwhile
            self.change = ""
        if problems or alone:
            return (answer(answered=True, matches=not problems, detail="; ".join(problems)),)
        return ()


def _is_listed(wanted: RecordSet, found: RecordSet | None) -> bool:
    """Whether the record set that the API shows (`found`) matches `wanted`.

    If another tool owns the records (`steered`), only those that failover changed count, since the owner may change the others.
    `resting` lists those records with their original weights.
    """
    if found is None or not wanted.steered:
        return wanted.same_data(found)
    return found.resting == wanted.resting and all(
        found.weight_of(one.value) == wanted.weight_of(one.value) for one in wanted.resting
    )
