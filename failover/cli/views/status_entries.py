"""Words the entries of `status` and `explain`: each cause, run, drain or cordon is a short text with at most one command."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from failover.cli import clock, render
from failover.cli.advice import with_target, with_targets
from failover.cli.render import Colour
from failover.execution.guards.rules import unexplained_overrides
from failover.model.text import join_abbreviated, one_line
from failover.model.user import User
from failover.status.cause_texts import REQUESTS_FAIL
from failover.status.causes import CAPACITY_RULES, IncidentCause
from failover.status.condition import Condition, Rank, Severity, Shown
from failover.status.document import Status
from failover.status.failback_readiness import ack_reasons
from failover.status.kind import CausePart
from failover.status.of_automation import reason_suffix
from failover.status.of_steps import waits_of
from failover.status.outages import UNFINISHED_STATES, move_command
from failover.status.scopes import Scopes
from failover.status.suggested_commands import MOVE_COMMANDS, suggest_commands
from failover.status.times import is_current, leader_text

INDENT = "   "
ABOUT_VOTES = (CausePart.VERDICT, CausePart.UNSEEN)
_TEXT_WORD = re.compile(r"(?:`[^`]*`|\S)+")
_SHELL_WORD = re.compile(r"""(?:'[^']*'|"[^"]*"|\S)+""")


@dataclass(frozen=True, slots=True, kw_only=True)
class ScreenEntry:
    """A short screen drops `details` from the end, then prefers `brief` to `text`. It never cuts the command.

    `unless`, `overrides`: as in `SuggestedCommand`. `condition`: the one that the entry reports.
    """

    mark: str
    text: str
    brief: str = ""
    details: tuple[str, ...] = ()
    command: str = ""
    unless: str = ""
    overrides: str = ""
    condition: Condition | None = None

    def lines(self, screen: render.Screen, lines_max: int | None = None) -> list[str]:
        """`lines_max` limits the text above the command, unless that text says which writes the command may lose."""
        if "--accept-loss" in self.command.split():
            lines_max = None
        indent = " " * max(len(INDENT), len(self.mark) + 1)
        width = screen.columns and screen.columns - len(indent)
        found = wrap_text(self.text, width)
        if lines_max is not None and len(found) > lines_max:
            found = wrap_text(self.brief if self.brief and lines_max <= 2 else self.text, width, lines_max)
        for text in self.details:
            if lines_max is None or len(found) < lines_max:
                found += wrap_text(text, width, lines_max and lines_max - len(found))
        if self.unless:
            found += wrap_text(f"Only {self.unless}:", width)
        found += [
            render.paint(one, Colour.BOLD, screen)
            for one in _wrap_command(with_target(self.command + self.overrides), width)
        ]
        return [(indent if at else self.mark.ljust(len(indent))) + one for at, one in enumerate(found)]


