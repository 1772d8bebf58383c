"""Computes each application's check scope: which clusters should serve it now, and whether health checks may be sent.

For example, a failed check of `shop` in `west` matters only if DNS points to `west` or replicas are ready there. An application
that scales to zero gets no checks unless it has its own probe, because the requests would keep it running.
"""

from collections.abc import Collection
from itertools import islice

from failover.controller.state.context import Context
from failover.controller.state.new_names import overdue_hosts
from failover.controller.state.published import published_clusters
from failover.controller.state.stopped import stops_or_starts, volume_downtime
from failover.model.checks import CheckScope
from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import WorkloadState
from failover.model.policy import Application, TrafficOrder
from failover.model.values import replace

KNATIVE_SERVICE = ("serving.knative.dev", "Service")


class ScopeFinder:
    """Computes the scopes again only when one of their inputs has changed."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._records: tuple[object, ...] = ()
        self._published: dict[ApplicationName, frozenset[ClusterName]] = {}
        self._inputs: tuple[object, ...] = ()
        self._scopes: dict[ApplicationName, CheckScope] = {}

    def scopes(self) -> dict[ApplicationName, CheckScope]:
        context, observed = self._context, self._context.observed
        policy, history, knative = context.policy, context.history, _knative_applications(context)
        # A cluster whose first replicas are starting is not expected to answer yet.
        starting = {one.name for one in policy.applications if stops_or_starts(context, one)}
        workloads = {name: one.workloads for name, one in observed.inventories.items()}
        if (records := (history, dict(observed.zones))) != self._records:
            self._records, self._published = (
                records,
                published_clusters(
                    policy, history.written, observed.zones, history.written_before(context.started_at)
                ),
            )
        due = {
            one.name: overdue_hosts(context, one)
            for one in policy.applications
            if one.name in history.first_publications
        }
        down = {name for name in starting if volume_downtime(context, policy.application(name))}
        inputs = (history, policy, knative, starting, down, self._published, workloads, due)
        if inputs != self._inputs:
            self._scopes = {
                one.name: _check_scope(
                    context,
                    one,
                    () if one.name in starting else self._published[one.name],
                    knative=one.name in knative,
                )
                for one in policy.applications
            }
            for name, hosts in due.items():
                self._scopes[name] = replace(self._scopes[name], certificate_due=hosts)
            for name in down:
                self._scopes[name] = replace(self._scopes[name], is_down_as_planned=True)
        self._inputs = inputs  # even if equal: the same objects compare faster
        return self._scopes


def _knative_applications(context: Context) -> set[ApplicationName]:
    return {
        release.application
        for release in context.releases.in_force()
        for objects in islice(release.clusters.values(), 1)
        if any((one.ref.group, one.ref.kind) == KNATIVE_SERVICE for one in objects)
    }


def _check_scope(
    context: Context, application: Application, published: Collection[ClusterName], *, knative: bool
) -> CheckScope:
    """Returns one application's check scope. A cluster should serve if DNS points to it, it is suspended, or it has ready replicas (a warm
    standby).

    An application with `beside` is expected to fail outside its primary's region, so only DNS counts for it.
    """
    read = {
        cluster: states
        for cluster in application.clusters
        if (states := _workload_states(context, application, cluster))
    }
    every = [state for states in read.values() for state in states]
    warm = {
        name
        for name, states in read.items()
        if all(one.ready or not one.wanted for one in states) and any(one.ready for one in states)
    }
    # A drill checks its standby itself, and reports a failure.
    warm = {name for name in warm if (name, application.name) not in context.history.drilled}
    listed = {one for name in application.dns for one in name.clusters}
    if application.dns:
        warm &= set() if application.beside else listed
    wants = any(one.wanted for one in every) or len(read) < sum(
        bool(application.workloads_at(one)) for one in application.clusters
    )
    wants |= not any(one.exists for one in every)  # as after a rename: something else may serve the name
    idles = knative or any(
        one.autoscaler and (one.autoscaler.idles or not one.autoscaler.min_replicas) for one in every
    )
    # The same goes for workloads that are at 0 everywhere without a known reason, such as Flagger's template.
    wants |= not (idles or application.has_zero_replicas or application.deleted)
    suspended = {
        cluster
        for cluster in application.clusters
        if (held := context.history.suspensions.get((application.name, cluster))) and held.active
    }
    serving = frozenset({*published, *warm, *suspended} if wants else ())
    returns = application.traffic is TrafficOrder.ADAPTIVE and published
    awaited = serving - (set(published) - suspended) if returns else frozenset()
    unlisted = frozenset(application.clusters if returns and listed else ()) - listed - serving
    scope = CheckScope(serving=serving, unlisted=unlisted)
    if not application.checked:
        return replace(scope, unchecked="its policy says `check: false`")
    unread = bool(application.entries) and not every
    if application.data_probe is not None:
        return replace(scope, probe_only=idles or unread, awaited=awaited)
    if not application.dns:
        return replace(scope, unchecked="the application has neither a DNS name nor a `probe`")
    if idles:
        return replace(
            scope,
            unchecked="the application scales to zero when idle, and check requests would keep it running",
        )
    if unread:
        return replace(scope, unchecked="the application's workloads have not been read yet")
    return replace(scope, awaited=awaited)


def _workload_states(context: Context, application: Application, cluster: ClusterName) -> list[WorkloadState]:
    seen = context.observed.inventories.get(cluster)
    found = map(seen.workload, (*application.workloads_at(cluster), *application.deleted)) if seen else ()
    return [one for one in found if one is not None]
