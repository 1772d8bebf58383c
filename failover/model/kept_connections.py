"""The keep-alive (`kept`) connections that vantages hold open during a drill, and the counts of their requests.

A client that stays connected to `east` does not notice when DNS moves to `west`. To measure what such clients experience, the
controller instructs the vantages (a `KeptOrder`) to connect before the drill changes DNS, and to keep using those connections.
"""

from failover.model.ids import ApplicationName, ClusterName
from failover.model.values import value_type


@value_type
class KeptTarget:
    """One connection for a DNS name. `hosts`: the addresses or host names at which its clients reach the drilled cluster."""

    application: ApplicationName
    name: str
    cluster: ClusterName
    hosts: tuple[str, ...]

    @property
    def key(self) -> tuple[str, str, str]:
        return self.application, self.name, self.cluster


@value_type
class KeptOrder:
    """The connections that every vantage keeps for one drill. Every controller derives the same `id` for that drill.

    `may_open`: the drill has changed no DNS record yet. A connection that began later would miss what it is meant to measure.
    """

    id: str
    may_open: bool
    targets: tuple[KeptTarget, ...]

    @property
    def version(self) -> str:
        """A text that changes whenever vantages must fetch these instructions again."""
        return f"{self.id}, {'open' if self.may_open else 'keep'}"


@value_type
class KeptCount:
    """One vantage's request counts on one connection. `id` is that of the `KeptOrder`.

    These are totals, so a lost or repeated report changes nothing, and a new leader learns all of them from the next report.
    """

    id: str
    succeeded: int = 0
    failed: int = 0


@value_type
class KeptRequests:
    """A drill's requests on kept connections, from all vantages. They count towards `stopAt` and the outcome, not `rto`.

    `failed`: None if nothing was measured. `failure`: one example. `unmeasured`: a sentence for each target without a result.
    """

    asked: int = 0
    failed: int | None = None
    vantages: tuple[str, ...] = ()
    failure: str = ""
    unmeasured: tuple[str, ...] = ()
