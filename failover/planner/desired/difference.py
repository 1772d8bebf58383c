"""Defines `DriftItem`: one deviation from an application's desired state, such as a deleted DNS record, for `status` to report."""

from failover.model.ids import ApplicationName, ClusterName
from failover.model.values import value_type


@value_type
class DriftItem:
    """One instance of drift. `command` corrects it. `failing`: clusters that get clients and do not serve them."""

    code: str
    subject: str
    application: ApplicationName
    sentence: str
    command: str
    failing: tuple[ClusterName, ...] = ()
    by_counts: bool = False
    """Unless those clusters are down, `failing` follows from replica counts. Checks that pass then overrule it."""
    dropped: bool = False
    """It concerns a DNS name that has left the policy."""
