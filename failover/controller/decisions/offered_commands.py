"""Translates the command lines that `status` and pages offer into requests, and tries them without touching the fleet."""

from itertools import pairwise, takewhile
from typing import Any

from failover.controller.decisions.checked_plan import approval_refusals, check_plan
from failover.controller.decisions.deploying import snapshot_for_request
from failover.controller.decisions.plan_requests import plan_request
from failover.controller.decisions.removing import objects_in_ledger
from failover.controller.decisions.superseding import view_after_superseding
from failover.controller.decisions.verbs import read_message
from failover.controller.state.context import Context
from failover.execution.guards.guard_context import GuardContext
from failover.model import api
from failover.model.errors import Refused, UsageError
from failover.model.ids import RunId
from failover.model.journal import RunState
from failover.model.plan_request import PlanRequest
from failover.model.reasons import Refusal
from failover.model.snapshot import Snapshot
from failover.planner import plan as make_plan

PERSON = "a person"
STATES_NEEDED = {
    "approve": (RunState.AWAITING_APPROVAL,),
    "resume-run": (RunState.HALTED,),
    "abort": tuple(one for one in RunState if not one.final),
}


def request_of_command(command: str) -> dict[str, Any]:
    """The message that a command line sends to the leader. Empty for a command that only reads, or that no guard judges."""
    words = command.split()[1:]
    if {"--dry-run", "--watch", "--print-commands"}.intersection(words):
        return {}

    def values(option: str) -> list[str]:
        return [value for word, value in pairwise(words) if word == option]

    overrides = values("--override") + ["not-ours"] * ("--adopt" in words)
    overrides += ["soak"] * ("--all-at-once" in words)
    start: dict[str, Any] = {"verb": "start", "reason": "status says so", "overrides": overrides}
    if values("--connection-drain") == ["0s"]:
        start["connection_drain_s"] = 0.0
    only = {"applications": names} if (names := values("--application")) else {}
    match words:
        case ["failback" | "drain" | "evacuate" as verb, domain, *_]:
            flags = ("keep_running", "accept_loss", "discard")
            start |= {flag: True for flag in flags if f"--{flag.replace('_', '-')}" in words}
            return start | {"kind": "evacuation" if verb == "evacuate" else verb, "domain": domain} | only
        case ["sync" | "deploy" as kind, *rest]:
            start |= {"previous": True} if "--previous" in rest else {}
            return start | {"kind": kind, "applications": list(takewhile(lambda one: one[0] != "-", rest))}
        case ["rebalance", *_]:
            return start | {"kind": "rebalance"} | only
        case ["prune", application, "--cluster", cluster]:
            return start | {"kind": "prune", "applications": [application], "cluster": cluster}
        case ["dns", "adopt", zone]:
            return start | {"kind": "adoption", "domain": zone}
        case ["dns", "repair", zone]:
            return start | {"kind": "repair", "domain": zone}
        case ["approve" | "resume-run" | "abort" as verb, run]:
            return {"verb": verb, "run": run, "reason": "status says so"}
        case ["join", cluster, "--rebuilt"]:
            return {"verb": "ack", "target": f"cluster/{cluster}", "identity": True}
        case ["database", "switch" | "promote" | "rejoin" as verb, name, _, cluster, *_]:
            move = "rejoin" if verb == "rejoin" else "switch"
            return start | {"kind": move, "domain": name, "cluster": cluster, "accept_loss": verb != "switch"}
        case ["uncordon", target]:
            return {"verb": "uncordon", "target": target}
        case ["resume"]:
            return {"verb": "resume"}
    return {}


def dry_run(context: Context, message: dict[str, Any]) -> list[Refusal]:
    """Why the leader would refuse this message; empty if it would accept it. A reason that is no rule has no code.

    Asks the real planner and guards. Unlike `--dry-run`, it uses the leader's last readings: it sends no request.
    """
    try:
        route, request, _ = read_message(message)
        if isinstance(request, api.Planning):
            wanted, snapshot, situation = _planner_input(context, request)
            plan = make_plan(snapshot, context.policy, wanted)
            return list(check_plan(context, plan, snapshot, situation, PERSON)[1])
    except (UsageError, Refused) as error:
        return [Refusal(code="", sentence=str(error))]
    if not isinstance(request, api.OnRun):
        return []
    run = context.runs.get(RunId(request.run))
    if run is None or run.state not in STATES_NEEDED[route.name]:
        return [Refusal(code="", sentence=f"the run is {run.state if run else 'unknown'}")]
    return list(approval_refusals(context, run)) if route is api.APPROVE else []


async def dry_run_in_background(context: Context, message: dict[str, Any]) -> list[Refusal]:
    """Like `dry_run`, but a large fleet's plan is made in a worker process."""
    try:
        request = read_message(message)[1]
        if not isinstance(request, api.Planning):
            return dry_run(context, message)
        wanted, snapshot, situation = _planner_input(context, request)
        plan = await context.ports.compute.run(make_plan, snapshot, context.policy, wanted, can_wait=True)
        return list(check_plan(context, plan, snapshot, situation, PERSON)[1])
    except (UsageError, Refused) as error:
        return [Refusal(code="", sentence=str(error))]


def _planner_input(context: Context, request: api.Planning) -> tuple[PlanRequest, Snapshot, GuardContext]:
    wanted = plan_request(context, request, PERSON)
    snapshot, situation = view_after_superseding((), context, wanted, context.judgement)
    objects = objects_in_ledger(context, wanted) if wanted.run_kind.removes_objects else snapshot.objects
    return wanted, snapshot_for_request(snapshot, context, wanted, objects), situation
