"""Why automation has not suspended a failing address yet, or not restored a suspended one. `status` shows it."""

from enum import StrEnum

from failover.model.reasons import Refusal
from failover.model.values import value_type


class SuspensionWaitCause(StrEnum):
    # The address fails, and is still published.
    COMPARING = "comparing"
    """It is not yet clear that the other clusters do better."""
    NO_BETTER_CLUSTER = "no-better-cluster"
    REPLICAS = "replicas"
    """Too few replicas are ready elsewhere."""
    OVERLOADED = "overloaded"
    """It has taken over another cluster's clients, and may merely be overloaded."""
    HELP_COMING = "help-coming"
    """It seems overloaded, and is about to get replicas or lose clients. A steering waits for that too."""
    UNDONE = "undone"
    """Its suspension did not help and was undone. Automation does not try again, so a person is needed."""
    # The address is suspended.
    STILL_FAILING = "still-failing"
    NOT_READY = "not-ready"
    """It lacks ready replicas of the desired version."""
    PROVING = "proving"
    """Its checks pass. It gets its clients back, or the next stage of them, at `until_mono`."""
    # Either.
    REFUSED = "refused"


@value_type
class SuspensionWait:
    """`sentence` is a clause such as "8 of 12 replicas are ready elsewhere". `refusals`: those of the guards, for `REFUSED`."""

    cause: SuspensionWaitCause
    sentence: str
    until_mono: float | None = None
    refusals: tuple[Refusal, ...] = ()
