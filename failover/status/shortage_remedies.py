"""Chooses the command that helps an application whose clusters have too few replicas for their clients, or fail."""

from typing import NamedTuple

from failover.model.text import join_abbreviated
from failover.status.document import ApplicationRow, MoveRow, Status
from failover.status.failback_readiness import SKIPS_STABLE, failback_wait_reason
from failover.status.outages import UNFINISHED_STATES
from failover.status.suspension_rows import ADDRESS_RUN_KINDS
from failover.status.times import seconds_of

FIXED_BY_SYNC = ("too-few-replicas", "misplaced-replicas", "stuck-replicas", "name-lacks")


class ShortageRemedy(NamedTuple):
    """`advice`: the sentence that introduces the command, with a leading space; "" if it needs none."""

    advice: str
    command: str


def shortage_remedy(status: Status, application: ApplicationRow) -> ShortageRemedy | None:
    """A `sync`, a failback or a rebalance, in this order. None if no replica is lacking, or no command would help."""
    name, desired = application["name"], application.get("intended")
    if not desired or not desired.get("starved"):
        return None
    for one in status.get("differences", ()):
        fixed = one["code"] in FIXED_BY_SYNC and one["command"].split()[:2] == ["failover", "sync"]
        if fixed and one["application"] == name:
            return ShortageRemedy("", one["command"])
    for move in status.get("moves", ()):
        if _takes_capacity(status, move, application) and (found := _failback(status, move)):
            return found
    if desired.get("rebalancing_helps") and not is_changing_replicas(status):
        return ShortageRemedy(
            " Scale the application up in each listed cluster, or redistribute its replicas according to the placement:",
            f"failover rebalance --application {name}",
        )
    return None


def failback_remedy(status: Status, application: ApplicationRow) -> ShortageRemedy | None:
    """The failback to a recovered domain, for an application that fails elsewhere and that automation does not return.

    A domain that was emptied while healthy, or is cordoned, may be under maintenance.
    """
    name, desired = application["name"], application.get("intended")
    if not desired or application.get("adaptive") or application.get("fails_everywhere"):
        return None
    cordoned = {cluster["name"] for cluster in status["clusters"] if cluster["cordoned"]}
    for move in status.get("moves", ()):
        clusters = set(move["clusters"])
        if (
            name not in move["applications"]
            or move["run_kind"] == "drain"
            or not move.get("had_failed")
            or clusters & cordoned
        ):
            continue
        if clusters.intersection(desired.get("helpful_returns", ())) and (
            found := _failback(status, move, name)
        ):
            return found
    return None


def shed_note(application: ApplicationRow) -> str:
    """Says for which applications this one was scaled down; "" if it was not."""
    if not (borrowers := application.get("shed_for")):
        return ""
    return (
        f"A failover scaled {application['name']} down to free capacity for {join_abbreviated(borrowers, 3)}."
    )


def is_changing_replicas(status: Status) -> bool:
    return any(
        run["state"] == "running" and run["run_kind"] not in ADDRESS_RUN_KINDS for run in status["runs"]
    )


def _takes_capacity(status: Status, move: MoveRow, application: ApplicationRow) -> bool:
    """Whether the move keeps the application out of a cluster, or holds the capacity of its shed replicas."""
    return application["name"] in move.get("shed", ()) or (
        application["name"] in move["applications"] and not move.get("used_again")
    )


def _failback(status: Status, move: MoveRow, only: str = "") -> ShortageRemedy | None:
    """The failback of a healthy domain, for all applications or `only` one. Failing clients are a reason not to wait for `stable`."""
    domain, now = move["domain"], seconds_of(status["at"])
    under_way = any(run["domain"] == domain and run["state"] in UNFINISHED_STATES for run in status["runs"])
    if under_way or failback_wait_reason(status, domain, now, may_ack=True, skips_stable=True)[0]:
        return None
    advice = f" A failback to {domain.replace('/', ' ')} brings capacity back"
    command = f"failover failback {domain}" + (f" --application {only}" if only else "")
    if failback_wait_reason(status, domain, now, may_ack=True)[0]:
        return ShortageRemedy(
            f"{advice}, but its recovery is recent. If you trust it:", f"{command} {SKIPS_STABLE}"
        )
    return ShortageRemedy(f"{advice}:", command)
