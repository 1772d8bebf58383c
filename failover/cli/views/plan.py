"""Prints a plan for the user to review: its blast radius, its changes with their reasons, and any safety rules that refuse it.

A `part` is the section of the plan about one application. Its `left_out` says why that application is skipped, and its `sheds`
are replicas of less important applications that are stopped to free capacity, or restarted.
"""

from collections.abc import Iterator
from typing import Any

from failover.cli import render
from failover.cli.advice import with_target
from failover.cli.refusals import REFUSED, also_overridden_lines, refusal_text
from failover.cli.render import Colour, Coloured
from failover.cli.views.journal_text import plan_title, record_change, step_subject, workload
from failover.cli.views.loads import planned_load_lines
from failover.cli.views.objects import object_changes
from failover.cli.views.steps import write_planned_steps
from failover.model.autoscaler_names import autoscaler_text, limit_fields
from failover.model.reasons import SHELL_PROMPT

Row = dict[str, Any]


def show_plan(
    answer: Row, output: render.Format, *, inspecting: bool = False, if_refused: str = REFUSED
) -> None:
    """Write a plan's blast radius, each application's changes, their reasons, and the rules that refuse the plan.

    `inspecting`: show what could be read even if permissions are missing. `if_refused`: the heading above refusals.
    """
    if render.data(answer, output):
        return
    if (
        answer.get("missing_rights") and not inspecting
    ):  # without them the plan cannot see all that it would change
        _notes_and_refusals(answer, if_refused)
        return
    plan = answer.get("remaining") or answer["plan"]
    wide = output is render.Format.WIDE
    title = f"plan {answer['hash'][:12]}: {plan_title(plan)}"
    render.paragraph(Coloured(title, Colour.BOLD))
    for sentence in answer["blast_radius"]:
        render.paragraph(sentence, indent="  ")
    for part in plan["applications"]:
        if part["left_out"] not in answer["refusals"]:  # those follow below
            _show_application(part, plan["steps"], wide=wide)
        if loads := answer.get("loads", {}).get(part["application"]):
            for sentence in planned_load_lines(loads):
                render.paragraph(sentence, indent="  ")
    if plan["steps"] and wide:
        render.line("\nsteps, in dependency order:")
        render.table(
            ["STEP", "PHASE", "WHY"],
            [[step_subject(step), step["phase"], step["reason"]] for step in plan["steps"]],
            wide=True,
        )
    told = [
        one["sentence"]
        for one in (*answer["refusals"], *(part["left_out"] for part in plan["applications"]))
        if one
    ]
    if reasons := [one for one in plan["reasons"] if not any(sentence in one for sentence in told)]:
        render.line("\nwhy:")
        for sentence in reasons:
            render.paragraph(sentence, indent="  ")
    if answer["empty"]:
        render.line("\nnothing would change")
    _notes_and_refusals(answer, if_refused)


def _notes_and_refusals(answer: Row, heading: str) -> None:
    for sentence in answer.get("notes", ()):
        render.paragraph(sentence)
    command, reasons = answer.get("override_command", ""), answer.get("also_overridden", ())
    if answer["refusals"]:
        lines = refusal_text(answer["refusals"], command, reasons, heading=heading).splitlines()
    elif command:
        lines = [
            *also_overridden_lines(reasons),
            f"to also move the applications that are left out or waiting: {with_target(command)}",
        ]
    else:
        return
    render.line()
    for text in lines:
        bare = text.lstrip()
        if bare.startswith(SHELL_PROMPT):
            render.line(text)
        else:
            render.paragraph(bare, indent=text.removesuffix(bare))


def domain_of(plan: Row) -> str:
    """Return a plan's domain, such as `region/north`."""
    return f"{plan['domain']['kind']}/{plan['domain']['name']}"


