"""Authorizes commands by the user's role and by the applications to which the user is limited."""

from collections.abc import Iterable, Sequence
from typing import Any

from failover.controller.state.context import Context
from failover.model import api
from failover.model.errors import NotPermitted
from failover.model.ids import RunId
from failover.model.journal import Run
from failover.model.plan import Plan, RunKind
from failover.model.policy import Policy
from failover.model.text import join_abbreviated
from failover.model.user import BACKUP_JOB, Role, User
from failover.model.values import replace

RESPONDERS_KINDS = frozenset(
    {
        RunKind.EVACUATION,
        RunKind.STEERING,
        RunKind.DRAIN,
        RunKind.FAILBACK,
        RunKind.REBALANCE,
        RunKind.REPAIR,
        RunKind.SYNC,
        RunKind.SWITCH,
        RunKind.FENCING,
        RunKind.SUSPENSION,
        RunKind.OWED_STEPS,
        RunKind.ADDRESS_SUSPENSION,
        RunKind.ADDRESS_RESTORE,
    }
)
"""The kinds of run that a responder may start, which only move deployed applications. Other kinds need an admin."""
ABOUT_OBJECTS = frozenset(kind for kind in RunKind if kind is RunKind.DEPLOY or kind.removes_objects)
"""Their plans list an application's objects, and quote what API servers say about its manifests."""


def require_route(user: User, route: api.Route[Any]) -> None:
    """Raise NotPermitted unless the user's role and application limits allow this route."""
    if user is BACKUP_JOB:
        if route not in api.BACKUP_ROUTES:
            raise NotPermitted(f"this token can only take backups, so it cannot use `{route.name}`")
        return
    _require_role(user, route.role, f"`{route.name}`")
    if route.fleet and user.applications:
        raise NotPermitted(
            f"user {user.name} may act only on "
            f"{join_abbreviated(user.applications)}, but `{route.name}` affects the whole "
            "fleet"
        )


def users_for_route(users: Sequence[User], route: api.Route[Any]) -> tuple[User, ...]:
    """Those of one sender's grants that allow this route. Raises NotPermitted if none does."""
    allowed, refusals = list[User](), list[NotPermitted]()
    for user in users:
        try:
            require_route(user, route)
            allowed.append(user)
        except NotPermitted as error:
            refusals.append(error)
    if not allowed:
        raise refusal_of_all(refusals)
    return tuple(allowed)


def readable_applications(users: Sequence[User]) -> tuple[str, ...]:
    """The applications whose manifests one sender's grants may read; () for all."""
    if not all(user.applications for user in users):
        return ()
    return tuple(sorted({name for user in users for name in user.applications}))


def refusal_of_all(refusals: Sequence[NotPermitted]) -> NotPermitted:
    """Joins the refusals of one sender's grants."""
    if len(reasons := dict.fromkeys(map(str, refusals))) == 1:
        return refusals[0]
    return NotPermitted(f"one grant must allow the whole command, but none does: {'; '.join(reasons)}")


def may_start(context: Context, user: User, request: api.Planning) -> bool:
    """Whether the user may start the run, as far as the request shows without its plan."""
    try:
        require_route(user, api.START)
        authorize_request(context, user, api.START, request)
        if user.applications and request.kind in (RunKind.SWITCH, RunKind.REJOIN):
            _require_among(user, _users_of_database(context.policy, request.domain.rpartition("/")[2]))
    except NotPermitted:
        return False
    return True


def _users_of_database(policy: Policy, database: str) -> list[str]:
    applications = policy.applications
    return [
        application.name
        for application in applications
        if any(use.database == database for use in application.databases)
    ]


def _require_role(user: User, role: Role, what: str) -> None:
    if not user.role.includes(role):
        raise NotPermitted(f"user {user.name} has the role {user.role}, but {what} needs the role {role}")


