"""Compares the objectives of two policies, for `failover policy diff`."""

from collections.abc import Sequence
from typing import TypedDict

from failover.cli import render
from failover.model.api import Data
from failover.model.ids import DomainKind
from failover.model.policy import Policy
from failover.model.text import exact_duration
from failover.policy.fields import parse_duration

MET = "met"
STATED = "stated"
"""The state of an `rpo`, about which a forecast says nothing."""


class ObjectiveChange(TypedDict):
    """`before` and `after` are rows of a forecast's `objective_results` or of `stated_rpos`, or None where that policy has
    no such objective. `lost`: the change removes or weakens it, or it would not be met although it is met now or is new.
    """

    application: str
    objective: str
    before: Data | None
    after: Data | None
    lost: bool


def stated_rpos(policy: Policy) -> list[Data]:
    """The `rpo` of each database and restored workload, shaped like a forecast's `objective_results`."""
    rpos_s = {(f"database/{database.name}", "rpo"): database.rpo_s for database in policy.databases}
    for application in policy.applications:
        for workload in application.entries:
            if workload.recovery is not None:
                rpos_s[application.name, f"rpo of {workload.ref}"] = workload.recovery.rpo_s
    return [
        {
            "application": owner,
            "objective": objective,
            "value": exact_duration(rpo_s),
            "state": STATED,
            "needs_person": False,
            "why": "",
        }
        for (owner, objective), rpo_s in rpos_s.items()
        if rpo_s is not None
    ]


def objective_changes(before: Sequence[Data], after: Sequence[Data]) -> list[ObjectiveChange]:
    old, new = ({(row["application"], row["objective"]): row for row in rows} for rows in (before, after))
    changes: list[ObjectiveChange] = []
    for key in sorted(old.keys() | new.keys()):
        changes.append(
            ObjectiveChange(
                application=key[0],
                objective=key[1],
                before=old.get(key),
                after=new.get(key),
                lost=bool(_why_lost(old.get(key), new.get(key))),
            )
        )
    return changes


def _why_lost(before: Data | None, after: Data | None) -> str:
    """Empty if the objective is not lost."""
    if after is None:
        return "the policy no longer sets it"
    if before is not None and _laxness(after) > _laxness(before):
        return f"{after['value']} is weaker than {before['value']}"
    was_met = before is None or before["state"] == MET
    if was_met and after["state"] not in (MET, STATED):
        return str(after["why"] or f"it would be {after['state']}")
    return ""


def _laxness(row: Data) -> float:
    """The higher, the less an objective demands: the loss of a smaller domain, or a longer time."""
    if row["objective"] == "survives":
        return list(DomainKind).index(DomainKind(row["value"]))
    return parse_duration(row["value"])


def show_objectives(changes: Sequence[ObjectiveChange], *, wide: bool) -> None:
    if not changes:
        return
    render.line()
    rows = [
        [one["application"], one["objective"], _state(one["before"]), _state(one["after"])] for one in changes
    ]
    render.table(["APPLICATION", "OBJECTIVE", "BEFORE", "AFTER"], rows, wide=wide)
    for change in changes:
        if why := _why_lost(change["before"], change["after"]):
            sentence = f"! {change['application']} loses the objective `{change['objective']}`: {why}"
            render.paragraph(render.Coloured(sentence, render.Colour.RED))


def _state(row: Data | None) -> str:
    if row is None:
        return "not set"
    if row["state"] == STATED:
        return str(row["value"])
    state = row["state"] if row["state"] == MET else row["state"].upper()
    return f"{row['value']}: {state}{', with a person' * (row['needs_person'] and row['state'] == MET)}"
