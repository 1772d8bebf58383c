"""Words the line of a healthy `status` that says which losses the fleet survives, and when a drill last proved it."""

from collections.abc import Sequence

from failover.cli import clock
from failover.cli.views.ages import age
from failover.model.text import counted, join_abbreviated
from failover.status.document import Details, Status
from failover.status.outages import domains_of
from failover.status.times import is_current, seconds_of

FORECAST_USABLE_S = 3600.0
"""A forecast is renewed every 30 s, but more rarely in a large fleet. So it is always shown with its age."""
REGIONS_NAMED = 3
NO_FORECAST = "No current forecast of region losses: `failover survivability` makes one."
PROVING_METHODS = {"region": "a drill", "application": "an application drill", "traffic": "a traffic drill"}
"""The drills that move clients. One that only plans, or starts a standby, proves no failover."""
OTHER_ANSWERS = {
    "no": "does not survive losing {}",
    "person": "losing {} needs a person",
    "unknown": "the effect of losing {} is unknown",
}


def safety_line(status: Status, name: str = "") -> str:
    """`name`: the application or domain to which `status` is narrowed."""
    return f"{_forecast(status, application='' if '/' in name else name)} {_proof(status)}"


def _forecast(status: Status, *, application: str) -> str:
    outlook = status.get("outlook")
    if not outlook or not _still_holds(status, seconds_of(outlook["at"])):
        return NO_FORECAST
    shown_regions = {cluster["region"] for cluster in status["clusters"]}
    regions: dict[str, list[str]] = {}
    for loss in outlook["regions"]:
        if (region := loss["domains"][0].removeprefix("region/")) in shown_regions:
            regions.setdefault(_answer(loss, application), []).append(region)
    total, automatic = sum(map(len, regions.values())), regions.get("automatic", [])
    if not total:
        return NO_FORECAST
    clauses = [
        clause.format(_any_of(regions[answer]))
        for answer, clause in OTHER_ANSWERS.items()
        if answer in regions
    ]
    if automatic:
        losses = f"{len(automatic)} of {total} region losses" if total > 1 else f"the loss of {automatic[0]}"
        clauses.insert(0, f"survives {losses} automatically")
    sentence = f"{'; '.join(clauses)}, as of {age(outlook['at'])} ago"
    if len(automatic) < total:
        sentence += " (`failover survivability`)"
    return f"{sentence[0].upper()}{sentence[1:]}."


def _still_holds(status: Status, made_at: float) -> bool:
    """Whether the forecast is recent, and nothing has restricted automation since it was made."""
    restrictions = [*status["cordons"], *filter(None, [status["pause"]])]
    return (
        is_current(status)
        and not (status["warm_up"] or status["freeze"] or status["doubt"])
        and clock.now() - made_at < FORECAST_USABLE_S
        and all(seconds_of(restriction["at"]) < made_at for restriction in restrictions)
    )


def _answer(loss: Details, application: str) -> str:
    """An older controller gives no answer, and a newer one may give another: both are unknown."""
    answer = loss.get("answer")
    if application and "forecast" in loss and answer != "unknown":
        # The forecast lists only the applications that the loss touches.
        answers = (row["answer"] for row in loss["forecast"] if row["application"] == application)
        answer = next(answers, "automatic")
    return str(answer) if answer in ("automatic", *OTHER_ANSWERS) else "unknown"


def _any_of(regions: Sequence[str]) -> str:
    return " or ".join(join_abbreviated(regions, REGIONS_NAMED).replace(", and ", ", ").rsplit(", ", 1))


def _proof(status: Status) -> str:
    """Tell of the latest drill that moved the clients of these applications, in these regions."""
    drills = status.get("drills")
    if drills is None:
        return "Never proven by a drill."
    applications = {row["name"] for row in status["applications"]}
    domains = {domain for cluster in status["clusters"] for domain in domains_of(cluster)}
    known = [*drills["recent"], *filter(None, (row["last_played"] for row in drills["schedule"]))]
    moving = [drill for drill in known if drill["how"] in PROVING_METHODS]
    judged = [
        drill
        for drill in moving
        if drill["outcome"] in ("passed", "failed")
        and drill["domain"] in domains
        and (drill["outcome"] == "failed" or applications.intersection(drill["applications"]))
    ]
    if not judged:
        # The status has only the latest start of each drill, so an earlier one may have passed.
        passed_once = any(
            row["last_success_at"] and row["how"] in PROVING_METHODS for row in drills["schedule"]
        )
        measured_once = any(
            time["source"] == "drill" for row in drills["promises"] for time in row["measured"]
        )
        if passed_once or measured_once:
            return "Not proven by the latest drills (`failover drill list`)."
        return "Never proven by a drill."
    last = max(judged, key=lambda drill: seconds_of(drill["ended_at"]))
    where, when = last["domain"].partition("/")[2], f"{age(last['ended_at'])} ago"
    if last["outcome"] == "failed":
        return f"The last drill of {where} failed {when}."
    proven = len(applications.intersection(last["applications"]))
    share = f" ({proven} of {counted(len(applications), 'application')})" if len(applications) > 1 else ""
    return f"Last proven by {PROVING_METHODS[last['how']]} of {where} {when}{share}."
