"""Builds the alerts that a standby controller sends while no controller is the leader, so that nothing can fail over.

`holder` is the standby controller's name, and `why` the reason that it cannot become the leader.
"""

from collections.abc import Iterable

from failover.model.store_member import LEFT_BEHIND
from failover.model.values import replace
from failover.paging.alert import INCIDENT, PagingAlert, alert_for_condition
from failover.status.condition import Condition, Severity


def alerts_without_leader(
    alerts: Iterable[PagingAlert],
    holder: str,
    why: str,
    after_s: float,
    *,
    left_behind: bool,
    etcd_fails: bool,
) -> list[PagingAlert]:
    """Return the alerts of a standby controller that cannot lead and knows of no leader: the missing leader, and the unhandled
    incidents.
    """
    if left_behind:
        sentence = f"Controller {holder} has come back, but {LEFT_BEHIND}."
        return [
            alert_for_condition(
                Condition(
                    code="left-by-detach",
                    severity=Severity.PAGE,
                    summary="A controller still uses the old store after `failover store detach`",
                    sentence=sentence,
                )
            )
        ]
    condition = Condition(
        code="no-controller",
        severity=Severity.PAGE,
        summary="No controller is the leader",
        sentence=f"Controller {holder} cannot become the leader, and knows of no other leader: {why}. Failover is not possible until there is a leader.",
    )
    runbook = "store-without-quorum" if etcd_fails else condition.kind.runbook
    unhandled = ("Automation cannot fail over any application, because no controller is the leader.",)
    incidents = (one for one in alerts if one.code == INCIDENT)
    return [
        replace(alert_for_condition(condition), begins_after_s=after_s, runbook=runbook),
        *(replace(one, details=unhandled, commands=("failover status",)) for one in incidents),
    ]
