"""Handles the commands `drill plan`, `drill run` and `drill stop`. Scheduled drills use the same handlers.

A drill rehearses an outage: it drains a domain such as region `east`, measures the effect on clients, and fails back. This
module checks that the drill is safe and starts the drain; `conductor.py` does the rest. A drill with `how: plan` moves nothing,
and only checks that the loss could be handled. `began` is the drill's first journal entry, which describes it.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from failover.controller.decisions.hold_commands import find_domain
from failover.controller.decisions.open_run import open_run
from failover.controller.decisions.verbs import Verbs, verb
from failover.controller.drills import readiness, service
from failover.controller.drills.kept_connections import announcing, open_connections
from failover.controller.drills.standby_preflight import plan_standby_drill, shown_plan
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.execution.drills.ending import not_proven_clause
from failover.execution.drills.selection import drill_participants, first_entry_for, next_domain
from failover.execution.runs.outcome import outcome_of
from failover.forecast.team_steps import will_ask
from failover.model import api
from failover.model.codec import from_plain, to_plain
from failover.model.drills import (
    DRILL_PREFIX,
    DRILLS,
    Drill,
    DrillBegan,
    DrillEnded,
    DrillMethod,
    DrillOutcome,
    DrillTurned,
    Lag,
)
from failover.model.errors import Refused, UsageError
from failover.model.ids import Domain, VantageName
from failover.model.journal import Entry, RunState
from failover.model.plan import Plan, RunKind
from failover.model.reasons import DELETES_CLAIMS, IN_VAIN, STARTS_EMPTY, Refusal
from failover.model.text import join_abbreviated, one_line
from failover.model.values import replace, value_type
from failover.status.conditions import conditions_of
from failover.status.document import Status
from failover.status.of_controllers import standby_problems

Execute = Callable[[api.Route[Any], Any, Caller], Awaitable[api.Data]]
SENTENCE_MAX = 1000
STAYING_CAUSES = {
    STARTS_EMPTY: "no other cluster has the data on its volumes",
    DELETES_CLAIMS: "a scale-down would delete its volume claims (`whenScaled: Delete`)",
    IN_VAIN: "its move would be in vain (`failover validate --live` says why)",
}


@value_type
class CheckedDrill:
    """The result of a drill's preflight checks.

    `answer` is the response of the `plan` command. `refusals` keep the drill from starting; `faults` make a `how: plan` drill
    fail.
    """

    began: DrillBegan
    answer: api.Data
    refusals: tuple[Refusal, ...]
    faults: tuple[str, ...] = ()


@dataclass(eq=False, kw_only=True)
class DrillCommands:
    """Handlers for the drill commands; `verbs` maps each command to its handler.

    `seen` says when each vantage last reported. `validate` runs the checks of `validate --live` and returns their problems.
    `alone` means that no controller is running. `lock` is held while a drill's state changes.
    """

    context: Context
    execute: Execute
    status: Callable[[], Status]
    seen: Mapping[VantageName, float]
    validate: Callable[[], Awaitable[str]]
    alone: bool
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)

    @property
    def verbs(self) -> Verbs:
        return {
            **verb(api.DRILL_PLAN, self.plan),
            **verb(api.DRILL_RUN, self.run),
            **verb(api.DRILL_STOP, self.stop),
        }

    async def plan(self, request: api.Drilling, caller: Caller) -> api.Data:
        found = await self._preflight(request, caller)
        began = found.began
        return {
            "name": began.drill.name,
            "domain": began.domain,
            "how": began.drill.how.value,
            "hold_s": began.drill.hold_s,
            "drain": found.answer,
            "stays": list(began.stays),
            "not_proven": to_plain(began.not_proven),
            "refusals": to_plain(found.refusals),
        }

    async def run(self, request: api.Drilling, caller: Caller) -> api.Data:
        async with self.lock, announcing(self.context):
            found = await self._preflight(request, caller)
            if not found.refusals and await open_connections(self.context, found.began, self.seen):
                found = await self._preflight(request, caller)  # the fleet may have changed meanwhile
            ended = await self._immediate_result(found)
            began = replace(found.began, not_proven=()) if found.refusals else found.began
            answer = _answer(began, ended)
            await self._journal([began, *filter(None, [ended])], caller, answer)
            if ended is not None:
                return answer
            try:
                await self._start(began, found.answer)
            except Refused as error:
                ended = _refused_result(began, error.refusals)
                await self.context.append([(DRILLS, ended)])
            return _answer(began, ended)

    async def _start(self, began: DrillBegan, planned: api.Data) -> None:
        """Opens the drill's first run. Raises Refused."""
        actor = f"{DRILL_PREFIX}{began.id}"
        if began.drill.how is not DrillMethod.STANDBY:
            drain = api.Starting(**_drain_request(began), hash=planned["hash"])
            await self.execute(api.START, drain, Caller(actor=actor, brief=True))
        elif not planned["empty"]:
            plan: Plan = from_plain(Plan, planned["plan"])
            await open_run(self.context, plan, actor=actor, reason=drill_request_fields(began)["reason"])

    async def stop(self, request: api.Said, caller: Caller) -> api.Data:
        async with self.lock:
            record = self.context.journal.drills.under_way
            if record is None:
                raise Refused([Refusal(code="no-drill", sentence="no drill is under way")])
            held = ", once `failover resume` ends the pause" * (self.context.operator_state.pause is not None)
            already = " already" * (record.turned is not None)
            undo = "and fail back" if record.began.drill.how.moves_clients else "its replicas"
            answer = {
                "drill": record.id,
                "outcome": None,
                "sentence": f"the drill has{already} been told to stop {undo}{held}",
            }
            reason = f"{caller.actor} stopped the drill" + f": {request.reason}" * bool(request.reason)
            await self._journal(
                [DrillTurned(id=record.id, outcome=DrillOutcome.STOPPED, reason=reason)], caller, answer
            )
            return answer

    async def _journal(self, events: list[Entry], caller: Caller, answer: api.Data) -> None:
        await self.context.append([*((DRILLS, one) for one in events), *caller.receipt(answer)])

    async def _immediate_result(self, found: CheckedDrill) -> DrillEnded | None:
        """Returns the result of a drill that is refused or only plans. None if the drill needs a run."""
        began = found.began
        if found.refusals:
            return _refused_result(began, found.refusals)
        if began.drill.how is not DrillMethod.PLAN:
            return None
        faults = "; ".join(filter(None, (*found.faults, await self.validate())))
        planned: Plan = from_plain(Plan, found.answer["plan"])
        plan = "a complete plan"
        if any(one.code in MANUAL_MOVE_CODES for one in outcome_of(planned).missing):
            plan = (
                "a failover plan that needs a person to move a database writer, a CronJob or a workload with "
                "`writers: single`"
            )
        elif any(map(will_ask, planned.team_steps)):
            plan = "a failover plan in which a step asks a person"
        passed = f"for the loss of {began.domain} there is {plan}. Every cluster, zone and database passes the live check"
        outcome = DrillOutcome.FAILED if faults else DrillOutcome.PASSED
        sentence = one_line(faults or passed, SENTENCE_MAX) + not_proven_clause(began)
        return DrillEnded(id=began.id, outcome=outcome, sentence=sentence)

    async def _preflight(self, request: api.Drilling, caller: Caller) -> CheckedDrill:
        """Plan the drill, and collect the reasons why it must not start. Raises UsageError."""
        context = self.context
        if self.alone:
            raise UsageError("a drill needs a running controller to measure it and to fail back")
        drill, history = _find_drill(context, request.name), context.journal.drills
        if older := readiness.older_controllers(context, drill):
            raise UsageError(
                f"upgrade controller {join_abbreviated(older)} first: its version does not know `how: standby`"
            )
        domain = find_domain(context.policy.fleet, request.domain or next_domain(drill, history))
        if str(domain) not in drill.domains:
            raise UsageError(
                f"{domain} is not a domain of drill {drill.name}; its domains are {join_abbreviated(drill.domains)}"
            )
        moves, stays = drill_participants(
            drill, caller.actor, domain, context.policy, context.databases.states(context.now())
        )
        began = first_entry_for(drill, str(domain), context.policy, context.now().wall, context.journal.head)
        began = replace(began, actor=caller.actor, reason=request.reason, moves=moves, stays=stays)
        if drill.how is DrillMethod.STANDBY:
            return await self._check_standby(began, domain, request)
        return await self._check_move(began, domain)

    async def _check_standby(self, began: DrillBegan, domain: Domain, request: api.Drilling) -> CheckedDrill:
        context = self.context
        await context.backup_reports.refresh_briefly(context.policy)
        began, plan, own = await plan_standby_drill(context, began, domain)
        conditions = conditions_of(self.status(), context.now().wall.timestamp())
        refusals = self._other_drill() or [
            *readiness.fleet_state_refusals(context, began.drill, plan, conditions),
            *own,
        ]
        return CheckedDrill(began=began, answer=shown_plan(plan, request), refusals=_first_of_each(refusals))

    def _other_drill(self) -> list[Refusal]:
        other = self.context.journal.drills.under_way
        return [Refusal(code="drill", sentence=f"drill {other.id} is under way")] if other else []

    async def _check_move(self, began: DrillBegan, domain: Domain) -> CheckedDrill:
        context, drill, moves = self.context, began.drill, began.moves
        plans, planner = drill.how is DrillMethod.PLAN, Caller(actor=f"{DRILL_PREFIX}{began.id}")
        # A person's what-if, since a loss is answered in every mode by somebody.
        loss = api.Planning(assume_down=[began.domain], applications=drill.applications, looks=True)
        answer = await (
            self.execute(api.PLAN, loss, Caller(actor="drill"))
            if plans
            else self.execute(api.PLAN, api.Planning(**_drain_request(began)), planner)
        )
        plan: Plan = from_plain(Plan, answer["plan"])
        if not plans and (staying := _staying(plan, moves)):
            # One such application must not keep the drill from testing the others.
            others = tuple(name for name in moves if name not in staying)
            stays = (*began.stays, *staying.values())
            return await self._check_move(replace(began, moves=others, stays=stays), domain)
        await context.step_templates.refresh(context.policy)
        (outcome,) = (await context.survivability([domain])).outcomes
        unsurvived, refusals = list(readiness.survivability_refusals(outcome, moves)), self._other_drill()
        status, moved = self.status(), moves if plans else [one.application for one in plan.applications]
        not_proven = tuple(service.not_proven(context, began, moved))
        began = replace(began, lags=tuple(self._lags(plan)), not_proven=not_proven)
        failing = list(service.failing_cluster_refusals(context, moved))
        unmeasured = list(readiness.measurement_refusals(context, began, moved, self.seen))
        conditions = conditions_of(status, context.now().wall.timestamp())
        if plans:
            missing = (one.sentence for one in outcome_of(plan).missing if one.code not in MANUAL_MOVE_CODES)
            objectives = (one.name for one in context.policy.applications if one.rto_s)
            unkept = (
                f"the recovery time (rto) of {one} cannot be measured, because no test "
                "request can show that the application serves clients"
                for one in objectives
                if not began.can_prove(one)
            )
            found = (*failing, *unsurvived, *readiness.paging_refusals(conditions), *unmeasured)
            faults = (*(one.sentence for one in found), *missing, *standby_problems(status), *unkept)
            return CheckedDrill(began=began, answer=answer, refusals=tuple(refusals), faults=faults)
        if not refusals:
            refusals += (*failing, *readiness.fleet_state_refusals(context, drill, plan, conditions))
            refusals += (*_plan_refusals(began, plan, answer), *unsurvived, *unmeasured)
            refusals += readiness.step_refusals(context, began, plan)
            refusals += readiness.release_refusals(context.snapshot(), context.policy, plan)
        return CheckedDrill(began=began, answer=answer, refusals=_first_of_each(refusals))

    def _lags(self, plan: Plan) -> Iterator[Lag]:
        """Yield the current replication lag of each database whose primary the plan moves."""
        now = self.context.now()
        for move in (part.database for part in plan.applications if part.database is not None):
            if move.target is not None and move.target != move.source and not plan.hypothetical:
                database = self.context.policy.database(move.database)
                seconds = self.context.databases.state(database, now).lag_s(move.target, now)
                yield Lag(database=database.name, rpo_s=database.rpo_s, seconds=seconds and round(seconds, 1))


