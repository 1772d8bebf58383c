"""Decides how many replicas must be ready elsewhere before traffic leaves clusters that fail only some of their requests."""

from dataclasses import replace

from failover.model.policy import Application, OnShortage


def with_floor_for_partial_outage(
    application: Application, *, lost: int, demand: int, failing_percent: int
) -> Application:
    """Return the application with its `floor` set for a partial outage, or unchanged if every request fails.

    The floor is the percentage of the `demand`, the replicas that clients need, that must be ready before traffic moves. `lost`
    of those replicas are in the failing clusters, which fail `failing_percent` of their requests.

    Whatever the policy's `floor` and `onShortage` say, traffic moves only once the share of missing replicas is at most the
    share of failing requests. For example, if half of the fleet fails 40 % of its requests, the floor is 80 %.
    """
    if failing_percent >= 100:
        return application
    missing = lost * failing_percent // demand if demand else 0
    return replace(application, floor=100 - missing, on_shortage=OnShortage.HOLD)
