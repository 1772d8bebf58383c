"""Remembers one-off problems, such as an unexpected exception or a clock jump, so that the status can show them for a while."""

from dataclasses import dataclass, field

from failover.model.codec import to_plain
from failover.model.time import Now
from failover.status.document import Notice

KEPT_S = 300.0
"""Long enough for every scrape of the metrics to see its condition."""
NOTICES_MAX = 20
EMERGENCY_USE, EMERGENCY_EVERY_S = "user.emergency", 60.0
"""The notice that a user with `breakGlass` has sent a request, and how often it is renewed while that goes on."""


@dataclass(slots=True)
class Notices:
    """The latest notice of each code and subject, with its monotonic time. `added`: how many there have been."""

    added: int = 0
    _latest: dict[tuple[str, str], tuple[float, Notice]] = field(default_factory=dict)

    def add(self, code: str, subject: str, sentence: str, now: Now) -> None:
        self.added += self._latest.pop((code, subject), None) is None
        self._latest[code, subject] = (
            now.mono,
            Notice(code=code, subject=subject, sentence=sentence, at=to_plain(now.wall)),
        )
        self._latest = dict(list(self._latest.items())[-NOTICES_MAX:])

    def subjects(self, code: str, now: Now, within_s: float) -> tuple[str, ...]:
        """The subjects of the notices with this code that are at most `within_s` old."""
        fresh = (notice for at, notice in self._latest.values() if now.mono - at <= within_s)
        return tuple(notice["subject"] for notice in fresh if notice["code"] == code)

    def recent(self, now: Now) -> list[Notice]:
        """Returns the notices of the last `KEPT_S`, and forgets older ones."""
        self._latest = {key: one for key, one in self._latest.items() if now.mono - one[0] < KEPT_S}
        return [notice for _, notice in self._latest.values()]