MANUAL_MOVE_CODES = ("no-writer", "single-writer", "accept-loss", "runs-twice", "manual")
"""Codes for primaries, single writers and CronJobs that only a person moves after a loss. They do not fail a `how: plan` drill."""


def drill_request_fields(began: DrillBegan) -> api.Data:
    """Returns the request fields that a drill's drain and failback share."""
    reason = f"drill {began.drill.name}" + f": {began.reason}" * bool(began.reason)
    return {
        "kind": RunKind.DRAIN.value,
        "domain": began.domain,
        "applications": began.moves,
        "reason": one_line(reason, api.REASON_MAX),
    }


def _drain_request(began: DrillBegan) -> api.Data:
    return {**drill_request_fields(began), "keep_running": began.drill.how is DrillMethod.TRAFFIC}


def _staying(plan: Plan, moves: Collection[str]) -> dict[str, str]:
    """The applications among `moves` that the drain cannot move, or only by losing data, each with a sentence."""
    return {
        part.application: f"{part.application} stayed, because {STAYING_CAUSES[refusal.code]}"
        for part in plan.applications
        if part.application in moves
        for refusal in (part.left_out, *part.held_back)
        if refusal is not None and refusal.code in STAYING_CAUSES
    }


def _plan_refusals(began: DrillBegan, plan: Plan, answer: api.Data) -> Iterator[Refusal]:
    if not began.moves or (
        plan.is_empty and outcome_of(plan).state is RunState.DONE and not answer["refusals"]
    ):
        why = "; ".join(began.stays) or f"none of its applications runs in {began.domain}"
        yield Refusal(code="nothing-moves", sentence=f"the drill has nothing to move: {why}")
        return
    yield from (replace(from_plain(Refusal, one), overridable=False) for one in answer["refusals"])
    if not answer["refusals"] and (outcome := outcome_of(plan)).state is not RunState.DONE:
        yield Refusal(
            code="incomplete", sentence=f"the drill's drain plan is not complete: {outcome.summary}"
        )


