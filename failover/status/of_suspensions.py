"""Derives the conditions about suspended addresses.

A suspension only warns, once for each cluster, because it ends by itself. A person is paged when automation has nothing more to
try: it has undone the suspension, the name may not change again, or the cluster does not recover or keeps relapsing.
"""

from collections.abc import Iterator

from failover.model.suspension_waits import SuspensionWaitCause
from failover.model.text import join_abbreviated, short_duration
from failover.status.condition import Condition
from failover.status.document import Status
from failover.status.outages import automation_hold, move_command
from failover.status.suspension_rows import SuspensionState
from failover.status.suspension_texts import SuspendedPlace, suspension_text, suspensions_in
from failover.status.times import seconds_of

LASTING_S = 600.0
"""Longer than a restart or a rollback takes. From then on, the application lacks a cluster until somebody repairs it."""
RELAPSES_PAGED = 2
"""One relapse may be the tail of the same fault. The second shows a fault that suspensions hide and do not end, for example in a
cluster that passes its checks only while it has no clients."""
REPEATS = "suspension-repeats"
CHANGE_LIMIT_RULE = "name-changes"
NEEDS_REPAIR = (SuspensionWaitCause.STILL_FAILING, SuspensionWaitCause.NOT_READY)
VERBS: dict[str, str] = {
    SuspensionState.SUSPENDING: "is being suspended from",
    SuspensionState.SUSPENDED: "is suspended from",
    SuspensionState.RETURNING: "is returning to",
}


def places_by_note(status: Status) -> dict[tuple[str, str], list[SuspendedPlace]]:
    """The places that each `suspended` and `suspension-waits` condition covers, by its code and cluster."""
    found: dict[tuple[str, str], list[SuspendedPlace]] = {}
    for one in suspensions_in(status):
        if one.row["state"] in VERBS:
            found.setdefault(("suspended", one.cluster), []).append(one)
        elif one.row["state"] == SuspensionState.WAITING and CHANGE_LIMIT_RULE not in one.row["rules"]:
            found.setdefault(("suspension-waits", one.cluster), []).append(one)
    return found


def rise_conditions(status: Status) -> Iterator[Condition]:
    places: dict[str, list[str]] = {}
    for row in status.get("rises", ()):
        places.setdefault(row["application"], []).append(f"{row['replicas']} in {row['cluster']}")
    for application, added in places.items():
        sentence = (
            f"{application} has extra replicas, because requests failed: {join_abbreviated(added, 3)}. "
            "Automation removes them in steps, but not down to a count that keeps failing."
        )
        yield Condition.of("risen", application, sentence=sentence)


def suspension_conditions(status: Status) -> Iterator[Condition]:
    for place in suspensions_in(status):
        yield from _pages(status, place)
    for (code, cluster), places in places_by_note(status).items():
        first = min(places, key=lambda one: one.row["percent"])
        others = join_abbreviated((one.application for one in places if one is not first), 3)
        sentence = suspension_text(first)
        sentence += f" For {others}, see `failover explain {cluster}`." if others else ""
        if code == "suspension-waits":
            yield Condition.of("suspension-waits", cluster, sentence=sentence)
            continue
        alike = (one.application for one in places if one.row["state"] == first.row["state"])
        yield Condition.of(
            "suspended",
            cluster,
            sentence=sentence,
            since=min(filter(None, (one.row["since"] for one in places)), default=None),
            verb=VERBS[first.row["state"]],
            applications=join_abbreviated(alike, 3),
        )


def _pages(status: Status, place: SuspendedPlace) -> Iterator[Condition]:
    application, cluster, row = place
    command = f"failover explain {application}"
    if row["state"] == SuspensionState.UNDONE:
        code = "suspension-undone"
        advice = "Look for a cause that all clusters share, or for overload:"
    elif row["state"] == SuspensionState.WAITING and CHANGE_LIMIT_RULE in row["rules"]:
        code = "suspension-limit"
        advice = "To move the clients yourself:"
        command = move_command(cluster, application)
    elif row["state"] in VERBS and row["relapses"] >= RELAPSES_PAGED:
        code = REPEATS
        advice = "Clients fail each time that it returns. Find the fault, and drain the cluster until then:"
    elif (
        row["waits_for"] in NEEDS_REPAIR and seconds_of(status["at"]) - seconds_of(row["since"]) >= LASTING_S
    ):
        code = "suspension-lasts"
        when = "once automation resumes" if automation_hold(status) else "by itself"
        advice = f"Repair the application there, and the address returns {when}:"
    else:
        return
    yield Condition.of(
        code,
        f"{application}@{cluster}",
        sentence=f"{suspension_text(place)} {advice}",
        since=row["since"],
        commands=(command,),
        place=f"{application} in {cluster}",
        duration=short_duration(LASTING_S),
        count=str(row["relapses"] + 1),
    )
