"""Reads past runs and the journal for `history`, `report` and `audit`."""

import re
import sys
from collections.abc import Collection, Iterable
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from failover.cli import exit_codes, render
from failover.cli.actions.journal_reading import PAGE, entries_of_run, journal_state, latest_run_entries
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.suggestions import no_such
from failover.cli.views.report import write_report
from failover.cli.views.status_tables import run_table
from failover.model.drills import DRILLS
from failover.model.text import run_kind_text
from failover.store.status_reading import entries_in

if TYPE_CHECKING:
    from failover.execution.drills.report import ObjectiveResult
    from failover.model.journal import JournalEntry, Run


RUNS_SEARCHED = 20


def journal_head(place: Place) -> int:
    """Sequence number of the last entry, 0 for none."""
    with place.reader() as reader:
        return reader.head()[0]


def entries_about(place: Place, name: str) -> list[JournalEntry]:
    """Return the journal entries of the named run. For `last` or an unknown name, return those of the latest runs."""
    from failover.model.journal import RunOpened
    from failover.model.plan import RunKind

    with place.reader() as reader:
        if name != "last":
            return (entries_of_run(reader, name) if name != DRILLS else []) or latest_run_entries(
                reader, RUNS_SEARCHED
            )
        count = RUNS_SEARCHED
        while True:
            entries = latest_run_entries(reader, count)
            kinds = [one.entry.plan.run_kind for one in entries if isinstance(one.entry, RunOpened)]
            if len(kinds) < count or set(kinds) != {RunKind.PREPARATION}:
                return entries
            count *= 4


def drill_entries(place: Place) -> list[JournalEntry]:
    """Return the journal entries that record drills and the measured recovery from real outages."""
    with place.reader() as reader:
        return entries_in(reader, run=DRILLS)


def objective_results_of(place: Place, runs: Iterable[str]) -> tuple[ObjectiveResult, ...]:
    """Compare the recovery from these runs' outages with the objectives. Empty if it was not measured."""
    from failover.execution.drills.report import incident_of, objective_results

    entries = drill_entries(place)
    found = filter(None, (incident_of(entries, run) for run in runs))
    return tuple(result for one in found for result in objective_results(one.recoveries, one.lags))


def show_history(place: Place, limit: int, output: render.Format, since: datetime | None = None) -> None:
    """Print the latest runs that were opened `since` then, newest last."""
    from failover.controller.status.run_rows import run_row
    from failover.execution.runs.fold import fold

    with place.reader() as reader:
        rows = [run_row(run) for run in fold(latest_run_entries(reader, limit, since)).values()][-limit:]
    if render.data(rows, output):
        return
    if since is not None and not rows:
        render.print_message(f"the journal has no run since {since:%Y-%m-%d %H:%M} UTC")
    else:
        run_table(rows).write(wide=output is render.Format.WIDE)


def find_run(entries: Iterable[JournalEntry], name: str) -> Run:
    """Find a run by name. `last` is the latest run, skipping pre-scaling runs if others exist.

    Raises Stop, listing the known runs, if none matches.
    """
    from failover.execution.runs.fold import fold
    from failover.model.ids import RunId
    from failover.model.plan import RunKind

    runs = fold(entries)
    if not runs:
        raise Stop(exit_codes.USAGE, "the journal has no runs yet")
    if name == "last":
        moving = [run for run in runs.values() if run.plan.run_kind is not RunKind.PREPARATION]
        return _last_relevant_run(moving) if moving else list(runs.values())[-1]
    if name not in runs:
        raise Stop(
            exit_codes.USAGE, f"{no_such('run', name, list(runs)[-20:])} (`failover history` lists them)"
        )
    return runs[RunId(name)]


def choose_run(place: Place, name: str, states: Collection[str], described: str) -> str:
    """Return the ID of the run that a person means by an ID, `last`, a domain, or "" for the only run in one of `states`.

    `described`: those states in words, such as `waits for approval`. Raises Stop unless exactly one run is meant.
    """
    from failover.model.plan import RunKind

    with place.reader() as reader:
        if name not in ("", "last", DRILLS) and reader.entries(run=name, limit=1):
            return name
        runs = list(journal_state(reader).runs.values())

    def is_routine(run: Run) -> bool:
        return run.plan.run_kind is RunKind.PREPARATION or run.plan.run_kind.about_addresses

    candidates = [run for run in runs if run.state.value in states]
    if name == "last":
        # If the newest run has ended meanwhile, an older one must not be taken in its place.
        newest = ([run for run in runs if not is_routine(run)] or runs)[-1:]
        meant = [run for run in newest if run.state.value in states]
        problem = (
            f"the last run, {newest[0].id}, is {newest[0].state.value}"
            if newest
            else "the journal has no runs yet"
        )
    else:
        meant = [
            run
            for run in candidates
            if name in ("", str(run.plan.domain), str(run.plan.domain).partition("/")[2])
        ]
        # Pre-scaling and suspensions accompany the move that a person has in mind.
        meant = [run for run in meant if not is_routine(run)] or meant
        problem = f"no run {described}"
        if meant:
            problem = f"more than one run {described}"
        elif name:
            problem = f"there is no run {name!r}, and no run of such a domain {described}"
    if len(meant) == 1:
        return meant[0].id
    listed = "".join(
        f"\n  {run.id}: {run_kind_text(run.plan.run_kind)} of {run.plan.domain}" for run in candidates
    )
    raise Stop(
        exit_codes.USAGE,
        f"{problem}. Name one of these:{listed}"
        if listed
        else f"{problem} (`failover history` lists the runs)",
    )


