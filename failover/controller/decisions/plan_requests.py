"""Reads the request of a command: the kind of run, its domain and its applications, each checked against the policy."""

import difflib
from collections.abc import Sequence

from failover.controller.decisions.deploying import applications_to_deploy
from failover.controller.decisions.hold_commands import find_domain
from failover.controller.decisions.removing import left_behind, removable
from failover.controller.state.context import Context
from failover.execution.guards.admission import is_automatic
from failover.execution.guards.rules import wrong_override
from failover.model import api
from failover.model.errors import UsageError
from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.planner.planning import all_of


def plan_request(context: Context, request: api.Planning, actor: str) -> PlanRequest:
    """What a command asks the planner for. Raises UsageError."""
    try:
        kind = RunKind(request.kind)
    except ValueError:
        kinds = ", ".join(RunKind)
        raise UsageError(f"there is no kind of run {request.kind!r}; there are {kinds}") from None
    fleet = context.policy.fleet
    assumed = [find_domain(fleet, text) for text in request.assume_down]
    sources: tuple[ClusterName, ...] = ()
    if kind.about_names:
        domain = _zone(context, request.domain)
    elif kind is RunKind.REBALANCE or (kind.about_applications and not _prunes_whole_cluster(kind, request)):
        domain = Domain(kind=DomainKind.FLEET, name=fleet.name)
    else:
        domain = all_of(assumed) if assumed else find_domain(fleet, request.domain)
        inside = {one.name for item in assumed or [domain] for one in fleet.clusters_in(item)}
        sources = tuple(sorted(inside))
    if kind is RunKind.PRUNE and request.cluster:
        sources = (ClusterName(request.cluster),)
        names = left_behind(context, sources[0], tuple(request.applications))
    elif kind.removes_objects:
        if sources and domain.kind is not DomainKind.CLUSTER:
            raise UsageError(
                f"{domain} is no cluster: only a single one is emptied, when it leaves the fleet"
            )
        names = removable(context, kind, tuple(request.applications), sources)
    else:
        names = _applications(context, request.applications)
    overrides = tuple(request.overrides)
    if wrong := wrong_override(overrides):
        raise UsageError(wrong)
    by_person = not is_automatic(actor)
    if kind is RunKind.DEPLOY:
        names = applications_to_deploy(context, names, by_person=by_person, previous=request.previous)
    return PlanRequest(
        run_kind=kind,
        domain=domain,
        sources=sources,
        by_person=by_person,
        overrides=overrides,
        assume_down=sources if assumed else (),
        applications=names,
        moves=request.moves,
        previous=request.previous,
        replace=tuple(request.replace),
    )


def _applications(context: Context, asked: Sequence[str]) -> tuple[ApplicationName, ...]:
    known = {str(application.name) for application in context.policy.applications}
    for name in asked:
        if name not in known:
            close = difflib.get_close_matches(name, sorted(known), n=1)
            hint = f"; did you mean {close[0]}?" if close else f"; there are {', '.join(sorted(known))}"
            raise UsageError(f"there is no application {name!r}{hint}")
    return tuple(ApplicationName(name) for name in asked)


def _zone(context: Context, text: str) -> Domain:
    """The zone that a person named. Raises UsageError with the zones that exist."""
    name = text.removeprefix("zone/")
    known = [str(zone.name) for zone in context.policy.zones]
    if name not in known:
        raise UsageError(f"there is no zone {text!r}; there are {', '.join(known) or 'none'}")
    return Domain(kind=DomainKind.ZONE, name=name)


def _prunes_whole_cluster(kind: RunKind, request: api.Planning) -> bool:
    """Whether everything of ours goes from a domain, whatever the manifests say."""
    return kind is RunKind.PRUNE and bool(request.domain)