def _first_of_each(refusals: list[Refusal]) -> tuple[Refusal, ...]:
    return tuple({one.code: one for one in reversed(refusals)}.values())[::-1]


def _find_drill(context: Context, name: str) -> Drill:
    drills = {one.name: one for one in context.policy.drills}
    if name in drills or (not name and len(drills) == 1):
        return drills[name] if name else next(iter(drills.values()))
    there = f"available drills: {join_abbreviated(drills)}" if drills else "the policy defines no drills"
    raise UsageError(
        f"there is no drill {name!r}; {there}" if name or not drills else f"name a drill; {there}"
    )


def _refused_result(began: DrillBegan, refusals: tuple[Refusal, ...]) -> DrillEnded:
    sentence = one_line("; ".join(one.sentence for one in refusals), SENTENCE_MAX)
    return DrillEnded(id=began.id, outcome=DrillOutcome.REFUSED, sentence=sentence)


def _answer(began: DrillBegan, ended: DrillEnded | None) -> api.Data:
    if ended is None:
        does = {
            DrillMethod.TRAFFIC: "moves the clients away from",
            DrillMethod.STANDBY: "starts the standby in",
        }.get(began.drill.how, "drains")
        return {"drill": began.id, "outcome": None, "sentence": f"the drill {does} {began.domain}"}
    return {"drill": began.id, "outcome": ended.outcome.value, "sentence": ended.sentence}
