"""Reads past drills from the journal, for `drill list` and `drill report`."""

from failover.cli import exit_codes, render
from failover.cli.actions.history import drill_entries, write_page
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.suggestions import no_such
from failover.cli.views.drills import write_drills
from failover.execution.drills.fold import fold_drills
from failover.execution.drills.report import DrillReport, drill_report, drill_summary, outcome_of, result_of
from failover.model.codec import to_plain
from failover.model.drills import DrillBegan


def list_drills(place: Place, limit: int, output: render.Format) -> None:
    rows = [
        {
            "id": one.id,
            "name": one.began.drill.name,
            "domain": one.began.domain,
            "how": one.began.drill.how.value,
            "actor": one.began.actor,
            "began_at": to_plain(one.began_at),
            "ended_at": to_plain(one.ended_at),
            "outcome": outcome_of(one),
            "result": result_of(one),
            "sentence": drill_summary(one),
        }
        for one in fold_drills(drill_entries(place)).drills[-limit:]
    ]
    write_drills(rows, output)


def find_report(place: Place, asked: str) -> DrillReport:
    """Return a drill's report. `asked` is an id, `last`, or a `Drill` name for its latest drill.

    Raises Stop, listing the known drills, if none matches.
    """
    entries = drill_entries(place)
    begun = [one.entry for one in entries if isinstance(one.entry, DrillBegan)]
    if not begun:
        raise Stop(exit_codes.USAGE, "no drill has run yet: start one with `failover drill run`")
    ids = (
        {one.drill.name: one.id for one in begun} | {one.id: one.id for one in begun} | {"last": begun[-1].id}
    )
    if asked not in ids:
        known = {name for one in begun[-10:] for name in (one.id, one.drill.name)}
        raise Stop(exit_codes.USAGE, f"{no_such('drill', asked, known)} (`failover drill list` lists them)")
    return drill_report(entries, ids[asked])


def write_drill_page(made: DrillReport) -> None:
    from failover.dashboard.pages import drill_page

    write_page(drill_page(made), f"drill-{made.id}")
