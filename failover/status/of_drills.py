"""Derives the conditions (findings) that `failover status` reports about drills and the recovery objectives `rto` and `rpo`.

A drill pages only if it is "stranded": it ended without failing back. A start that was refused or missed is "unplayed". This
module also hides what a drill causes on purpose, such as the note that its region is drained.
"""

from collections.abc import Iterable, Iterator

from failover.model.drills import DRILL_PREFIX, DrillMethod, DrillOutcome
from failover.model.values import replace
from failover.status.condition import DEFAULT, Condition, Severity, Shown
from failover.status.document import Status
from failover.status.drill_rows import DrillRow, Drills, PlayedDrill

SKIPPED_STARTS_MAX = 2
LISTED_MAX = 3
MOVE_CODES = ("drained", "moved", "returned")
DRAIN_DRIFT_CODES = ("surplus-replicas", "misplaced-replicas", "name-lacks")


def drill_conditions(status: Status) -> Iterator[Condition]:
    if (drills := status.get("drills")) is None:
        return
    if (one := drills["under_way"]) is not None:
        begun = Condition.of("drill", one["name"], since=one["began_at"], domain=one["domain"])
        yield replace(begun, sentence=f"{begun.summary}: {one['sentence']}") if one["sentence"] else begun
    for one in drills["stranded"]:
        syncs = tuple(f"failover sync {name}" for name in one.get("to_sync", ()))
        yield Condition.of(
            "drill-away",
            one["domain"],
            sentence=f"Drill {one['name']} could not fail back: {one['sentence']}. To undo the drill's changes:",
            since=one["ended_at"],
            commands=tuple(one.get("to_finish", ())) or syncs or (f"failover failback {one['domain']}",),
            drill=one["name"],
        )
    stranded = {one["id"] for one in drills["stranded"]}
    for drill in drills["schedule"]:
        yield from _past_drill_conditions(drill, stranded)
    yield from _objective_conditions(drills)


def _past_drill_conditions(drill: DrillRow, stranded: set[str]) -> Iterator[Condition]:
    name, played, last = drill["name"], drill["last_played"], drill["last"]
    if played is not None and played["outcome"] != DrillOutcome.PASSED:
        command = f"failover drill report {played['id']}"
        yield Condition.of(
            "drill-failed",
            name,
            sentence=f"drill {name} of {played['domain']} ended with the result {played['outcome']}: {played['sentence']} (`{command}`)",
            since=played["ended_at"],
            commands=(command,),
            shown=Shown.NOWHERE if played["id"] in stranded else DEFAULT,
        )
    if last is not None and drill["unplayed"] >= SKIPPED_STARTS_MAX:
        unplayed = Condition.of(
            "drill-unplayed",
            name,
            since=last["ended_at"],
            commands=(f"failover drill run {name}",),
            times=drill["unplayed"],
        )
        yield replace(
            unplayed,
            sentence=f"{unplayed.summary}; the last attempt to start the drill was {last['outcome']}: {last['sentence']}",
        )


def _objective_conditions(drills: Drills) -> Iterator[Condition]:
    """Reports missed objectives. An `rto` that is too short only warns, because a page would block the drill that remeasures it."""
    if (incident := drills["incident"]) is not None and incident["broken"]:
        domain, day = incident["domain"], incident["began_at"][:10]
        command = f"failover report {incident['run']}"
        yield Condition.of(
            "promise-missed",
            incident["run"],
            sentence=f"a recovery objective was missed in the outage of {domain} on {day}: {_join_first_few(incident['broken'])} (`{command}`)",
            since=incident["began_at"],
            commands=(command,),
            domain=domain,
            day=day,
        )
    if drills["too_short"]:
        yield Condition.of(
            "promise-too-short",
            sentence=f"{_join_first_few([one['sentence'] for one in drills['too_short']])} (`failover survivability`)",
            commands=("failover survivability",),
        )


def _join_first_few(sentences: list[str]) -> str:
    return "; ".join(sentences[:LISTED_MAX]) + f"; and {len(sentences) - LISTED_MAX} more" * (
        len(sentences) > LISTED_MAX
    )


def _is_undone_by(drill: PlayedDrill, condition: Condition) -> bool:
    """Whether the drill will undo this drift itself: a drain causes this kind of drift, and the drill has drained the application."""
    syncs = (
        {(f"failover sync {name}",) for name in drill["applications"]}
        if condition.code in DRAIN_DRIFT_CODES
        else ()
    )
    return drill["how"] != DrillMethod.PLAN and condition.commands in syncs


def without_drill_side_effects(status: Status, conditions: Iterable[Condition]) -> Iterator[Condition]:
    """Drops or downgrades conditions caused by a drill's own runs, because the drill reports them, even after it ends.

    A run halted by anything but a pause needs an operator, and still pages.
    """
    own = [run for run in status["runs"] if run["actor"].startswith(DRILL_PREFIX)]
    drills = status.get("drills")
    under_way, away = (drills["under_way"], drills["holds_away"]) if drills else (None, "")
    told = {("run-partial", run["id"]) for run in own}
    if under_way is not None:
        told |= {(code, away) for code in MOVE_CODES} | {("running", run["id"]) for run in own}
        told |= {
            ("run-halted", run["id"]) for run in own if run["halted"] and run["halted"]["code"] == "paused"
        }
    for one in conditions:
        if one.key in told:
            continue
        if under_way is not None and _is_undone_by(under_way, one):
            sentence = f"{one.sentence} Drill {under_way['name']} is under way, and undoes its own changes before it ends."
            yield replace(
                one,
                sentence=sentence,
                commands=(),
                shown=Shown.NOTE if one.shown is Shown.TASK else one.shown,
            )
            continue
        # With one domain away on purpose, the loss of another is a second loss, which no policy promises to survive.
        excused = (
            one.code == "promise"
            and under_way is not None
            and under_way["how"] not in (DrillMethod.PLAN, DrillMethod.STANDBY)
        )
        yield replace(one, severity=Severity.INFO) if excused else one
