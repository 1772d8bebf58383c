"""The evidence on which an adaptive application may leave its only active cluster before an outage is confirmed."""

from failover.execution.guards.guard_context import GuardContext
from failover.model.ids import ApplicationName, ClusterName
from failover.model.service import ServiceReader, ServiceState
from failover.model.suspensions import why_not_adaptive
from failover.model.verdict import IntermittentFailure


def worse_than_standby(
    name: ApplicationName, cluster: ClusterName, situation: GuardContext
) -> IntermittentFailure | None:
    """The cluster's failure, if it is dead or an outlier, has all the clients, and a cluster without clients passes the checks."""
    application = next((one for one in situation.policy.applications if one.name == name), None)
    if application is None or why_not_adaptive(application, situation.single_by_volume):
        return None
    failure = situation.service_of(name, cluster, None).failure_for(ServiceReader.SUSPENSION)
    if failure is None or not failure.share:
        return None
    others = [situation.service_of(name, one, None) for one in application.clusters if one != cluster]
    if any(one.has_clients for one in others) or not any(one.state is ServiceState.SERVING for one in others):
        return None
    return IntermittentFailure(
        cluster=cluster,
        percent=100 * failure.share,
        seen_by=tuple(sorted({one.vantage for one in failure.observations})),
        sentence=f"{name} is worse in {cluster} than in its standby: {failure.sentence}",
        evidence=failure.observations,
    )
