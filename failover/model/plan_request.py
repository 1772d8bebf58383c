"""The request that tells the planner which kind of run to plan, for which clusters and with which options."""

from failover.model.ids import ApplicationName, ClusterName, DatabaseName, Domain
from failover.model.plan import RunKind
from failover.model.values import value_type


@value_type
class PlanRequest:
    """Input of the planner.

    * `sources`: the clusters to move away from or back to, up to a whole region.
    * `assume_down`: clusters to treat as DOWN in a what-if plan.
    * `by_person`: an operator asked, so no evidence from probes is needed.
    * `moves`: the most replicas that a rebalance may move.
    * `failing_percent`: how many of the sources' requests fail; below 100 for an intermittent failure.
    * `creates_only`: the deploy creates pending objects, and changes no existing ones.
    * `previous`: deploy the version before the last.
    * `replace`: objects, as `KIND/NAME`, that a deploy may delete and create again.
    """

    run_kind: RunKind
    domain: Domain
    sources: tuple[ClusterName, ...]
    by_person: bool = False
    overrides: tuple[str, ...] = ()
    assume_down: tuple[ClusterName, ...] = ()
    applications: tuple[ApplicationName, ...] = ()
    moves: int = 0
    failing_percent: int = 100
    creates_only: bool = False
    renews: bool = False
    """With `creates_only`: it also changes objects, in clusters that have waited for the promotion of a Rollout."""
    previous: bool = False
    replace: tuple[str, ...] = ()
    of_drill: bool = False
    """The request comes from a drill: a database moves only if the request names it, and then in every mode."""
    members_only: bool = False
    """A repair that only turns off routing records that somebody has turned back on."""
    database: DatabaseName | None = None
    member: ClusterName | None = None
    """For a database command: the member that becomes the writer, or that rejoins."""
    accepts_loss: bool = False
    """A person has accepted that a database command may lose writes, or that an evacuation restores reported backups.
    """
    discards: bool = False
    """A person lets a restore overwrite a cluster's old data."""
    connection_drain_s: float | None = None
    """Replaces the `connectionDrain` of every application; None leaves each its own."""
    keeps_databases: bool = False
    """A failback that moves no database's writer."""
    at_once: bool = False
    """A failback while clients fail elsewhere: where enough replicas are ready, it only changes DNS, in one step."""
    keep_running: bool = False
    """A drain that moves the clients and stops nothing."""
