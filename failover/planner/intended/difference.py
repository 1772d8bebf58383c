"""A fact in which the fleet departs from the intended state."""

from dataclasses import dataclass

from failover.model.ids import ApplicationName, ClusterName


@dataclass(frozen=True, slots=True, kw_only=True)
class Difference:
    """`command` ends it. `failing`: clusters that get clients and do not serve them."""

    code: str
    subject: str
    application: ApplicationName
    sentence: str
    command: str
    failing: tuple[ClusterName, ...] = ()
