"""Reads the request of a command: the kind of run, its domain and its applications, each checked against the policy."""

import difflib
from collections.abc import Sequence

from failover.controller.decisions.deploying import applications_to_deploy
from failover.controller.decisions.hold_commands import find_domain
from failover.controller.decisions.removing import applications_to_remove, outside_placement
from failover.controller.state.context import Context
from failover.execution.guards.admission import is_automatic, is_drill
from failover.execution.guards.rules import override_error
from failover.model import api
from failover.model.databases import Database, part_name
from failover.model.errors import UsageError
from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Policy
from failover.planner.moves.connections import PLANNED_MOVES
from failover.planner.planning import combined_domain
from failover.policy.fields import DURATION_MAX_S


def plan_request(context: Context, request: api.Planning, actor: str) -> PlanRequest:
    """Validate a command's request and convert it for the planner. Raises UsageError."""
    try:
        kind = RunKind(request.kind)
    except ValueError:
        kinds = ", ".join(RunKind)
        raise UsageError(f"there is no kind of run {request.kind!r}; there are {kinds}") from None
    if kind is RunKind.SUSPENSION:
        raise UsageError(
            "a run that suspends CronJobs cannot be started directly. If a CronJob is active in two "
            "clusters, automation or `failover sync` suspends the duplicate"
        )
    if kind is RunKind.OWED_STEPS:
        raise UsageError(
            "pending steps run by themselves when their cluster returns: see `failover step list`"
        )
    if kind.about_addresses:
        raise UsageError(
            "only automation suspends addresses. `failover failback` restores a suspended address"
        )
    _check_connection_options(kind, request)
    if kind.about_database:
        return _database_request(context, kind, request, by_person=not is_automatic(actor))
    fleet = context.policy.fleet
    assumed = [find_domain(fleet, text) for text in request.assume_down]
    sources: tuple[ClusterName, ...] = ()
    if kind.about_names:
        domain = _find_zone(context, request.domain)
    elif kind is RunKind.REBALANCE or (kind.about_applications and not _prunes_whole_cluster(kind, request)):
        domain = Domain(kind=DomainKind.FLEET, name=fleet.name)
    else:
        domain = combined_domain(assumed) if assumed else find_domain(fleet, request.domain)
        inside = {one.name for item in assumed or [domain] for one in fleet.clusters_in(item)}
        sources = tuple(sorted(inside))
    if kind is RunKind.PRUNE and request.cluster:
        sources = (ClusterName(request.cluster),)
        names = outside_placement(context, sources[0], tuple(request.applications))
    elif kind.removes_objects:
        if sources and domain.kind is not DomainKind.CLUSTER:
            raise UsageError(
                f"{domain} is not a cluster: to prune all objects, name the single cluster that is leaving the fleet"
            )
        names = applications_to_remove(context, kind, tuple(request.applications), sources)
    else:
        names = _resolve_applications(context, request.applications)
    overrides = tuple(request.overrides)
    if wrong := override_error(overrides):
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
        of_drill=is_drill(actor),
        previous=request.previous,
        replace=tuple(request.replace),
        connection_drain_s=request.connection_drain_s,
        keep_running=request.keep_running,
        accepts_loss=request.accept_loss and kind is RunKind.EVACUATION,
        discards=request.discard,
    )


def _check_connection_options(kind: RunKind, request: api.Planning) -> None:
    """Raises UsageError for an option that this kind of run would ignore."""
    if request.keep_running and kind is not RunKind.DRAIN:
        raise UsageError(f"--keep-running is for a drain; this is a plan of kind {kind}")
    if (seconds := request.connection_drain_s) is None:
        return
    if request.keep_running:
        raise UsageError(
            "--keep-running and --connection-drain cannot be combined: --connection-drain "
            "delays stopping replicas, and --keep-running stops no replicas"
        )
    if kind not in PLANNED_MOVES or kind.about_database:
        raise UsageError(
            f"--connection-drain is for a drain, failback, rebalance or sync; this is a plan of kind {kind}"
        )
    if not 0 <= seconds <= DURATION_MAX_S:
        raise UsageError(f"--connection-drain must be between 0s and a year, not {seconds:g} seconds")


def _database_request(
    context: Context, kind: RunKind, request: api.Planning, *, by_person: bool
) -> PlanRequest:
    policy = context.policy
    name, known = request.domain.removeprefix("database/"), {str(one.name): one for one in policy.databases}
    if kind is RunKind.FENCING:
        raise UsageError(
            "database fencing cannot be started manually: the controller stops the old "
            "writer automatically, as soon as that writer is reachable"
        )
    if name not in known:
        raise UsageError(f"there is no database {name!r}; there are {', '.join(known) or 'none'}")
    database = known[name]
    deposed = [one.cluster for one in context.databases.state(database, context.now()).record.deposed]
    if kind is RunKind.REJOIN and not request.cluster and len(deposed) != 1:
        several = f"has several old writers ({', '.join(deposed)}): choose one with --member"
        raise UsageError(
            f"{name} {several if deposed else 'has no old writer, so there is nothing to discard'}"
        )
    member = deposed[0] if kind is RunKind.REJOIN and not request.cluster else ClusterName(request.cluster)
    if member not in database.clusters:
        raise UsageError(
            f"database {name} has no member at {member!r}; its members are at {', '.join(database.clusters)}"
        )
    if wrong := override_error(request.overrides):
        raise UsageError(wrong)
    return PlanRequest(
        run_kind=kind,
        domain=Domain(kind=DomainKind.DATABASE, name=name),
        sources=(),
        by_person=by_person,
        overrides=tuple(request.overrides),
        applications=_with_beside(policy, database),
        database=database.name,
        member=member,
        accepts_loss=request.accept_loss,
    )


def _with_beside(policy: Policy, database: Database) -> tuple[ApplicationName, ...]:
    """Return the database's name in plans, followed by the applications that must run in its primary's region (`beside`)."""
    return (
        part_name(database.name),
        *(one.name for one in policy.applications if one.beside == database.name),
    )


def _resolve_applications(context: Context, asked: Sequence[str]) -> tuple[ApplicationName, ...]:
    """Resolve application names. `database/NAME` expands to the database and the applications `beside` it."""
    databases = {
        str(part_name(one.name)): _with_beside(context.policy, one) for one in context.policy.databases
    }
    known = {*databases, *(str(application.name) for application in context.policy.applications)}
    for name in asked:
        if name not in known:
            close = difflib.get_close_matches(name, sorted(known), n=1)
            hint = f"; did you mean {close[0]}?" if close else f"; there are {', '.join(sorted(known))}"
            raise UsageError(f"there is no application {name!r}{hint}")
    return tuple(one for name in asked for one in databases.get(name, (ApplicationName(name),)))


def _find_zone(context: Context, text: str) -> Domain:
    """The zone that a person named. Raises UsageError with the zones that exist."""
    name = text.removeprefix("zone/")
    known = [str(zone.name) for zone in context.policy.zones]
    if name not in known:
        raise UsageError(f"there is no zone {text!r}; there are {', '.join(known) or 'none'}")
    return Domain(kind=DomainKind.ZONE, name=name)


def _prunes_whole_cluster(kind: RunKind, request: api.Planning) -> bool:
    """Whether the prune deletes all objects managed by failover in a domain, regardless of the manifests."""
    return kind is RunKind.PRUNE and bool(request.domain)
