"""Shows drills: the plan of one, the list of all, and a report."""

from typing import Any

from failover.cli import render
from failover.cli.advice import with_target
from failover.cli.refusals import refusal_text
from failover.cli.render import Colour, Coloured
from failover.cli.views.plan import show_plan
from failover.cli.views.report import write_objectives
from failover.execution.drills import wording
from failover.execution.drills.report import DrillReport
from failover.model.codec import to_plain
from failover.model.drills import DrillMethod
from failover.model.text import counted

COLOURS = {"passed": Colour.GREEN, "failed": Colour.RED}


def show_drill_plan(planned: dict[str, Any], output: render.Format) -> None:
    """Show a drill's plan. Override commands are omitted, because a drill cannot override guards."""
    if render.data(planned, output):
        return
    domain, hold = planned["domain"], wording.duration(planned["hold_s"])
    does = {
        DrillMethod.PLAN: f"plans for the loss of {domain} and checks permissions, credentials and standbys; it changes nothing",
        DrillMethod.APPLICATION: f"moves its applications away from {domain}, waits for {hold}, and fails back",
        DrillMethod.STANDBY: f"starts the standbys in {domain}, gives them {hold} to pass their checks, and stops them; no traffic moves",
        DrillMethod.REGION: f"drains {domain}, keeps it drained for {hold}, and fails back",
        DrillMethod.TRAFFIC: f"moves traffic away from {domain} for {hold}, and fails back; workloads there keep running",
    }
    render.paragraph(Coloured(f"drill {planned['name']} {does[planned['how']]}", Colour.BOLD))
    for sentence in planned["stays"] if planned["how"] != DrillMethod.PLAN else ():
        render.paragraph(f"the drill's report will say: {sentence}", indent="  ")
    for one in planned.get("not_proven", ()):  # a controller of an earlier release has none
        render.paragraph(
            f"the drill will not prove that application {one['application']} serves its clients: {one['reason']}",
            indent="  ",
        )
    render.line()
    show_plan({**planned["drain"], "refusals": [], "override_command": ""}, output)
    if planned["refusals"]:
        render.line()
        for text in refusal_text(planned["refusals"], "").splitlines():
            render.paragraph(text.lstrip(), indent=text.removesuffix(text.lstrip()))


def write_drills(rows: list[dict[str, Any]], output: render.Format) -> None:
    if render.data(rows, output):
        return
    if not rows:
        render.paragraph("no drill has run yet: start one with `failover drill run`")
        return
    render.table(
        ["DRILL", "BEGAN (UTC)", "DOMAIN", "HOW", "BY", "OUTCOME", "WHY"],
        [
            [
                one["id"],
                one["began_at"][:16].replace("T", " "),
                one["domain"],
                one["how"],
                one["actor"],
                Coloured(one["result"], COLOURS.get(one["result"], Colour.YELLOW)),
                one["sentence"],
            ]
            for one in rows
        ],
        optional=("BY", "BEGAN (UTC)", "HOW"),
        wide=output is render.Format.WIDE,
    )


def _write_steps(made: DrillReport) -> None:
    rows = [
        [step.application, step.name, step.cluster, step.during, step.result, wording.step_duration(step)]
        for step in made.steps
    ]
    render.table(["APPLICATION", "STEP", "CLUSTER", "DURING", "RESULT", "TOOK"], rows)
    for step in made.steps:
        if step.note:
            render.paragraph(
                f"{step.application}, step {step.name} in {step.cluster}: {step.note}", indent="  "
            )


def show_drill(made: DrillReport, output: render.Format) -> None:
    """Print a drill's report: its outcome, objectives (`promises`), failed requests, phases, and the last year's drills."""
    if render.data(to_plain(made), output):
        return
    render.paragraph(Coloured(made.verdict, COLOURS.get(made.result, Colour.YELLOW)))
    about = f"drill {made.id} of fleet {made.fleet}: {made.domain}, how: {made.how}, {wording.period(made)}"
    render.paragraph(about, indent="  ")
    if made.promises:
        render.line()
        write_objectives(made.promises, last=True)
    if made.not_proven:
        render.line("\napplications not proven, because no request shows that their clients are served:")
    for application in made.not_proven:
        render.paragraph(f"{application.application}: {application.reason}", indent="  ")
    if made.requests is not None:
        render.line()
        render.paragraph(
            f"failed requests to the DNS names: {wording.failures(made.requests)} "
            f"({wording.about_requests(made.requests)}); limit {made.stop_at:g} %; previous drill: "
            f"{wording.failures(made.last_requests)}"
        )
    if (kept := made.kept_connections) is not None:
        render.paragraph(
            f"failed requests on keep-alive connections: {wording.kept_failures(kept)} ({wording.about_kept(kept)}); "
            f"none may fail; previous drill: {wording.kept_failures(made.last_kept_connections)}"
        )
    if made.remedy:
        render.paragraph(made.remedy, indent="  ")
    if made.steps:
        render.line()
        _write_steps(made)
    if made.spans:
        render.line()
        rows = [
            [one.phase, wording.duration(one.begin_s), wording.duration(one.end_s - one.begin_s)]
            for one in made.spans
        ]
        render.table(["PHASE", "AFTER", "TOOK"], rows)
    render.line(f"\nlast twelve months: {wording.tally(made.year)}")
    for one in made.year[0 if output is render.Format.WIDE else -wording.NOTABLE_MAX :]:
        took = f" ({one.worst.subject}: {wording.total(one.worst)})" if one.worst else ""
        why = f": {one.sentence}" * (one in wording.notable(made))
        render.paragraph(f"{one.at:%Y-%m-%d}  {one.domain}  {one.outcome}{took}{why}", indent="  ")
    render.line("\nwhat this does not prove:")
    for sentence in made.unproven:
        render.paragraph(sentence, indent="  ")
    render.line()
    render.paragraph(f"requested by {made.actor}{f': {made.reason}' * bool(made.reason)}")
    if made.runs:
        render.paragraph(f"runs {', '.join(made.runs)}: {counted(made.changes, 'change')}")
    render.paragraph(f"policy {made.generation}, journal entries {made.first_entry} to {made.last_entry}")
    verify = with_target(f"failover audit verify --anchor {made.last_entry}:{made.hash}")
    render.line(f"to check these journal entries: {verify}")
