"""The first line of `failover status`: the worst problem, and what is being done about it."""

from typing import Any

from failover.cli.render import Colour, Coloured
from failover.cli.views.ages import age, is_current
from failover.cli.views.blind_spots import warnings_of
from failover.cli.views.outages import OPEN, Outage, names_wait, outages, refusals_of

Row = dict[str, Any]
WARNINGS = {
    "CONTROL_PLANE_DOWN": "the API server of {} is down; clients are still served",
    "CONTROL_PLANE_UNKNOWN": "the API server of {} cannot be judged; clients are still served",
    "PATH_PROBLEM": "vantages disagree about {}, so automation waits",
    "UNKNOWN": "too few vantages report on {} to judge it",
    "DEGRADED": "{} is slow or returns errors, but still serves clients",
}
"""What each verdict means that is neither healthy nor an outage."""
HELD = (
    ("doubt", "waits for an operator"),
    ("freeze", "is frozen"),
    ("pause", "is paused"),
    ("warm_up", "is still warming up"),
)
"""What holds all automation back, in the order in which it is told."""
MOVED = {"evacuation": "evacuated", "steering": "taken out of DNS", "drain": "drained"}
"""What a finished run has done to a region."""


def headlines(status: Row) -> list[Coloured]:
    """One line; of a stale status two: that it is stale, and what it said."""
    if is_current(status):
        return [headline(status)]
    return [stale(status), _yellow(f"{age(status['at'])} ago: {headline(status)}")]


def stale(status: Row) -> Coloured:
    """`STALE: this status is 3 min old and no active controller is known; start one with ...`."""
    old = f"STALE: this status is {age(status['at'])} old"
    if status["controller"].startswith("acting"):
        return _red(
            f"{old}. {status['leader'].get('holder')} is the active controller, but does not update it."
        )
    return _red(f"{old} and no active controller is known; start one with `failover run`.")


def headline(status: Row) -> Coloured:
    """One sentence that begins with OUTAGE, WARNING, PAUSED, RUNNING, STARTING or OK."""
    found = outages(status)
    active = [item for item in found if not item.over]
    if active:
        return _red(f"OUTAGE: {_outage(status, active)}")
    if status["doubt"]:
        return _red("WARNING: automation has stopped and waits for an operator to check the journal.")
    if status["freeze"]:
        return _red("WARNING: automation is frozen: too many regions look wrong at once.")
    if waiting := next(
        (run for run in status["runs"] if run["state"] in ("halted", "awaiting-approval")), None
    ):
        word = "is halted" if waiting["state"] == "halted" else "waits for approval"
        return _yellow(f"WARNING: the {waiting['run_kind']} of {waiting['domain']} {word}.")
    if warnings := _warnings(status):
        more = f" ({len(warnings) - 1} more below)" if len(warnings) > 1 else ""
        return _yellow(f"WARNING: {warnings[0]}{more}.")
    if status["pause"]:
        return _yellow(
            f"PAUSED: automation does nothing until `failover resume`. {_capital(_well(status, found))}"
        )
    if running := next((run for run in status["runs"] if run["state"] == "running"), None):
        return _yellow(f"RUNNING: {running['run_kind']} of {running['domain']}, {_progress(running)}.")
    if status["warm_up"]:
        warm = status["warm_up"]
        ready = f"{warm['vantages_ready']} of {warm['quorum']} vantages are ready"
        return _yellow(f"STARTING: automation acts as soon as enough vantages report ({ready}).")
    return Coloured(f"OK: {_well(status, found)}", Colour.GREEN)


def _red(text: str) -> Coloured:
    return Coloured(text, Colour.RED)


def _yellow(text: str) -> Coloured:
    return Coloured(text, Colour.YELLOW)


def _outage(status: Row, active: list[Outage]) -> str:
    first = active[0]
    done = what_is_done(status, first)
    if len(active) == 1:
        return f"{first.name} is {first.verdict}. {done}"
    if any(what_is_done(status, item) != done for item in active[1:]):
        done = f"{_capital(first.name)}: {done}"
    more = f" and {len(active) - 3} more" if len(active) > 3 else ""
    return f"{', '.join(item.name for item in active[:3])}{more} do not serve clients. {done}"


