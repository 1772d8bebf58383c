"""A vantage rechecks an endpoint at once when a request that used to pass fails, so that a dead one is known within seconds.

It needs no order, because the leader may have died with the endpoint. A controller can also ask for rechecks before any request
has failed: a *look*. Rechecks end at the first pass, so they say nothing about the share of errors, and no vote counts them.
"""

from failover.model.bursts import ProbeKey
from failover.model.observation import ProbeDefinition, Signal
from failover.model.policy import WorkloadRef
from failover.model.values import value_type

RECHECKS, RECHECK_EVERY_S = 8, 0.5
QUICK_RECHECKS = 4
"""A look begins with this many rechecks at twice the rate. They take the time of two, so it lasts as long as other rechecks."""
RECHECKED_MAX = 16
"""How many clusters, and how many applications, a vantage rechecks at a time. That makes 64 requests a second at the usual rate."""
OVERDUE_S = 1.0
"""A request that has no answer by then starts the rechecks before it times out."""


@value_type
class Look:
    """Asks for rechecks of a cluster, or of one application there. A vantage obeys each `id` once."""

    id: str
    cluster: str
    application: str = ""


@value_type
class WatchSign:
    """A reason to look, from a cluster's watches: `workload` has at most one ready replica left. Without one, a watch broke.

    `last_one_failed`: its last ready replica has turned unready without being deleted, so this is no rollout.
    """

    workload: WorkloadRef | None = None
    last_one_failed: bool = False


def rechecked_after(failed: ProbeDefinition) -> tuple[ProbeKey, ...]:
    """The failed request and its cluster's probe: whichever request is due first notices that the cluster has died."""
    return tuple(dict.fromkeys(((failed.subject.cluster, "", Signal.DATA_PLANE.value), failed.key)))
