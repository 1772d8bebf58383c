"""Carries out operators' commands that plan, start, approve, abort or resume a run, and dispatches all other commands.

For example, `failover drain east` first calls `plan`, and calls `start` with the plan's hash once the person agrees. The same
code runs in the controller and in a CLI command that works without one.

A `verb` is a command handler: it takes the request and the caller, and returns plain data or raises `Refused`. `taken` holds
the unfinished runs that a new run supersedes, which must stop first.
"""

import asyncio
import json
from collections import deque
from collections.abc import Callable
from contextlib import AsyncExitStack
from dataclasses import replace
from typing import Any

from failover.controller.decisions.checked_plan import (
    CheckedPlan,
    approval_refusals,
    check_plan,
    expected_outcome,
    loss_to_accept,
    require_accepted_loss,
    store_space_refusals,
)
from failover.controller.decisions.conflicting_runs import (
    describe_intervening_run,
    with_last_run,
    with_orphaned_runs,
)
from failover.controller.decisions.deploying import (
    LiveObjectCache,
    ObjectReadings,
    release_needs_saving,
    retries_failed_version,
    save_release,
    snapshot_for_request,
)
from failover.controller.decisions.hold_commands import find_domain
from failover.controller.decisions.leaving import leave
from failover.controller.decisions.missing_permissions import check_deploy_permissions
from failover.controller.decisions.open_run import open_run
from failover.controller.decisions.override_hints import (
    OverrideHint,
    PlanAndRefusals,
    find_overrides,
    notes_on_overrides,
    override_command,
)
from failover.controller.decisions.permissions import (
    require_no_adoption,
    require_own_applications,
    why_not_permitted,
)
from failover.controller.decisions.plan_requests import plan_request
from failover.controller.decisions.proposed_policy import proposed_policy, snapshot_under
from failover.controller.decisions.removing import (
    deletion_needs_saving,
    read_owned_objects,
    rows_to_remove,
    saving_deletion_order,
)
from failover.controller.decisions.single_probe import ProbeWithResult, citations, judge_once, probe_once
from failover.controller.decisions.superseding import (
    request_of,
    superseding,
    taken_over_by,
    view_after_superseding,
    with_superseding_notes,
)
from failover.controller.decisions.verbs import Verbs, verb
from failover.controller.runs.runner import Runner
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.controller.state.secret_bodies import require_secrets
from failover.controller.state.unanswered_objects import read_back_unanswered
from failover.controller.status.rto_estimates import estimate_rtos
from failover.controller.status.survivability import survivability_row
from failover.controller.watches.object_watch import read_target_objects
from failover.execution.guards.admission import check_applications, check_run, is_automatic, with_overridden
from failover.execution.guards.rules import override_error, refuse
from failover.execution.runs.outcome import differs
from failover.execution.runs.step_gate import is_superseded, steps_after_a_restore
from failover.model import api
from failover.model.accepted_loss import database_moves, require_no_further_loss
from failover.model.codec import DecodeError, from_plain, to_plain
from failover.model.errors import Refused, UsageError
from failover.model.ids import ClusterName, RunId
from failover.model.journal import AbortRequested, Entry, Run, RunApproved, RunResumed, RunState
from failover.model.observation import ProbeDefinition
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.reasons import Refusal
from failover.model.text import one_line
from failover.model.verdict import Judgement
from failover.planner import blast_radius, check_assumptions, planned_loads
from failover.planner import plan as make_plan
from failover.planner.remaining import remaining_changes

SHOWN_DRAINS_MAX = 4


