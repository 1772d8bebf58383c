"""Shows the report of the fleet over a period."""

from failover.cli import render
from failover.cli.advice import with_target
from failover.cli.render import Colour, Coloured
from failover.dashboard import fleet_wording as wording
from failover.dashboard.fleet_report import FleetReport
from failover.dashboard.forecasts import ANSWERS
from failover.model.codec import to_plain


def show_fleet_report(report: FleetReport, output: render.Format) -> None:
    if render.data(to_plain(report), output):
        return
    render.paragraph(Coloured(wording.headline(report), Colour.BOLD))
    render.paragraph(wording.summary(report), hanging="")
    render.paragraph(wording.period(report), hanging="")
    for application in report.applications:
        render.line()
        render.paragraph(Coloured(f"{application.name}, mode {application.mode}", Colour.BOLD))
        render.paragraph(f"objectives: {', '.join(wording.objectives(application))}", indent="  ")
        for loss, text in wording.forecast_groups(application):
            render.paragraph(f"forecast: {ANSWERS[loss.answer].word}. {text}", indent="  ")
            for command in loss.commands:
                render.command(command)
        if not application.forecast:
            render.paragraph("forecast: unknown", indent="  ")
        drill = application.last_drill
        tested = f"{drill.outcome}, {wording.drill_details(drill)}" if drill else wording.NEVER_TESTED
        render.paragraph(f"last drill: {tested}", indent="  ")
    render.line("\nincidents (UTC):" if report.incidents else "\nincidents: none recorded")
    for incident in report.incidents:
        causes = "; ".join(incident.causes)
        render.paragraph(f"{wording.dated(incident.began_at)[:16]}  {incident.id}: {causes}", indent="  ")
        for text in (wording.effect(incident), *map(wording.objective_line, incident.objectives)):
            render.paragraph(text, indent="    ")
    render.line("\ndrills (UTC):" if report.drills else "\ndrills: none recorded")
    for played in report.drills:
        what = f"{played.id}, {played.domain}, how: {played.how}"
        render.paragraph(f"{wording.dated(played.at)[:16]}  {what}: {played.result}", indent="  ")
    render.line("\nwhat this report cannot know:")
    for sentence in report.limits:
        render.paragraph(sentence, indent="  ")
    if report.journal.first_at:
        render.line(
            f"\nto check the journal: {with_target(f'failover audit verify --anchor {report.journal.head}')}"
        )
