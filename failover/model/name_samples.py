"""The result of a vantage's request to an application's DNS name. Samples are used for measurement, and never count as votes."""

from failover.model.ids import ApplicationName, ClusterName, VantageName
from failover.model.values import value_type


@value_type
class NameSample:
    """One request. `succeeded`: None if the vantage could not send it, for example because its resolver is silent; False if the
    DNS name has no address.

    `leads_to`: the clusters of all resolved addresses; empty if the addresses belong to no cluster, as behind a proxy.
    """

    vantage: VantageName
    application: ApplicationName
    name: str
    at_mono: float
    succeeded: bool | None
    leads_to: tuple[ClusterName, ...] = ()
    detail: str = ""