def wrap_text(text: str, width: int | None, lines_max: int | None = None) -> list[str]:
    """Wrap a text, and end it with `…` if it needs more than `lines_max`. A command in backticks is whole or absent."""
    words = _TEXT_WORD.findall(with_targets(one_line(text)))
    if width is None:
        return _fill(words, None)

    def wrapped(kept: Sequence[str]) -> list[str]:
        parts = (part for word in kept for part in (word.split() if len(word) > width else [word]))
        return _fill([part[at : at + width] for part in parts for at in range(0, len(part), width)], width)

    found = wrapped(words)
    if lines_max is not None:
        words = words[: lines_max * width // 2 + 1]
        while len(found) > lines_max:
            words.pop()
            found = wrapped([*words, "…"])
    return found


def _wrap_command(command: str, width: int | None) -> list[str]:
    """A command that is too long continues after a backslash, so that it can still be pasted."""
    if width is None or len(command) <= width:
        return [command] if command else []
    *first, last = _fill(_SHELL_WORD.findall(command), width - 2)
    return [*(f"{one} \\" for one in first), last]


def _fill(words: Sequence[str], width: int | None) -> list[str]:
    lines: list[str] = []
    for word in words:
        if lines and (width is None or len(lines[-1]) + 1 + len(word) <= width):
            lines[-1] += f" {word}"
        else:
            lines.append(word)
    return lines


def cause_entries(status: Status, causes: Sequence[IncidentCause], user: User | None) -> list[ScreenEntry]:
    """One numbered entry for each cause. A cause without a command of its own offers its runbook."""
    entries, said = list[ScreenEntry](), {""}
    for number, cause in enumerate(causes, start=1):
        # Without a leader, what automation was doing has stopped.
        outdated = not is_current(status) and cause.doing == cause.lead.doing
        text, brief = _cause_texts(status, cause)
        entry = ScreenEntry(
            mark=f"{number}.",
            text=_stopped(text),
            brief=_stopped(brief),
            details=("" if outdated else cause.doing, *_run_waits(status, cause.conditions)),
            condition=cause.lead,
        )
        entry = _offering(status, entry, cause.command or f"failover runbook {cause.runbook}", user)
        entries.append(replace(entry, details=tuple(one for one in entry.details if one not in said)))
        said.update(entry.details)
    return entries


def with_short_refusal(
    status: Status, entry: ScreenEntry, cause: IncidentCause, causes: Sequence[IncidentCause]
) -> ScreenEntry:
    """Replace a refused move by one line and a command that runs now. `explain` has the move and the whole reason."""
    rule = status.get("refusing_rules", {}).get(entry.command)
    if not rule or (verb := entry.command.split()[1]) not in MOVE_COMMANDS:
        return entry
    blockers = (
        f": see cause {number}" for number, one in enumerate(causes, start=1) if one.key == cause.blocked_by
    )
    why = "too little known capacity elsewhere" if rule in CAPACITY_RULES else f"rule `{rule}`"
    return replace(
        entry,
        details=(*entry.details, f"`{verb}` is refused ({why}){next(blockers, '')}."),
        command=f"failover explain {cause.applications[0]}"
        if cause.applications
        else "failover status -o wide",
        unless="",
        overrides="",
    )


def without_restatements(
    status: Status, conditions: Sequence[Condition], causes: Sequence[IncidentCause]
) -> list[Condition]:
    """Drop the notes about a place that a cause already reports: how vantages vote on it, and a second drain."""
    scopes = Scopes(status)
    faults = [one for one in causes if one.lead.kind.part in (*REQUESTS_FAIL, *ABOUT_VOTES)]

    def restates(note: Condition) -> bool:
        if note.code == "badly-served":
            refused = note.commands[0] in status.get("refused_commands", ())
            return any(
                one.command == move_command(note.subject, name) or (refused and note.subject in one.clusters)
                for one in faults
                for name in one.applications
            )
        if note.severity is not Severity.INFO or note.kind.part not in ABOUT_VOTES:
            return False
        scope = scopes.of(note)
        return any(
            set(scope.clusters).intersection(one.clusters)
            and set(scope.applications).issubset(one.applications)
            for one in faults
        )

    kept = [one for one in conditions if not restates(one)]
    votes = [one for one in kept if one.severity is Severity.INFO and one.kind.part in ABOUT_VOTES]
    # The one that is shown counts the others of its code.
    counted = {one.code for one in votes if one.shown is not Shown.NOWHERE and one.rank is not Rank.NONE}
    repeats = {one.key for one in votes if one.shown is Shown.NOWHERE and one.code in counted}
    return [one for one in kept if one.key not in repeats]


def _cause_texts(status: Status, cause: IncidentCause) -> tuple[str, str]:
    """The full text and the brief one. Where the cause adds nothing to its lead, the lead's sentence has evidence and remedy."""
    lead = cause.lead
    if lead.code == "no-controller":
        return (f"leader: {leader_text(status)}",) * 2
    plain = lead.shown in (Shown.TASK, Shown.NOTE) and not cause.doing and lead.summary in ("", cause.summary)
    return lead.sentence if plain else cause.summary, cause.summary


def activity_entries(
    status: Status, conditions: Sequence[Condition], user: User | None
) -> Iterator[ScreenEntry]:
    """Notes on work that is under way or left to do: runs, drills, failbacks, cordons."""
    for one in sorted(conditions, key=lambda one: one.rank):
        prominent = one.rank is not Rank.NONE or one.shown is Shown.TASK or one.code == "no-names"
        if not (prominent and one.severity is Severity.INFO) and one.code != "run-stopped":
            continue
        in_full = one.shown is not Shown.NOWHERE and one.code not in ("drained", "returned")
        entry = ScreenEntry(
            mark="*",
            text=_stopped(one.sentence if in_full else one.summary or one.sentence),
            brief=_stopped(one.summary),
            details=(one.doing,)
            if one.code in ("returned", "drained") and one.doing
            else _run_waits(status, [one]),
            condition=one,
        )
        yield _offering(status, entry, one.commands[0], user) if one.commands else entry
    for cordon in status["cordons"]:
        text = f"{cordon['target']} is cordoned by {cordon['by']}{reason_suffix(cordon)}"
        entry = ScreenEntry(mark="*", text=_stopped(text))
        yield _offering(status, entry, f"failover uncordon {cordon['target']}", user)


def _offering(status: Status, entry: ScreenEntry, command: str, user: User | None) -> ScreenEntry:
    """Add the command, or the one that must come before it."""
    offer = suggest_commands(status, [command], clock.now(), user)[0]
    details = (
        *entry.details,
        *ack_reasons(status, (offer.command,), clock.now()),
        *unexplained_overrides([offer.command], entry.text),
    )
    return replace(
        entry, details=details, command=offer.command, unless=offer.unless, overrides=offer.overrides
    )


def _run_waits(status: Status, conditions: Sequence[Condition]) -> tuple[str, ...]:
    """The reasons why these conditions' runs wait. A run lists every application, of which the first stands for all."""
    subjects = {one.subject for one in conditions}
    several = sum(run["state"] in UNFINISHED_STATES for run in status["runs"]) > 1
    return tuple(
        (f"Run {run['id']}: " if several else "") + _stopped(waits)
        for run in status["runs"]
        if run["state"] == "running" and run["id"] in subjects and is_current(status)
        if (waits := join_abbreviated(waits_of(status, run, clock.now()), 1))
    )


def _stopped(text: str) -> str:
    """The text with a full stop. It gets no capital, because it may begin with a name."""
    return text if not text or text.endswith((".", ":", "…")) else f"{text}."
