"""Compares the objectives of two policies, for `failover policy diff`."""

from collections.abc import Sequence
from typing import TypedDict

from failover.cli import render
from failover.model.api import Data

MET = "met"


class ObjectiveChange(TypedDict):
    """`before` and `after` are rows of a forecast's `objective_results`, or None where that policy has no such objective.

    `lost`: it would not be met although it is met now, or is new.
    """

    application: str
    objective: str
    before: Data | None
    after: Data | None
    lost: bool


def objective_changes(before: Sequence[Data], after: Sequence[Data]) -> list[ObjectiveChange]:
    old, new = ({(row["application"], row["objective"]): row for row in rows} for rows in (before, after))
    changes: list[ObjectiveChange] = []
    for key in sorted(old.keys() | new.keys()):
        was_met = key not in old or old[key]["state"] == MET
        is_met = key in new and new[key]["state"] == MET
        changes.append(
            ObjectiveChange(
                application=key[0],
                objective=key[1],
                before=old.get(key),
                after=new.get(key),
                lost=was_met and not is_met,
            )
        )
    return changes


def show_objectives(changes: Sequence[ObjectiveChange], *, wide: bool) -> None:
    if not changes:
        return
    render.line()
    rows = [
        [one["application"], one["objective"], _state(one["before"]), _state(one["after"])] for one in changes
    ]
    render.table(["APPLICATION", "OBJECTIVE", "BEFORE", "AFTER"], rows, wide=wide)
    for change in changes:
        if change["lost"]:
            why = change["after"]["why"] if change["after"] else "the policy no longer sets it"
            sentence = f"! {change['application']} loses the objective `{change['objective']}`: {why}"
            render.paragraph(render.Coloured(sentence, render.Colour.RED))


def _state(row: Data | None) -> str:
    if row is None:
        return "not set"
    state = row["state"] if row["state"] == MET else row["state"].upper()
    return f"{row['value']}: {state}{', with a person' * (row['needs_person'] and row['state'] == MET)}"