def what_is_done(status: Row, outage: Outage) -> str:
    """What happens about an outage at the moment, as one sentence."""
    run = outage.run
    if run is not None and run["state"] in OPEN:
        return {
            "running": f"The {run['run_kind']} is running: {_progress(run)}.",
            "awaiting-approval": f"The {run['run_kind']} waits for your approval.",
            "halted": f"The {run['run_kind']} is halted and waits for you.",
        }[run["state"]]
    held = next((word for key, word in HELD if status[key]), "")
    if held:
        return f"Automation {held}, so nothing is moved."
    if not outage.confirmed:
        return (
            f"Nothing is moved before this is confirmed{_prepared(status, outage)}. "
            f"`failover evacuate {outage.domain}` does not wait."
        )
    if any(item["domain"] == outage.domain for item in status["recommendations"]):
        return "Automation only recommends a move; you start it."
    if names_wait(status, outage):
        return "Its DNS names change as soon as their zone can be read."
    if refusals := refusals_of(status, outage):
        refusal = refusals[0]
        return f"Automation must not move {refusal['application'] or 'it'}: rule `{refusal['code']}`."
    if run is not None:
        return f"The {run['run_kind']} ended as {run['state']}; not everything was moved."
    return "No run has started yet."


def _prepared(status: Row, outage: Outage) -> str:
    """`; 4 replicas are being prepared elsewhere`, where some are."""
    number = sum(
        row["replicas"]
        for row in status.get("preparations", ())
        if row["domain"] == outage.domain or row["domain"].removeprefix("cluster/") in outage.clusters
    )
    if not number:
        return ""
    return f"; {number} replica{' is' if number == 1 else 's are'} being prepared elsewhere"


def _progress(run: Row) -> str:
    return f"{run['changes_done']} of {run['changes']} changes done"


def _warnings(status: Row) -> list[str]:
    """Problems that are no outage, the worst first."""
    failing = [item["subject"] for item in status["alerts"] if item["code"] == "intermittent"]
    found = [f"{name} fails again and again" for name in failing]
    found += [
        WARNINGS[item["verdict"]].format(item["name"])
        for item in status["clusters"]
        if item["verdict"] in WARNINGS
        and item["name"] not in failing
        and not (item["verdict"] == "UNKNOWN" and (status["warm_up"] or not reachable(item)))
    ]
    found += [f"DNS zone {zone['name']} cannot be read" for zone in status["zones"] if zone["error"]]
    found += warnings_of(status)
    if status["leader"].get("trouble"):
        found.insert(0, "the journal cannot be written, so automation does nothing")
    elif status["leader"].get("disk"):
        found.append("the store's disk is full; the journal uses its reserve")
    if status["policy_problems"]:
        found.append("the policy files are invalid; the last valid policy stays in force")
    if not any(run["state"] == "running" for run in status["runs"]):
        found += [
            f"{item['name']} has {item['ready']} of {item['wanted']} replicas ready"
            for item in status["applications"]
            if item["ready"] < item["wanted"]
        ]
    return found


def reachable(cluster: Row) -> bool:
    """Whether clients and probes have an address to go to."""
    return bool(cluster.get("reachable", True))


def _well(status: Row, moved: list[Outage]) -> str:
    """That clients are served, also without the regions that were moved away from."""
    if not moved:
        count = len(status["applications"])
        plural = "" if count == 1 else "s"
        if hidden := [item["name"] for item in status["clusters"] if not reachable(item)]:
            who = hidden[0] if len(hidden) == 1 else f"{len(hidden)} clusters"
            return f"nothing is known to fail. {who} {'has' if len(hidden) == 1 else 'have'} no endpoint yet (`failover join`)."
        return f"all {len(status['clusters'])} clusters are healthy and serve {count} application{plural}."
    told = "; ".join(f"{item.name} is {item.verdict} and {how_it_ended(item)}" for item in moved[:2])
    more = f"; {len(moved) - 2} more below" if len(moved) > 2 else ""
    return f"clients are served. {_capital(told)}{more}."


def how_it_ended(outage: Outage) -> str:
    """`was evacuated 3 min ago`, for an outage that is over."""
    if outage.run is None or outage.run["state"] != "done":
        return "runs nothing"
    return f"was {MOVED[outage.run['run_kind']]} {age(outage.run['closed_at'])} ago"


def _capital(text: str) -> str:
    return text[:1].upper() + text[1:]
