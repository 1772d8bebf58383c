"""The verdict table: the states of the data plane and the control plane give the verdict. Covers all 16 combinations."""

from failover.model.verdict import SignalState, VerdictKind


def verdict_of(
    data: SignalState, control: SignalState, *, heartbeat: bool = False, slo_breached: bool = False
) -> VerdictKind:
    """The verdict on a cluster. `heartbeat`: the cluster still sends heartbeats. `slo_breached`: it serves, but too many probes
    fail or are slow.
    """
    if data is SignalState.UP:
        if control is SignalState.UP:
            return VerdictKind.DEGRADED if slo_breached else VerdictKind.HEALTHY
        if control is SignalState.DOWN:
            return VerdictKind.CONTROL_PLANE_DOWN
        return VerdictKind.CONTROL_PLANE_UNKNOWN
    if data is SignalState.SPLIT:
        return VerdictKind.PATH_PROBLEM
    if data is SignalState.UNKNOWN:
        return VerdictKind.UNKNOWN
    if heartbeat:
        return VerdictKind.ISOLATED
    return VerdictKind.DOWN if control is SignalState.DOWN else VerdictKind.DATA_PLANE_DOWN


def application_verdict_of(
    data: SignalState, control: SignalState, *, slo_breached: bool = False
) -> VerdictKind:
    """The verdict on one application at one cluster, from its own data plane and the cluster's control plane.

    It never becomes DOWN: a failing application changes its own DNS records and never evacuates the cluster.
    """
    kind = verdict_of(data, control, slo_breached=slo_breached)
    return VerdictKind.DATA_PLANE_DOWN if kind.no_longer_serves else kind
