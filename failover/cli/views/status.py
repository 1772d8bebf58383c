"""Lays out `failover status` on one screen: the effect on clients, the causes, the affected applications, a count of the rest."""

from collections.abc import Sequence
from dataclasses import replace

from failover.cli import render
from failover.cli.advice import with_target
from failover.cli.render import Colour, Coloured
from failover.cli.views.ages import age
from failover.cli.views.status_applications import affected_applications, application_lines
from failover.cli.views.status_entries import (
    ScreenEntry,
    activity_entries,
    cause_entries,
    with_short_refusal,
    without_restatements,
    wrap_text,
)
from failover.cli.views.status_focus import Focus, focus_on
from failover.cli.views.status_safety import safety_line
from failover.cli.views.status_tables import headline_colour, show_part_tables, show_wide, volume_table
from failover.model.text import counted, join_abbreviated, one_line
from failover.model.user import User
from failover.status.condition import Condition, Rank, Shown
from failover.status.document import Status
from failover.status.headline import effect_of, headline_of
from failover.status.of_databases import NO_WRITER
from failover.status.outages import NOT_SERVING
from failover.status.service_texts import is_failing
from failover.status.times import is_current, seconds_of

NOTES_SHOWN = 3
TABLE_ROWS_MIN, TABLE_ROWS_MAX = 2, 8
TEXT_LINES_MAX = 6
LEADER_WIDTH = 30


def show(status: Status, output: render.Format, user: User | None = None, name: str = "") -> None:
    """Write the status, or its part about the application or domain `name`.

    `user`: the authenticated user, if any, whose role decides which commands are offered.
    """
    if render.is_machine_format(output):
        render.data(focus_on(status, name).status if name else status, output)
        return
    is_wide = output is render.Format.WIDE
    if is_wide and not name:
        show_wide(status, user)
        return
    focus, screen = focus_on(status, name), render.screen()
    for text in _screen_lines(
        status, focus, user, replace(screen, rows=None) if is_wide else screen, all_notes=is_wide
    ):
        render.line(text)
    if is_wide:
        show_part_tables(status, focus.status)


def _screen_lines(
    status: Status, focus: Focus, user: User | None, screen: render.Screen, *, all_notes: bool
) -> list[str]:
    conditions, causes = focus.conditions, focus.causes
    top = [
        render.paint(line, text.colour, screen)
        for text in _headlines(status, focus)
        for line in wrap_text(text, screen.columns)
    ]
    if not causes and not focus.causes_elsewhere and all(one.rank >= Rank.MOVED for one in conditions):
        top += wrap_text(safety_line(focus.status, focus.name), screen.columns)
    entries = cause_entries(status, causes, user)
    offered = {one.command for one in entries}
    entries = [with_short_refusal(status, *pair, causes) for pair in zip(entries, causes, strict=True)]
    activities = activity_entries(status, without_restatements(status, conditions, causes), user)
    entries += (one for one in activities if one.command not in offered)
    told = {one.condition for one in entries}
    notes = [one for one in conditions if one.shown is not Shown.NOWHERE and one not in told]
    notes_shown = len(notes) if all_notes else 0 if causes else NOTES_SHOWN
    entries += [ScreenEntry(mark="!", text=one.sentence) for one in notes[:notes_shown]]
    notes = notes[notes_shown:]
    fleet = wrap_text(_fleet_line(status), screen.columns, lines_max=1)
    # Three empty lines, the table's headings, the last line and the shell's prompt.
    spare = (
        None
        if screen.rows is None
        else screen.rows - len(top) - len(fleet) - 6 - bool(focus.causes_elsewhere)
    )
    blocks = _fit(entries, screen, None if spare is None else spare - TABLE_ROWS_MIN)
    body = [line for block in blocks for line in block]
    table, listed = application_lines(
        focus.status,
        focus.status["applications"]
        if focus.name
        else affected_applications(status, causes) or status["applications"],
        causes[: len(blocks)],
        screen,
        rows_max=TABLE_ROWS_MAX if spare is None else max(1, min(TABLE_ROWS_MAX, spare - len(body))),
    )
    # With `-o wide`, the whole table follows.
    volumes = volume_table(focus.status)
    room = 0 if all_notes else TABLE_ROWS_MAX if spare is None else spare - len(body) - len(table) - 1
    shown = volumes.rows[: max(0, min(TABLE_ROWS_MAX, room))]
    if shown:
        table = [
            *table,
            "",
            *render.table_lines(volumes.headings, shown, optional=volumes.optional, to=screen),
        ]
    rest = {
        "cause": len(causes[len(blocks) :]),
        "application": len(focus.status["applications"]) - listed,
        "volume row": 0 if all_notes else len(volumes.rows) - len(shown),
        "note": len(notes) + len(entries[max(len(blocks), len(causes)) :]),
    }
    counts = ", ".join(counted(number, f"more {noun}") for noun, number in rest.items() if number)
    details = (
        f"failover explain {focus.name}"
        if all_notes
        else " ".join(filter(None, ("failover status", focus.name, "-o wide")))
    )
    last = [f"{counts or 'Details'}: {with_target(details)}"]
    if focus.causes_elsewhere:
        last.append(f"{counted(focus.causes_elsewhere, 'cause')} elsewhere: {with_target('failover status')}")
    return [*(line for part in (top, body, table) if part for line in (*part, "")), *fleet, *last]


