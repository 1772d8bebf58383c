"""Builds the notes of `failover validate` about applications for which `traffic: adaptive` suspends no address."""

from failover.model.policy import Application, Policy, TrafficOrder
from failover.model.suspensions import why_not_adaptive
from failover.model.text import join_abbreviated
from failover.model.zones import Publish


def adaptive_notes(policy: Policy) -> list[str]:
    """Returns one note for each reason, with its applications."""
    names: dict[str, list[str]] = {}
    for one in policy.applications:
        if one.traffic is TrafficOrder.ADAPTIVE and (reason := _reason(one)):
            names.setdefault(reason, []).append(one.name)
    return [
        f"note: `traffic: adaptive` suspends no address of {join_abbreviated(some)}: {reason} (docs/guides/adaptive-traffic.md)."
        for reason, some in names.items()
    ]


def _reason(application: Application) -> str:
    if not application.dns:
        return "no DNS name is managed"
    if refusal := why_not_adaptive(application):
        return "that needs `mode: auto`" if refusal.code == "mode" else refusal.sentence
    if all(len(one.clusters) < 2 for one in application.dns):
        return "no DNS name has a second cluster"
    if all(one.publish is not Publish.ALL and not one.steered for one in application.dns):
        return "only one cluster is in DNS, so automation moves clients to the standby, and you fail back"
    return ""
