"""Forecasts what the loss of each failure domain would do, as a dry run of automation: `survivability(snapshot, policy)`.

The real detector's rules, planner and guards get the verdicts that the loss would cause. The package is pure, and makes no
plan that could run. It has rules of its own only for what no plan shows, such as a registry in the lost region.
"""

from failover.forecast.dry_run import situation_of
from failover.forecast.outcome import Survivability
from failover.forecast.survival import batches_of, losses_of, survivability

__all__ = ["Survivability", "batches_of", "losses_of", "situation_of", "survivability"]
