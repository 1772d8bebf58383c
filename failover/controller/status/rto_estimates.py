"""Compares each application's `rto` objective with the time needed for detection, its own steps, pod startup and DNS TTL expiry.

An `Allowance` is the result for one application.
"""

from failover.controller.state.context import Context
from failover.forecast.recovery import recovery_of
from failover.forecast.team_steps import StepFacts, describe_durations, longest_failover
from failover.model.policy import Application, Policy
from failover.status.drill_rows import Allowance


def estimate_rtos(context: Context, policy: Policy | None = None) -> list[Allowance]:
    """Returns the comparison for each application with an `rto`, for the loss of its slowest region. By default, of the active policy."""
    policy = policy or context.policy
    promising = [application for application in policy.applications if application.rto_s]
    pods = context.pod_startup_s() if promising else {}
    facts = (
        context.step_facts() if any(application.steps_in(None) for application in promising) else StepFacts()
    )
    return [
        _estimate_rto(policy, application, pods.get(application.name), facts) for application in promising
    ]


def _estimate_rto(
    policy: Policy, application: Application, pods_s: float | None, facts: StepFacts
) -> Allowance:
    assert application.rto_s is not None
    steps = facts.before_dns(application.name, longest_failover(application))
    recovery = recovery_of(
        policy, application, application.clusters, pods_s=pods_s, loses_writer=True, steps=steps
    )
    holds = recovery.total_s <= application.rto_s
    pods = "pod startup was never measured, and is not counted"
    if pods_s is not None:
        pods = f"pod startup {pods_s:.0f} s as last measured{', in parallel with the TTL' * (not recovery.waits_for_pods)}"
    promotion = f", {recovery.promotion_s:g} s until the database is promoted" if recovery.promotion_s else ""
    own_steps = f", {describe_durations(steps)}" if steps else ""
    return {
        "application": application.name,
        "rto_s": application.rto_s,
        "detection_s": round(recovery.detection_s, 1),
        "pods_s": pods_s,
        "ttl_s": recovery.ttl_s,
        "needed_s": recovery.total_s,
        "holds": holds,
        "sentence": f"{application.name} has an rto objective of {application.rto_s:g} s, {'and' if holds else 'but'} needs "
        f"{recovery.total_s:g} s to recover: detection {recovery.detection_s:.0f} s as predicted{promotion}{own_steps}, "
        f"TTL {recovery.ttl_s} s, and {pods}",
    }
