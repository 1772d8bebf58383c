"""Keeps `failover install` from restarting a controller during an unhandled outage or a run in progress.

A restart could delay a failover: the controller's probes stop for a while, and the leader may change. The user can proceed
anyway with `--override outage` or `--override open-run`.
"""

from collections.abc import Collection, Iterator

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.model.text import run_kind_text
from failover.status.document import Status
from failover.status.outages import outages
from failover.status.times import is_current

OUTAGE, OPEN_RUN = "outage", "open-run"


def check_overrides(names: Collection[str]) -> None:
    """Raise Stop if `--override` names an unknown rule."""
    if unknown := [one for one in names if one not in (OUTAGE, OPEN_RUN)]:
        raise Stop(
            exit_codes.USAGE,
            f"--override: this command has no rule {unknown[0]}; you can override only {OUTAGE} and {OPEN_RUN}",
        )


def incidents(status: Status, replaced: str = "") -> Iterator[tuple[str, str]]:
    """Yield (rule, message) for each unhandled outage and each run in progress. `replaced`: a cluster that the user declares lost.

    Without a leader, only the loss of `replaced` is reported, because no run progresses and `install` may be the remedy.
    """
    if not is_current(status):
        if any(one["name"] == replaced and one["serves"] for one in status["clusters"]):
            yield (
                OUTAGE,
                (
                    f"no controller has handled the loss of cluster {replaced} yet, and "
                    "no leader is updating the status: wait until one does"
                ),
            )
        return
    for one in outages(status):
        if not one.over and not one.idle:
            moves = one.run is not None and one.run["state"] == "running"
            remedy = (
                "wait for the failover run to finish"
                if moves
                else f"`failover status` shows how to move traffic away from {one.domain}"
            )
            yield OUTAGE, f"{one.name} is {one.verdict}, and that outage is not handled yet: {remedy}"
    for run in status["runs"]:
        if run["state"] == "running":
            yield (
                OPEN_RUN,
                f"the {run_kind_text(run['run_kind'])} of {run['domain']} is under way: wait for run {run['id']}",
            )


def unreachable_cluster_advice(status: Status | None, cluster: str) -> str:
    """Returns the advice for a controller's cluster that does not answer. `status`: None if no controller has answered."""
    replace = f"lost for good, pass the context of another cluster instead, and add `--replace {cluster}`."
    lost = (
        (one for one in outages(status) if cluster in one.clusters and not one.application) if status else ()
    )
    if (outage := next(iter(lost), None)) is None:
        return f"If that cluster had a controller and is {replace}"
    return (
        f"This is an incident: {outage.name} is {outage.verdict}. `failover status` says what to do about "
        "it.\n"
        "  `install` must reach every cluster that runs a controller, so repeat the command once cluster "
        f"{cluster} is back. Only if that cluster is {replace}"
    )


def refusal(found: Collection[tuple[str, str]], effect: str = "This would restart a controller") -> Stop:
    flags = " ".join(f"--override {rule}" for rule in dict.fromkeys(rule for rule, _ in found))
    last = f"{effect}, which could delay a failover. Nothing was changed. To proceed anyway, add `{flags}`."
    return Stop(exit_codes.REFUSED, "\n".join((*(f"{rule}: {sentence}" for rule, sentence in found), last)))
