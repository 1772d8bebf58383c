"""Decides how many replicas must be ready elsewhere before clients leave clusters that fail only for a part of them."""

from dataclasses import replace

from failover.model.policy import Application, OnShortage


def with_floor_for_partial_outage(
    application: Application, *, lost: int, demand: int, failing_percent: int
) -> Application:
    """The application with the rules that hold for such a move; unchanged for clusters that are down.

    Fewer replicas may be missing elsewhere than requests fail now, and nothing moves before, whatever `floor` and `onShortage` say.
    `lost`: replicas of the sources that the demand needs.
    """
    if failing_percent >= 100:
        return application
    missing = lost * failing_percent // demand if demand else 0
    return replace(application, floor=100 - missing, on_shortage=OnShortage.HOLD)