def _fit(entries: Sequence[ScreenEntry], screen: render.Screen, spare: int | None) -> list[list[str]]:
    """The lines of each entry that fits. Texts shrink before an entry is left out, and the least urgent yields first."""
    if spare is None:
        return [one.lines(screen) for one in entries]
    blocks: list[list[str]] = []
    for one in entries:
        block = one.lines(screen, 1 if blocks else 2)
        if blocks and len(block) > spare:
            break
        blocks.append(block)
        spare -= len(block)
    for lines_max in range(2, TEXT_LINES_MAX + 1):
        for at, block in enumerate(blocks):
            longer = entries[at].lines(screen, lines_max)
            if len(longer) - len(block) <= spare:
                spare -= len(longer) - len(block)
                blocks[at] = longer
    return blocks


def _headlines(status: Status, focus: Focus) -> list[Coloured]:
    conditions = focus.conditions
    word, sentence = headline_of(status, conditions)
    if focus.name:
        sentence = f"{focus.name}: {_effect_within(focus)}"
        # A fleet is OK once it has evacuated a lost region, but that region is not.
        word = "WARNING" if word == "OK" and _down_within(focus) else word
    elif any(one.rank is not Rank.NONE for one in conditions):
        sentence = effect_of(status, focus.causes)
    if not is_current(status):
        old = age(status["at"])
        return [
            Coloured(f"STALE: this status is {old} old. What clients get now is unknown.", Colour.RED),
            Coloured(f"Last known: {word}: {sentence}", Colour.YELLOW),
        ]
    # An incident's times are those of the whole fleet.
    timed: Status = {**focus.status, "incidents": []} if focus.name else status
    if began := _failing_since(timed, conditions):
        again = _failing_again_since(timed, began)
        sentence += f" Began {age(began)} ago{f', and again {age(again)} ago' if again else ''}."
    return [Coloured(f"{word}: {sentence}", headline_colour(word, conditions))]


def _down_within(focus: Focus) -> list[str]:
    clusters = focus.status["clusters"] if "/" in focus.name else ()
    return [cluster["name"] for cluster in clusters if cluster["verdict"] in NOT_SERVING]


def _effect_within(focus: Focus) -> str:
    """Like `effect_of`. For a domain, it names the clusters that are down, and skips applications that have left it."""
    if "/" not in focus.name:
        return effect_of(focus.status, focus.causes)
    down = _down_within(focus)
    present = [
        row
        for row in focus.status["applications"]
        if is_failing(row)
        or any(
            place.get("published") or (place["wanted"] != 0 and place["cluster"] not in down)
            for place in row["clusters"]
        )
    ]
    sentences = [f"{join_abbreviated(down, 3)} {'do' if down[1:] else 'does'} not serve."] if down else []
    if present:
        sentences.append(effect_of({**focus.status, "applications": present}, focus.causes))
    return " ".join(sentences) or "No application runs there."


def _failing_since(status: Status, conditions: Sequence[Condition]) -> str | None:
    """The start of the oldest incident that hurts clients. Without one, that of failed requests or writes."""
    starts = [one["failed_from"] or one["began_at"] for one in status.get("incidents", ()) if one["hurts"]]
    failures = [one["since"] for row in status["applications"] for one in row.get("failures", ())]
    failures += (one.since for one in conditions if one.code == NO_WRITER and one.since)
    return min(starts or failures, key=seconds_of, default=None)


def _failing_again_since(status: Status, began: str) -> str | None:
    """The start of the present failures, if clients were served in between."""
    if not any(one["hurts"] and one.get("relapses") for one in status.get("incidents", ())):
        return None
    starts = [
        row.get("failing_since") or one["since"]
        for row in status["applications"]
        for one in row.get("failures", ())
    ]
    again = min(starts, key=seconds_of, default=began)
    return again if seconds_of(again) - seconds_of(began) >= 1 else None


def _fleet_line(status: Status) -> str:
    holder = status["leader"].get("holder") or "unknown"
    name = next((one["vantage"] for one in status.get("controllers", ()) if one["holder"] == holder), "")
    leader = one_line(name or holder, LEADER_WIDTH)
    if not is_current(status):
        return f"Fleet {status['fleet']}, last leader {leader}."
    reporting = sum(one["state"] == "ok" for one in status["vantages"])
    return f"Fleet {status['fleet']}, leader {leader}. Vantages: {reporting} of {len(status['vantages'])} report."