def _show_application(part: Row, steps: list[Row], *, wide: bool) -> None:
    name = part["application"]
    about = f" (version {part['release']})" if part.get("release") else f" (mode {part['mode']})"
    removes = any(item.get("action") for item in part.get("objects", ()))
    render.line(f"\n{name}{'' if removes else about}:")
    if part["left_out"]:
        left_out = part["left_out"]
        render.paragraph(f"left out of this plan: {left_out['code']}: {left_out['sentence']}", indent="  ")
        return
    objects = object_changes(part, wide=wide)
    if objects:
        render.table(["", "OBJECT", "CHANGE", "CLUSTERS"], objects, indent="  ", wide=wide)
    rows = [
        _replica_row(item, item["reason"], item["would_change"])
        for item in part["placements"]
        if wide or item["before"] != item["after"]
    ]
    rows += [_replica_row(item, _shed_reason(item)) for item in part["sheds"]]
    if rows and objects:
        render.line()
    if rows:
        headings = ["", "CLUSTER", "WORKLOAD", "REPLICAS", "WHY", "WHAT WOULD CHANGE IT"]
        last = len(headings) if wide else -1
        render.table(headings[:last], [row[:last] for row in rows], indent="  ", wide=wide)
    if part.get("database"):
        for step in (
            one for one in steps if one["application"] == name and one["kind"] in ("database", "restart")
        ):
            render.paragraph(f"~ {step['reason']}", indent="  ")
    sentences = [*_autoscaler_changes(name, steps), *_record_changes(part, steps), *part["notes"]]
    own_steps = [step for step in steps if step["application"] == name and step["kind"] == "team-step"]
    if not (objects or rows or sentences or own_steps):
        sentences = ["every cluster already has this version" if part.get("release") else "nothing changes"]
    for sentence in sentences:
        render.paragraph(sentence, indent="  ")
    write_planned_steps(own_steps)


def _replica_row(item: Row, why: str, would_change: str = "") -> list[str]:
    """One workload in one cluster: `+ south-1 deployment/shop/web 6 -> 9 why`."""
    more = item["after"] - item["before"]
    sign = "+" if more > 0 else "-" if more < 0 else "="
    return [
        sign,
        item["cluster"],
        workload(item["workload"]),
        f"{item['before']} -> {item['after']}",
        why,
        would_change,
    ]


def _shed_reason(item: Row) -> str:
    """Why replicas of another application change."""
    if item["after"] < item["before"]:
        return f"{item['owner']} frees capacity for {workload(item['made_room_for'])}"
    return f"{item['owner']} gets back the replicas that were stopped to free capacity"


def _autoscaler_changes(application: str, steps: list[Row]) -> Iterator[str]:
    """Describe changes to autoscaler limits, which a failback restores."""
    for step in steps:
        if step["application"] == application and step.get("field") == "autoscaler-min":
            name = autoscaler_text(step["workload"]["namespace"], step["autoscaler"])
            least, most = limit_fields(step["autoscaler"])
            limits = f"{least} {step['before']} -> {step['after']}"
            if step["autoscaler_max"] is not None:
                before = step.get("autoscaler_max_before")
                limits += f", {most} {f'{before} -> ' if before is not None else ''}{step['autoscaler_max']}"
            yield f"~ {step['cluster']} {name}: {limits}"


def _record_changes(part: Row, steps: list[Row]) -> Iterator[str]:
    """Describe DNS record changes. For a staged failback, include each stage's share of the traffic."""
    stages = [
        step
        for step in steps
        if step["kind"] == "change-records"
        and step["application"] == part["application"]
        and step["traffic_percent"] is not None
    ]
    for number, step in enumerate(stages, 1):
        for change in step["changes"]:
            share = f"stage {number}, after which {step['traffic_percent']} % of all clients use the returning clusters"
            yield f"~ {share}: {record_change(change)} (TTL {change['after']['ttl']} s)"
    if not stages:
        for change in part["records"]:
            yield f"~ {record_change(change)} (TTL {change['after']['ttl']} s)"