def authorize_request(
    context: Context, user: User, route: api.Route[Any], request: api.Request
) -> api.Request:
    """Authorize the request and narrow it to the user's applications. Raises NotPermitted."""
    if isinstance(request, api.WithSecrets) and request.secrets:
        _require_role(user, Role.ADMIN, "sending Secrets")
    if route is api.START and isinstance(request, api.Planning) and request.discard:
        _require_role(user, Role.ADMIN, "--discard")
    if user.applications and isinstance(request, api.PushingApplication | api.DecidingStep):
        _require_among(user, [request.application])
    run = context.runs.get(RunId(request.run)) if isinstance(request, api.OnRun) else None
    kind = (
        run.plan.run_kind
        if run
        else request.kind
        if isinstance(request, api.Planning | api.Applying)
        else RunKind.EVACUATION
    )
    if route in (api.START, api.APPLY, api.APPROVE, api.RESUME_RUN) and kind not in RESPONDERS_KINDS:
        _require_role(user, Role.ADMIN, f"a run of the kind {kind}")
    if run is not None:
        require_own_applications(user, None, [run])
    if not user.applications or not isinstance(request, api.Planning):
        return request
    if request.kind in (RunKind.SWITCH, RunKind.REJOIN):
        return request  # its plan names the applications
    if route is api.START or kind in ABOUT_OBJECTS:
        _require_among(user, request.applications)
    if request.applications:
        return request
    known = (
        context.releases.wanted
        if kind in (RunKind.DEPLOY, RunKind.PRUNE)
        else {one.name for one in context.policy.applications}
    )
    if not (own := [name for name in user.applications if name in known]):
        raise NotPermitted(
            f"user {user.name} may act only on {join_abbreviated(user.applications)}, but "
            "this command applies to none of those applications"
        )
    return replace(request, applications=own)


def why_not_permitted(
    context: Context, user: User | None, request: api.Planning, plan: Plan, superseded: Iterable[Run]
) -> str:
    """Why the user may not start a plan that they have read; "" if the user may."""
    if user is None:
        return ""
    try:
        require_route(user, api.START)
        authorize_request(context, user, api.START, request)
        require_own_applications(user, plan, superseded)
        if user.applications and plan.run_kind.about_database:  # a refused plan names no application
            _require_among(user, _users_of_database(context.policy, plan.domain.name))
        require_no_adoption(user, plan, context.policy)
    except NotPermitted as error:
        return str(error)
    return ""


def require_own_applications(user: User | None, plan: Plan | None, runs: Iterable[Run] = ()) -> None:
    """Raises NotPermitted if a limited user's plan takes replicas from other applications or stops their runs."""
    if user is not None and user.applications:
        for one in (*([plan] if plan else ()), *(run.plan for run in runs)):
            names = {*one.changed, *(part.application for part in one.applications if part.left_out is None)}
            for part in (part for part in one.applications if part.database and part.application in names):
                if part.database is not None and part.database.applications:
                    names = names - {part.application} | set(part.database.applications)
            for step in one.team_steps:
                names = names - {step.application} | {step.move.application}
            _require_among(user, names)


def require_no_adoption(user: User | None, plan: Plan, policy: Policy) -> None:
    """Raises NotPermitted if a team adopts objects without being allowed to: it could claim any object in its namespaces."""
    if user is None or not user.applications or {"not-ours", "conflict"}.isdisjoint(plan.overrides):
        return
    planned = {part.application for part in plan.applications}
    if names := [app.name for app in policy.applications if app.name in planned and not app.team_may_adopt]:
        raise NotPermitted(
            f"{user.name} may not take over objects or fields that failover does not manage: a full administrator must "
            f"run this command, or add `team.allow: [adoption]` to {join_abbreviated(names)}"
        )


def _require_among(user: User, applications: Iterable[str]) -> None:
    """Raise NotPermitted if any of these applications is outside the user's limit."""
    if others := sorted(set(applications) - set(user.applications)):
        raise NotPermitted(
            f"user {user.name} may act only on {join_abbreviated(user.applications)}, "
            f"but this command would also affect {join_abbreviated(others)}"
        )
