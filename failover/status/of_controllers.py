"""Reports controllers that could not do all of a leader's work, for `failover status`.

Each controller tests its own access. A "lack" is a DNS zone, cluster, database, notifier or certificate that it cannot use. For
example, a standby controller without the zone's credentials could not change DNS after taking over. The leader has the state
`acts`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from failover.model.fitness import CLUSTER, DATABASE, NOTIFIER, ZONE
from failover.model.text import capitalised, join_abbreviated
from failover.status.condition import DEFAULT, Condition, Severity
from failover.status.controller_rows import ControllerRow, LackRow
from failover.status.document import Status

DEPENDENCY_KINDS = (ZONE, CLUSTER, DATABASE, NOTIFIER)


def name_of(controller: ControllerRow) -> str:
    return controller["vantage"] or controller["holder"]


def unfit_controller_conditions(status: Status) -> Iterator[Condition]:
    """Yields one condition per controller with a problem, and one for the problems that all controllers share.

    A failed read by the leader has its own condition, which also covers the standby controllers.
    """
    living = [one for one in status.get("controllers", ()) if one["state"] != "silent"]
    told = {
        _target(lack): lack.get("pages", False)
        for one in living
        if one["state"] == "acts"
        for lack in one.get("lacks", ())
        if lack["plain"]
    }
    lacking = {
        name_of(one): [lack for lack in one.get("lacks", ()) if not _is_reported_by_leader(lack, told)]
        for one in living
    }
    everywhere = [
        lack
        for lack in next(iter(lacking.values()), ())
        if lack["kind"] in DEPENDENCY_KINDS and all(lack in others for others in lacking.values())
    ]
    if everywhere:
        yield _condition("", "no controller can use", everywhere)
    for name, lacks in lacking.items():
        if own := [one for one in lacks if one not in everywhere]:
            yield _condition(name, f"controller {name} cannot use", own)


def _is_reported_by_leader(lack: LackRow, told: Mapping[tuple[str, str], bool]) -> bool:
    """Whether the leader's condition covers this problem. A warning does not cover a standby controller's problem that pages."""
    return _target(lack) in told and told[_target(lack)] >= lack.get("pages", False)


def standby_problems(status: Status) -> Iterator[str]:
    """A sentence for each standby controller that could not act if the leader were lost, or that has not shown that it could."""
    for one in (one for one in status.get("controllers", ()) if one["state"] != "acts"):
        who = f"standby controller {name_of(one)}"
        if one["state"] == "silent":
            yield f"{who} is not reporting"
        elif one["state"] != "stands by":
            yield f"{who} cannot lead: {one['state']}"
        elif unusable := [lack for lack in one.get("lacks", ()) if lack["kind"] in DEPENDENCY_KINDS]:
            names = join_abbreviated((" ".join(_target(lack)) for lack in unusable), 3)
            yield f"{who} cannot use {names}: {unusable[0]['sentence']}".rstrip(".: ")
        elif not one.get("checked"):
            yield f"{who} has not finished checking whether it could take over as leader"


def standby_can_change_dns(status: Status) -> bool:
    """Whether a standby controller can use every zone. A leader that cannot hands over to it, without a person."""
    return any(
        one["state"] == "stands by"
        and one.get("checked")
        and all(lack["kind"] != ZONE for lack in one.get("lacks", ()))
        for one in status.get("controllers", ())
    )


def _target(lack: LackRow) -> tuple[str, str]:
    return (lack["kind"], lack["name"])


def grant_commands(lacks: Iterable[LackRow]) -> dict[str, str]:
    """Returns the command for each new application that lacks permissions."""
    return {name: f"failover deploy {name} --grant" for one in lacks for name in one.get("applications", ())}


def _grant_condition(subject: str, lacks: Sequence[LackRow]) -> Condition:
    commands, who = grant_commands(lacks), f"controller {subject}" if subject else "every controller"
    clusters = join_abbreviated((one["name"] for one in lacks), 3)
    summary = f"{who} lacks permissions to deploy {join_abbreviated(commands, 3)} in {clusters}"
    return Condition.of(
        "controller-unfit",
        subject,
        sentence=f"{capitalised(summary)}. A cluster administrator can grant them.",
        commands=tuple(commands.values()),
        summary=summary,
    )


def _condition(subject: str, cannot_use: str, lacks: Sequence[LackRow]) -> Condition:
    if all(one.get("applications") for one in lacks):
        return _grant_condition(subject, lacks)
    unusable = [one for one in lacks if one["kind"] in DEPENDENCY_KINDS]
    urgent_first = sorted(lacks, key=lambda one: not one.get("pages"))
    others = [
        f"controller {subject}: {one['sentence']}"
        for one in urgent_first
        if one["kind"] not in DEPENDENCY_KINDS
    ]
    summary = (
        f"{cannot_use} {join_abbreviated((' '.join(_target(one)) for one in unusable), 3)}"
        if unusable
        else ""
    )
    sentences = [*([f"{summary}: {unusable[0]['sentence']}"] if unusable else []), *others[:2]]
    return Condition.of(
        "controller-unfit",
        subject,
        sentence=" ".join(f"{capitalised(one.rstrip('.: '))}." for one in sentences),
        commands=("failover validate --live",) if unusable else (),
        summary=summary or others[0],
        severity=Severity.PAGE if urgent_first[0].get("pages") else DEFAULT,
    )