def _last_relevant_run(runs: list[Run]) -> Run:
    """Return the run that `last` refers to: normally the newest one.

    If another run, such as a real evacuation, interrupted a drill, return that run rather than the drill's later failback.
    """
    from failover.model.drills import DRILL_PREFIX

    actor = runs[-1].actor
    first = next(index for index, run in enumerate(runs) if run.actor == actor)
    others = [run for run in runs[first:] if run.actor != actor]
    return others[-1] if others and actor.startswith(DRILL_PREFIX) else runs[-1]


def _report_entries(
    place: Place, run: Run, entries: list[JournalEntry]
) -> tuple[list[JournalEntry], list[JournalEntry]]:
    """Return the run's own entries, and those of the suspensions that preceded it."""
    from failover.store.address_runs import address_entries_near

    own = [entry for entry in entries if entry.run == run.id]
    with place.reader() as reader:
        return own, address_entries_near(reader, run, own)


def show_report(place: Place, name: str, output: render.Format) -> None:
    """Print a run's report, and how its recovery compares with the objectives (JSON key `promises`)."""
    from failover.execution.runs.report import report
    from failover.model.codec import to_plain

    entries = entries_about(place, name)
    run = find_run(entries, name)
    made = to_plain(report(run, *_report_entries(place, run, entries)))
    objectives = objective_results_of(place, [run.id])
    if not render.data(made | {"promises": to_plain(objectives)}, output):
        write_report(made, objectives, wide=output is render.Format.WIDE)
        if not run.state.final:
            render.line()
            render.paragraph(f"to see the run's plan: `failover plan --run {run.id}`")


def write_report_page(place: Place, name: str) -> None:
    """Write a run's report as one HTML page: to stdout, or to `RUN.html` if stdout is a terminal."""
    from failover.dashboard.pages import offline_report
    from failover.dashboard.run_view import run_view

    entries = entries_about(place, name)
    run = find_run(entries, name)
    view = run_view(run, *_report_entries(place, run, entries))
    write_page(offline_report(view, objective_results_of(place, [run.id])), run.id)


def write_page(html: str, name: str) -> None:
    """Write the page to stdout, or to `NAME.html` if stdout is a terminal."""
    page = html.encode()
    if not sys.stdout.isatty():
        sys.stdout.buffer.write(page)
        return
    file = Path(f"{name}.html")
    try:
        file.write_bytes(page)
    except OSError as error:
        raise Stop(exit_codes.ERROR, f"{file} cannot be written: {error.strerror}") from None
    render.print_message(f"the report is in {file}")


def verify_chain(place: Place, anchors: list[str]) -> None:
    """Verify the journal's hash chain and each anchor, a `SEQUENCE:HASH` that the user saved earlier.

    Raises Stop at the first fault.
    """
    from failover.execution.runs.hash_chain import ChainCheck, StoredJournalLine, verify_anchors

    noted = [_parse_anchor(text) for text in anchors]
    wanted, anchored = dict(noted), list[StoredJournalLine]()
    with place.reader() as reader:

        def page_after(after: int) -> list[StoredJournalLine]:
            rows = reader.entries(after=after, limit=PAGE)
            lines = [
                StoredJournalLine(**{key: item for key, item in row.items() if key != "entry"})
                for row in rows
            ]
            anchored.extend(one for one in lines if one.sequence in wanted)
            return lines

        chain = ChainCheck(reader.install_id())
        if sentence := chain.fault_in(page_after):
            raise Stop(exit_codes.ERROR, sentence)
    if gone := [sequence for sequence in wanted if sequence <= chain.deleted and chain.deleted]:
        raise Stop(
            exit_codes.ERROR,
            f"the --anchor hash for journal entry {gone[0]} cannot be checked: journal retention has deleted that entry",
        )
    if (fault := verify_anchors(anchored, noted)) is not None:
        raise Stop(exit_codes.ERROR, fault.sentence)
    head, digest = chain.head, chain.hash
    render.line(
        f"the journal has {head - chain.deleted} {'entry' if head - chain.deleted == 1 else 'entries'}, the hash chain is intact"
        + (f" and {len(noted)} {'anchor matches' if len(noted) == 1 else 'anchors match'}" if noted else "")
    )
    if chain.deleted:
        render.line(
            f"the {chain.deleted} earlier entries were not checked: the journal records that retention has deleted them"
        )
    if head:
        render.line(f"head {head}:{digest}")
        render.print_message(
            "save the `head` value above (the last entry's number and hash) elsewhere. Pass it to "
            "`--anchor` later to prove that the journal was not truncated or rewritten"
        )


def _parse_anchor(text: str) -> tuple[int, str]:
    sequence, _, digest = text.partition(":")
    if not sequence.isdigit() or not re.fullmatch("[0-9a-f]{64}", digest):
        raise Stop(
            exit_codes.USAGE, f"--anchor {text!r}: expected SEQUENCE:HASH, as `audit verify` prints it"
        )
    return int(sequence), digest


def show_audit(place: Place, run: str | None, limit: int, output: render.Format) -> None:
    """Print the latest journal entries, newest last."""
    from failover.cli.views.journal_text import JournalFormatter

    with place.reader() as reader:
        formatter = JournalFormatter(lambda name: reader.entries(run=name))
        entries = reader.tail(limit) if run is None else reader.entries(run=run, limit=100_000)[-limit:]
        rows = [
            [
                item["sequence"],
                item["at"][:19],
                item["epoch"],
                item["run"],
                formatter.actor(item),
                item["entry"]["kind"],
                formatter.sentence(item),
            ]
            for item in entries
        ]
    if not render.data(entries, output):
        headings = ["ENTRY", "AT (UTC)", "EPOCH", "RUN", "WHO", "KIND", "WHAT"]
        optional = ("KIND", "EPOCH", "RUN")
        render.table(headings, rows, optional=optional, wide=output is render.Format.WIDE)
