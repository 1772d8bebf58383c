"""Compares each application's `rto` objective with the time needed for detection, its own steps, pod startup and DNS TTL expiry.

An `Allowance` is the result for one application.
"""

from collections.abc import Iterable

from failover.controller.state.context import Context
from failover.forecast.recovery import PredictedRecovery, recovery_of
from failover.forecast.team_steps import StepFacts, describe_durations, longest_failover
from failover.model.policy import Application, Policy
from failover.model.records import CAPABILITIES
from failover.model.text import join_abbreviated
from failover.model.values import replace
from failover.model.zones import DNSName
from failover.status.drill_rows import Allowance

ADVISED_TTLS_S = (60, 30, 10, 5)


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
    allowance: Allowance = {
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
    if remedy := _lower_ttl_advice(policy, application, recovery):
        return {**allowance, "sentence": f"{allowance['sentence']}. {remedy}", "remedy": remedy}
    return allowance


def _lower_ttl_advice(policy: Policy, application: Application, recovery: PredictedRecovery) -> str:
    """Says how to lower the TTL, if the objective is missed and a TTL that the providers allow would meet it.

    For example, an `rto` of 180 s and a detection of 17 s leave 163 s. The advice is then the usual 60 s, since pods
    that were never measured take time too.
    """
    assert application.rto_s is not None
    if recovery.total_s <= application.rto_s:
        return ""
    fitting = (ttl for ttl in ADVISED_TTLS_S if replace(recovery, ttl_s=ttl).total_s <= application.rto_s)
    if (ttl_s := next(fitting, None)) is None:
        return ""
    slow = [name for name in application.dns if name.cached_s > ttl_s]
    if any(ttl_s < CAPABILITIES[policy.zone(name.zone).provider].minimum_ttl for name in slow):
        return ""
    remedies = []
    if steered := _listed(name for name in slow if name.steered):
        remedies.append(f"have the owner of {steered} lower its TTL to {ttl_s} s")
    if unstated := _listed(name for name in slow if not name.steered and name.ttl > ttl_s):
        remedies.append(f"write `ttl: {ttl_s}s` beside {unstated} in the policy")
    zones = dict.fromkeys(name.zone for name in slow if not name.steered)
    remedies += (f"run `failover dns repair {zone}`" for zone in zones)
    return f"To lower the TTL, {', then '.join(remedies)}"


def _listed(names: Iterable[DNSName]) -> str:
    return join_abbreviated(dict.fromkeys(name.name.rstrip(".") for name in names))
