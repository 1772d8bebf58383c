"""Predicts how soon automation reacts to a dead region for an application with adaptive traffic, for `validate` and its `rto`."""

from failover.health.endpoints.log import DEAD_AFTER_S, DEAD_FAILURES
from failover.model.guard_settings import AddReplicas
from failover.model.policy import Application, Policy
from failover.model.rechecks import OVERDUE_S, RECHECK_EVERY_S
from failover.model.suspensions import why_not_adaptive
from failover.model.text import join_abbreviated
from failover.model.timing import Timing
from failover.model.zones import Publish

ELECTION_S = 2.0
"""From the end of a lease until a standby controller leads and decides."""


def dead_within_s(timing: Timing, *, leader_lost: bool) -> float:
    """The seconds until a silent cluster counts as dead: the next probe is overdue, and enough rechecks time out."""
    rechecks_s = OVERDUE_S + DEAD_FAILURES * RECHECK_EVERY_S + timing.timeout_s
    found_s = timing.interval_s * (1 + timing.jitter) + max(DEAD_AFTER_S, rechecks_s)
    return max(found_s, timing.lease_s + ELECTION_S if leader_lost else 0.0) + timing.suspend_after_s


def reaction_s(policy: Policy, application: Application, confirmed_s: float) -> float:
    """The seconds until replacement replicas start and clients may follow them. `confirmed_s`: until the loss is confirmed.

    A database moves only after the confirmation, and so may a name with one active cluster, which a steered name can be.
    """
    early = (
        why_not_adaptive(application) is None
        and not application.databases
        and policy.guards.add_replicas is AddReplicas.ON_SUSPICION
        and all(one.publish is Publish.ALL and not one.steered for one in application.dns)
    )
    return min(confirmed_s, dead_within_s(policy.fleet.timing, leader_lost=True)) if early else confirmed_s


def describe_suspension_time(policy: Policy) -> tuple[str, ...]:
    """The message of `failover validate`, if automation can suspend any address."""
    timing = policy.fleet.timing
    names = [
        one.name
        for one in policy.applications
        if why_not_adaptive(one) is None
        and any(name.publish is Publish.ALL and name.clusters[1:] for name in one.dns)
    ]
    if not names:
        return ()
    usual_s, leader_s = (dead_within_s(timing, leader_lost=lost) for lost in (False, True))
    confirm = (
        f". That includes the policy's `confirm` of {timing.suspend_after_s:g} s"
        if timing.suspend_after_s
        else ""
    )
    sentence = (
        f"adaptive traffic of {join_abbreviated(names)}: a dead region's address is suspended within about {usual_s:.0f} s "
        f"({leader_s:.0f} s if the leader dies with it), plus any wait for replicas elsewhere{confirm}. "
        "Slow pods add up to 90 s, unless the other clusters already reach `floor`, or `load` or an autoscaler shows spare capacity. "
        "The only address in DNS is never suspended: a move to a standby can take until the outage is confirmed"
    )
    return (sentence,)