class Commands:
    """Handles the commands about runs, and passes the remaining commands to the handlers in `others`.

    `alone` means that no controller is running, so health verdicts come from a single local probe.
    """

    def __init__(
        self,
        context: Context,
        runner: Runner,
        definitions: Callable[[], tuple[ProbeDefinition, ...]],
        others: Verbs,
        *,
        alone: bool = False,
    ) -> None:
        self._context = context
        self._runner = runner
        self._definitions = definitions
        self._alone = alone
        self._live_objects = LiveObjectCache(context)
        self._shown_drains: deque[Plan] = deque(maxlen=SHOWN_DRAINS_MAX)
        self.verbs: Verbs = {
            **verb(api.PLAN, self.plan),
            **verb(api.SURVIVABILITY, self.survivability),
            **verb(api.LEAVE, self.leave),
            **verb(api.START, self.start),
            **verb(api.APPLY, self.apply),
            **verb(api.APPROVE, self.approve),
            **verb(api.ABORT, self.abort),
            **verb(api.RESUME_RUN, self.resume_run),
            **others,
        }

    async def execute(self, route: api.Route[Any], request: api.Request, caller: Caller) -> api.Data:
        """Carry out one command. Raises UsageError, Refused, StoreError."""
        if route.name not in self.verbs:
            raise UsageError(f"there is no command {route.name!r}; there are {', '.join(sorted(self.verbs))}")
        if not caller.actor:
            raise UsageError("the request does not name the user who sent the command")
        if isinstance(request, api.Said):
            if problem := api.reason_problem(request.reason):
                raise UsageError(problem)
            request = replace(request, reason=one_line(request.reason))
        return await self.verbs[route.name](request, replace(caller, actor=one_line(caller.actor)))

    # -- plans ---------------------------------------------------------------------------------------------------------

    async def plan(self, request: api.Planning, caller: Caller) -> api.Data:
        found = await self._prepare(request, caller)
        shown = self._plan_response(found.plan, found.refusals, request)
        if found.plan.run_kind is RunKind.DRAIN:
            self._shown_drains.append(found.plan)
        if found.not_permitted:
            shown["not_permitted"] = found.not_permitted
            shown["notes"].append(found.not_permitted)
            shown["expected_outcome"]["next_command"] = ""
        return {
            **shown,
            **loss_to_accept(found.plan, request),
            "notes": [*shown["notes"], *found.rights.warnings],
            "differs": differs(found.plan, unread={one.cluster for one in found.rights.lacking}),
            "override_command": found.command,
            "also_overridden": list(found.also_overridden),
            "last_run": next(reversed(self._context.runs), ""),
            "missing_rights": to_plain(found.rights.lacking),
        }

    async def survivability(self, request: api.Surviving, caller: Caller) -> api.Data:
        """Forecast the loss of each domain, from the fleet's current state."""
        context = self._context
        await self._refresh()
        namespaces = {one.ref.namespace for own in context.policy.applications for one in own.workloads}
        await context.observed.workload_lists.refresh(context.policy, namespaces)
        proposed = await proposed_policy(context, request.policy) if request.policy else None
        if proposed is None:
            await context.step_templates.refresh(context.policy)
        await context.backup_reports.refresh_briefly(context.policy)
        await context.obstacle_checks.refresh_briefly(context.policy)
        judgement = await self._judgement()
        policy, snapshot = proposed or context.policy, context.snapshot(judgement)
        domains = [find_domain(policy.fleet, text) for text in request.domains]
        snapshot = await snapshot_under(context, proposed, snapshot) if proposed else snapshot
        result = await context.survivability(
            domains, pairs=request.pairs, snapshot=snapshot, policy=policy, is_proposed=bool(proposed)
        )
        return await context.ports.compute.forecast(survivability_row, result, estimate_rtos(context, policy))

    async def leave(self, request: api.Leaving, caller: Caller) -> api.Data:
        """Whether a cluster may leave the fleet. Changes nothing."""
        await self._refresh()
        return leave(self._context, request)

    async def start(self, request: api.Starting, caller: Caller) -> api.Data:
        """Plan again, and start only if the plan still matches the `hash` that the person saw.

        A plan that supersedes another run is instead remade after that run stops, to account for the run's last changes.
        """
        found = await self._prepare(request, caller)
        require_accepted_loss(found.plan, request)
        taken = (
            ()
            if found.refusals
            else taken_over_by(found.plan, self._context, plan_request(self._context, request, caller.actor))
        )
        require_own_applications(caller.user, found.plan, taken)
        require_no_adoption(caller.user, found.plan, self._context.policy)
        if taken:
            async with superseding(
                self._context, found.plan, taken, caller.actor, self._runner.start_drivers
            ):
                found = await self._prepare(request, caller, taken)
                require_own_applications(caller.user, found.plan)
                found.require_allowed()
                require_accepted_loss(found.plan, request)
                return await self._open(found.plan, found.asked, request, caller, taken)
        plan = self._with_shown_verdicts(found.plan, request.hash)
        if request.hash and plan.hash != request.hash:
            sentence = f"the fleet changed since this plan was shown{describe_intervening_run(self._context, found.plan, request.last_run)}; review the new plan"
            raise Refused([refuse("stale-plan", sentence, f"now={found.plan.short_hash}")])
        found.require_allowed()
        return await self._open(plan, found.asked, request, caller)

    def _with_shown_verdicts(self, plan: Plan, shown_hash: str) -> Plan:
        """The plan with the verdicts that the person saw for a drain's sources, which flap in a partial outage.

        A drain does not rest on them, and the guards judge by the current verdicts.
        """
        shown = next((dict(one.verdicts) for one in self._shown_drains if one.hash == shown_hash), None)
        if shown is not None:
            kinds = (
                (name, shown.get(name, kind) if name in plan.sources else kind)
                for name, kind in plan.verdicts
            )
            plan = replace(plan, verdicts=tuple(kinds))
        return plan

    async def apply(self, request: api.Applying, caller: Caller) -> api.Data:
        """Carry out a plan from a file, if all of its assumptions still hold."""
        self._context.releases.offer_secrets(request.secrets)
        try:
            plan: Plan = from_plain(Plan, request.plan)
        except DecodeError as error:
            raise UsageError(f"this version of failover cannot read the plan: {error}") from None
        if not caller.confirms_plan(request.hash, plan.hash):
            raise UsageError(
                "this plan was edited after it was made (its hash does not match); make a new one"
            )
        if plan.hypothetical:
            sentence = "this is a what-if plan (`--assume-down`); it cannot be executed"
            raise Refused([refuse("hypothetical", sentence)])
        if wrong := override_error(plan.overrides):
            raise UsageError(wrong)
        context = self._context
        inside: set[ClusterName] = set()
        if plan.run_kind is not RunKind.REBALANCE and not plan.run_kind.about_applications:
            domain = find_domain(self._context.policy.fleet, str(plan.domain))
            inside = {entry.name for entry in context.policy.fleet.clusters_in(domain)}
        if not set(plan.sources) <= inside:
            raise UsageError(
                f"this plan lists {', '.join(plan.sources)} as the clusters of {plan.domain}, which "
                "does not match the policy: it was made for another fleet"
            )
        taken = taken_over_by(plan, context, request_of(plan))
        require_own_applications(caller.user, plan, taken)
        require_no_adoption(caller.user, plan, context.policy)
        async with superseding(context, plan, taken, caller.actor, self._runner.start_drivers):
            return await self._apply_now(plan, request, caller, taken)

    async def _apply_now(
        self, plan: Plan, request: api.Applying, caller: Caller, taken: tuple[Run, ...]
    ) -> api.Data:
        """Check that a saved plan equals a plan made now and passes the guards, then open its run. Raises Refused."""
        context = self._context
        await self._refresh()
        await self._check_obstacles(request_of(plan))
        asked = await self._ask(plan.sources)
        judgement, objects = await self._judgement(), await self._read_objects(request_of(plan))
        snapshot, situation = view_after_superseding(taken, context, request_of(plan), judgement)
        snapshot = snapshot_for_request(snapshot, context, request_of(plan), objects)
        stale = check_assumptions(plan, snapshot, context.policy)
        if stale is not None:
            raise Refused([with_last_run(stale, context, plan)])
        fresh = await context.ports.compute.run(make_plan, snapshot, context.policy, request_of(plan))
        fresh = check_applications(fresh, situation, actor=caller.actor, busy=snapshot.busy)
        if fresh.hash != plan.hash:
            sentence = "this plan is out of date: its assumptions still hold, but a plan made now would differ; review a new plan"
            raise Refused(
                [refuse("stale-plan", sentence, f"plan={plan.short_hash}", f"now={fresh.short_hash}")]
            )
        require_no_further_loss(database_moves(plan), fresh)
        if lacking := (await check_deploy_permissions(context, request_of(plan))).refusal:
            raise Refused([lacking])
        if refusals := (
            *check_run(fresh, situation, actor=caller.actor),
            *store_space_refusals(context, fresh),
        ):
            raise Refused(refusals)
        fresh = with_overridden(fresh, situation, actor=caller.actor)
        return await self._open(fresh, asked, request, caller, taken)

    async def _prepare(
        self, request: api.Planning, caller: Caller, taken: tuple[Run, ...] = ()
    ) -> CheckedPlan:
        """Read the fleet, plan, and ask the guards."""
        if request.kind in (RunKind.DEPLOY, RunKind.PRUNE) and not is_automatic(caller.actor):
            await self._context.releases.read_files()
        wanted = plan_request(self._context, request, caller.actor)
        await self._refresh()
        if wanted.run_kind in (RunKind.DRAIN, RunKind.FAILBACK):
            await self._context.step_templates.refresh_briefly(self._context.policy)
        await self._check_obstacles(wanted)
        if wanted.by_person:
            await self._context.backup_reports.refresh_briefly(self._context.policy)
        await require_secrets(self._context, wanted, request.secrets, only_shown=request.looks)
        asked = await self._ask(wanted.sources) if not wanted.assume_down else ()
        judgement = await self._judgement()
        permissions = await check_deploy_permissions(self._context, wanted)
        starts = isinstance(request, api.Starting)
        if starts:
            await read_back_unanswered(self._context)
        seen = isinstance(request, api.Starting) and bool(request.hash)
        objects = await self._read_objects(wanted, seen=seen, keep=not starts)
        if self._context.judgement.warm_up is None:  # a silent cluster may have held the look up for seconds
            judgement = self._context.judgement

        async def plan_with(overrides: tuple[str, ...]) -> PlanAndRefusals:
            plan, refusals = await self._check(
                replace(wanted, overrides=overrides),
                judgement,
                caller.actor,
                taken,
                objects,
                read_only=request.looks and not starts,
            )
            if self._alone and not starts:  # without a controller, only the start takes the lease
                refusals = tuple(one for one in refusals if one.code != "lease")
            return plan, refusals

        def forbids(plan: Plan) -> str:
            superseded = taken_over_by(plan, self._context, replace(wanted, overrides=plan.overrides))
            return why_not_permitted(self._context, caller.user, request, plan, superseded)

        plan, refusals = await plan_with(wanted.overrides)
        hint = OverrideHint()
        if permissions.refusal is not None:
            refusals = (permissions.refusal, *refusals)
        elif caller.unled and (orphaned := with_orphaned_runs((plan, refusals), self._context)):
            plan, refusals = orphaned
        elif not plan.hypothetical:
            hint = await find_overrides((plan, refusals), wanted.overrides, plan_with, forbids)
        suggested = replace(request, discard=True) if hint.discards else request
        command = override_command(wanted.run_kind, suggested, hint.rules) if hint.rules else ""
        return CheckedPlan(
            plan=plan,
            refusals=refusals,
            asked=asked,
            command=command,
            also_overridden=hint.reasons,
            rights=permissions,
            not_permitted=hint.not_permitted,
        )

    async def _check(
        self,
        wanted: PlanRequest,
        judgement: Judgement,
        actor: str,
        taken: tuple[Run, ...],
        objects: ObjectReadings,
        *,
        read_only: bool,
    ) -> PlanAndRefusals:
        """Make a plan and check the guards. `read_only`: ignore runs in progress, for `get` and `diff`."""
        context = self._context
        snapshot, situation = view_after_superseding(taken, context, wanted, judgement)
        snapshot = snapshot_for_request(snapshot, context, wanted, objects)
        plan = await context.ports.compute.run(
            make_plan, snapshot, context.policy, wanted, can_wait=read_only or bool(wanted.assume_down)
        )
        plan, refusals = check_plan(context, plan, snapshot, situation, actor, read_only=read_only)
        return with_superseding_notes(plan, (*taken, *taken_over_by(plan, context, wanted))), refusals

    async def _refresh(self) -> None:
        """Read clusters and zones now. A source that does not answer keeps its last inventory."""
        context = self._context
        if context.policy.databases:
            await asyncio.gather(context.observed.refresh_all(context.policy), context.databases.refresh())
        else:
            await context.observed.refresh_all(context.policy)

    async def _check_obstacles(self, wanted: PlanRequest) -> None:
        """Only a planned move waits for these checks. A failback is none if it ends a drill, or may end failures."""
        context = self._context
        is_calm_return = (
            wanted.run_kind is RunKind.FAILBACK and wanted.by_person and not context.services.failing()
        )
        is_switchover = wanted.run_kind is RunKind.SWITCH and not (
            wanted.accepts_loss or context.services.failing()
        )
        if is_calm_return or is_switchover or wanted.run_kind in (RunKind.DRAIN, RunKind.REBALANCE):
            await context.obstacle_checks.refresh_briefly(context.policy)

    async def _read_objects(
        self, wanted: PlanRequest, *, seen: bool = False, keep: bool = False
    ) -> ObjectReadings:
        """Read the current state of the objects that a deploy or removal affects."""
        if wanted.run_kind.removes_objects:
            return await read_owned_objects(self._context, rows_to_remove(self._context, wanted))
        if self._alone and wanted.run_kind is not RunKind.DEPLOY and not wanted.run_kind.about_names:
            await read_target_objects(self._context, wanted.sources)
        return await self._live_objects.read(wanted, seen=seen, keep=keep)

    async def _ask(self, clusters: tuple[ClusterName, ...]) -> tuple[ProbeWithResult, ...]:
        return await probe_once(self._context.ports, self._definitions(), clusters)

    async def _judgement(self) -> Judgement:
        """Return the clusters' health verdicts: the vantages' if the controller has warmed up, else from one local probe."""
        context = self._context
        if context.judgement.warm_up is None:
            return context.judgement
        return await judge_once(context, self._definitions())

    async def _open(
        self,
        plan: Plan,
        asked: tuple[ProbeWithResult, ...],
        request: api.Said,
        caller: Caller,
        taken: tuple[Run, ...] = (),
    ) -> api.Data:
        """Save the version to deploy or the deletion request, and open a run if one is needed."""
        actor, ids, news = caller.actor, [run.id for run in taken], self._needs_saving(plan)
        async with AsyncExitStack() as saved:
            if (news or not plan.is_empty) and plan.run_kind.removes_objects:
                await saved.enter_async_context(saving_deletion_order(self._context, plan, actor))
            elif news or not plan.is_empty:
                await save_release(self._context, plan, actor)
            # A failback without steps still records that everything has returned.
            if plan.is_empty and not plan.reverts and not retries_failed_version(self._context, plan):
                return {
                    **self._plan_response(plan, (), request),
                    "run": None,
                    "took_over": ids,
                    "owes_more": news,
                }
            # Before the run opens: a large plan would hold up its first changes. `brief`: who asks has seen it.
            shown = (
                expected_outcome(plan, (), request)
                if caller.brief
                else self._plan_response(plan, (), request)
            )
            run_id = await open_run(
                self._context,
                plan,
                actor=actor,
                reason=request.reason,
                cited=citations(actor, asked),
                superseded=ids,
                beside=lambda run: caller.receipt({**shown, "run": run, "took_over": ids}),
            )
        self._runner.start_drivers()
        return {**shown, "run": run_id, "took_over": ids}

    def _plan_response(self, plan: Plan, refusals: tuple[Refusal, ...], request: api.Said) -> api.Data:
        observed = self._context.observed
        rest = remaining_changes(plan, observed.inventories, observed.zones)
        loads = planned_loads(self._context.snapshot(), self._context.policy, plan)
        return {
            **expected_outcome(plan, refusals, request),
            **({"remaining": json.loads(rest.to_json())} if rest != plan else {}),
            "plan": json.loads(plan.to_json()),
            "hash": plan.hash,
            "empty": plan.is_empty,
            "owes_more": self._needs_saving(plan),
            "refusals": to_plain(refusals),
            "blast_radius": list(blast_radius(replace(plan, steps=rest.steps), self._context.policy)),
            "notes": notes_on_overrides(plan),
            "loads": {name: to_plain(rows) for name, rows in loads.items()},
        }

    def _needs_saving(self, plan: Plan) -> bool:
        """Whether the plan must be recorded even if it changes nothing now."""
        if plan.run_kind.removes_objects:
            return deletion_needs_saving(self._context, plan)
        return release_needs_saving(self._context, plan)

    # -- runs ----------------------------------------------------------------------------------------------------------

    def _find_run(self, request: api.OnRun) -> Run:
        run = self._context.runs.get(RunId(request.run))
        if run is None:
            raise UsageError(f"there is no run {request.run!r}")
        return run

    async def approve(self, request: api.Approving, caller: Caller) -> api.Data:
        """Approve a waiting run, after all checks are made again."""
        run, context = self._find_run(request), self._context
        if run.state is not RunState.AWAITING_APPROVAL:
            raise UsageError(f"run {run.id} is {run.state}: only a run that awaits approval can be approved")
        if not caller.confirms_plan(request.hash, run.plan.hash):
            raise Refused(
                [refuse("stale-plan", "the run's plan has changed since it was shown; review it again")]
            )
        await self._refresh()
        if refusals := approval_refusals(context, run):
            raise Refused(refusals)
        approved = RunApproved(actor=caller.actor, reason=request.reason)
        return await self._journal_run_command(run, caller, [approved], state="running")

    async def _journal_run_command(
        self, run: Run, caller: Caller, events: list[Entry], **said: str
    ) -> api.Data:
        """Journal a person's approval, abort or resumption of a run."""
        answer = {"run": run.id, **said}
        await self._context.append([*((run.id, one) for one in events), *caller.receipt(answer)])
        self._runner.start_drivers()
        return answer

    async def abort(self, request: api.OnRun, caller: Caller) -> api.Data:
        run = self._find_run(request)
        if run.state.final:
            sentence = f"run {run.id} is over ({run.state}), so there is nothing to abort"
            raise Refused([Refusal(code="run-ended", sentence=sentence, evidence=(run.sentence,))])
        if run.abort is not None and is_superseded(run):
            note = f"the run is already stopping, at the request of {run.abort.actor}: {run.abort.reason}"
            return {"run": run.id, "state": "aborting", "note": note}
        events: list[Entry] = [AbortRequested(actor=caller.actor, reason=request.reason)]
        if run.state is RunState.AWAITING_APPROVAL:
            events.insert(0, RunResumed(actor=caller.actor))
        note = (
            "DNS has changed already, and the abort does not undo that: the run stops at its next safe point"
            if run.dns_written
            else "the run stops waiting for the old writer to rejoin. The abort does not undo the old writer's "
            "new replication settings, so it may still become a standby database"
            if run.role_written and run.plan.run_kind is RunKind.REJOIN
            else "a database member was already told to change its role, so the run continues until that change completes or times out"
            if run.role_written
            else "a step has begun a promotion, and the abort does not undo that: the run stops before it changes DNS"
            if run.promoted
            else "the workload was already started on its restored volumes, so the run still sends the clients there"
            if steps_after_a_restore(run)
            else "its steps stay pending, and start again: give a step up with `failover step skip`"
            if any(step.is_in_owed_run for step in run.plan.team_steps)
            else "its steps do not run"
            if run.plan.run_kind is RunKind.OWED_STEPS
            else "the run stops before it changes DNS"
        )
        return await self._journal_run_command(run, caller, events, state="aborting", note=note)

    async def resume_run(self, request: api.OnRun, caller: Caller) -> api.Data:
        """Resume a halted run; without a controller also one that a dead controller left running."""
        self._context.releases.offer_secrets(request.secrets)
        run = self._find_run(request)
        left_running = self._alone and run.state is RunState.RUNNING
        if run.state is not RunState.HALTED and not left_running:
            raise UsageError(f"run {run.id} is {run.state}: only a halted run can be resumed")
        return await self._journal_run_command(run, caller, [RunResumed(actor=caller.actor)], state="running")
