"""Asks, right before replicas are removed in a cluster, whether steered names still send clients there."""

from failover.controller.state.context import Context
from failover.model.ids import ApplicationName, ClusterName


async def still_answered(context: Context, application: ApplicationName, cluster: ClusterName) -> str:
    """Why clients may reach a cluster whose member should get none; "" if nothing shows that."""
    observed = context.observed
    names = [
        name
        for one in context.policy.applications
        if one.name == application
        for name in one.dns
        if name.steered
    ]
    for name in names:
        state = observed.zones_since_changes().get(name.zone) or await observed.read_zone(
            context.policy, name.zone
        )
        known = state.record_sets if state is not None else context.history.written
        held = next((one for one in known if one.key == (name.name, name.record_type.value)), None)
        if held is None or cluster not in held.values:
            continue
        if cluster in held.answered:
            if any(one.value == cluster and one.overwritten for one in held.resting):
                return f"somebody has switched {cluster} on again in {held.name}"
            continue
        for one in await observed.fallbacks.ask(name.zone, (held,)):
            if one.cluster == cluster and not one.unknown:
                return one.sentence
        if observed.fallbacks.seconds_since(name.zone, held.name, cluster) < held.ttl:
            return f"{held.name} was answered with {cluster} within its TTL of {held.ttl} s, and resolvers may still hold that"
    return ""
