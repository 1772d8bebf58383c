"""Turns monitoring gaps into alerts. A gap (`blind` spot) keeps the controller from noticing or handling an outage.

An example is a cluster that cannot be read because a token has expired. `gap_causes` finds the current causes. This module
waits until a cause has lasted, groups causes with the same reason into one alert with a remedy, and emits an event at its end.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from failover.controller.state.context import Context
from failover.controller.watches.cause import Cause
from failover.controller.watches.gap_causes import find_causes
from failover.model.reasons import Problem
from failover.model.time import Now
from failover.model.values import replace
from failover.model.verdict import Alert

REPORT_AFTER_S = 20.0
"""How long a cause must last before it is reported: two reads at the default interval, so one failed read raises no alert."""
RESOLVE_AFTER_S = 30.0
"""How long a cause must be gone before its end is reported, so that a flapping cause gives one alert."""
GROUP_WITHIN_S = 60.0
"""Causes with the same reason within this time share one alert and page, as when an identity service fails for all clusters."""
NAMED_MAX = 5

CauseKey = tuple[str, str]


@dataclass(slots=True, kw_only=True)
class ReportedAlert:
    """Causes with the same reason that were reported as one alert at `told_mono`, and last observed at `seen_mono`."""

    first: Cause
    members: set[CauseKey]
    told_mono: float
    seen_mono: float

    def takes(self, cause: Cause, now_mono: float) -> bool:
        """Whether an unreported cause belongs to this alert."""
        same = bool(cause.reason) and (cause.code, cause.reason) == (self.first.code, self.first.reason)
        return same and now_mono - self.told_mono < GROUP_WITHIN_S


class MonitoringGapWatch:
    """Remembers when each cause began, and which causes were reported together."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._since: dict[CauseKey, float] = {}
        self._told: list[ReportedAlert] = []
        self._repeated: frozenset[CauseKey] = frozenset()
        """The health detector's alerts that `alerts` already covers."""
        self.alerts: tuple[Alert, ...] = ()

    def check(self, problems: Sequence[Problem], listener_causes: Iterable[Cause] = ()) -> None:
        """Reports new and ended causes. `listener_causes`: causes from outside the controller, such as its listeners."""
        now = self._context.now()
        causes = (*find_causes(self._context, problems), *listener_causes)
        if not causes and not self._since and not self._told:
            return
        explained = {key for item in causes for key in item.explains}
        found = {item.key: item for item in causes if item.key not in explained}
        self._since = {key: self._since.get(key, now.mono) for key in found}
        for key, item in found.items():
            if now.mono - self._since[key] >= REPORT_AFTER_S and self._is_new(key):
                self._add(item, found, now.mono)
        for told in list(self._told):
            if any(key in found for key in told.members):
                told.seen_mono = now.mono
            elif now.mono - told.seen_mono >= RESOLVE_AFTER_S:
                self._told.remove(told)
                code, subject = told.first.key
                about = f" of {subject}" if subject else ""
                self._context.emit_event(
                    "blind.over",
                    f"the monitoring problem {code}{about} is resolved",
                    code=code,
                    subject=subject,
                )
        groups = [[found[key] for key in found if key in told.members] for told in self._told]
        self.alerts = tuple(
            self._alert(group, now) for group in (*groups, *self._immediate_causes(found)) if group
        )
        self._repeated = frozenset(
            key for group in groups for item in group for key in (item.key, *item.explains)
        )

    def reset(self) -> None:
        """Forgets everything, because another controller now leads and reports."""
        self._since, self._told, self._repeated, self.alerts = {}, [], frozenset(), ()

    def merged(self, others: Iterable[Alert]) -> tuple[Alert, ...]:
        """Returns this watch's alerts, which have a remedy, and those of the health alerts (`others`) that do not repeat them."""
        return (*(item for item in others if (item.code, item.subject) not in self._repeated), *self.alerts)

    def _immediate_causes(self, found: Mapping[CauseKey, Cause]) -> list[list[Cause]]:
        """Returns the unreported causes that the status shows at once, grouped by reason. They page only once reported."""
        groups: dict[CauseKey, list[Cause]] = {}
        for key, item in found.items():
            if item.at_once and self._is_new(key):
                groups.setdefault((item.code, item.reason), []).append(replace(item, page=False))
        return list(groups.values())

    def _is_new(self, key: CauseKey) -> bool:
        return not any(key in told.members for told in self._told)

    def _add(self, cause: Cause, found: Mapping[CauseKey, Cause], now_mono: float) -> None:
        """Reports a cause together with all others that have the same reason, or adds it to a recent alert."""
        if known := next((one for one in self._told if one.takes(cause, now_mono)), None):
            known.members.add(cause.key)
            return
        told = ReportedAlert(first=cause, members={cause.key}, told_mono=now_mono, seen_mono=now_mono)
        others = [
            item
            for item in found.values()
            if item is not cause and told.takes(item, now_mono) and self._is_new(item.key)
        ]
        told.members |= {item.key for item in others}
        self._told.append(told)
        self._context.emit_event("blind", _log_line(cause, others), code=cause.code, subject=cause.subject)

    def _alert(self, group: Sequence[Cause], now: Now) -> Alert:
        first, *others = group
        return Alert(
            code=first.code,
            subject=first.subject,
            also=tuple(item.subject for item in others),
            sentence=_sentence(first, others),
            remedy=first.remedy,
            commands=tuple(dict.fromkeys(typed for item in group for typed in item.commands)),
            since=now.wall_of(min(self._since[item.key] for item in group)),
            page=any(item.pages for item in group),
        )


def _sentence(first: Cause, others: Sequence[Cause]) -> str:
    """The sentence of the first cause, with the subjects of the others."""
    if not others:
        return first.sentence
    names = [item.subject for item in others[:NAMED_MAX]]
    more = f" and {len(others) - NAMED_MAX} more" if len(others) > NAMED_MAX else ""
    return f"{first.sentence}; the same applies to {', '.join(names)}{more}"


def _log_line(first: Cause, others: Sequence[Cause]) -> str:
    """Sentence, remedy and commands in one line."""
    typed = f" ({', '.join(f'`{item}`' for item in first.commands)})" if first.commands else ""
    told = _sentence(first, others)
    return f"{told}. {first.remedy}{typed}" if first.remedy else f"{told}{typed}"
