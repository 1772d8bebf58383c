"""Defines `DriftItem`: one deviation from an application's desired state, such as a deleted DNS record, for `status` to report."""

from dataclasses import dataclass

from failover.model.ids import ApplicationName, ClusterName


@dataclass(frozen=True, slots=True, kw_only=True)
class DriftItem:
    """One instance of drift. `command` corrects it. `failing`: clusters that get clients and do not serve them."""

    code: str
    subject: str
    application: ApplicationName
    sentence: str
    command: str
    failing: tuple[ClusterName, ...] = ()
    dropped: bool = False
    """It concerns a DNS name that has left the policy."""
