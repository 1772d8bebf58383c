"""Checks right before a change of DNS that it makes no more clients fail, by the latest probes and inventories (I56).

A plan may be minutes old by then: its source may answer again, or a cluster that it publishes may have failed.
"""

from collections.abc import Iterable, Iterator

from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.rules import refuse
from failover.execution.runs.fold import AUTOMATION
from failover.model.journal import Run
from failover.model.plan import Plan
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.records import RecordChange, ZoneChange
from failover.planner.worse_off import Comparison


def may_harm(plan: Plan, changes: Iterable[RecordChange], situation: GuardContext) -> bool:
    """Whether the answer to a loss does more than take out addresses that do not answer, which needs no comparison."""
    if not plan.run_kind.answers_loss:
        return False
    return any(situation.probes.answers(name) for name in plan.sources) or any(
        value not in item.before.answered
        or (item.before.weights and item.after.weight_of(value) > item.before.weight_of(value))
        for item in changes
        if item.before is not None
        for value in item.after.answered
    )


def harm_refusal(
    change: ZoneChange, application: Application, run: Run, situation: GuardContext
) -> Iterator[Refusal]:
    """A refusal if clearly more clients would fail. A move away from clusters that fail now and then has a floor of its own.

    The step waits, because replicas get ready and a source may fail again. Automation instead plans anew once the source
    serves: its run would keep the application from the answer to another loss.
    """
    plan, reading = run.plan, situation.readiness
    if reading.clients is None or plan.intermittent:
        return
    refusal = Comparison(
        application=application,
        clients=reading.clients,
        needs=reading.needs,
        probes=situation.probes,
        ready=reading.last_ready,
        ready_after=reading.last_ready,
        after_loss=plan.run_kind.answers_loss,
        overrides=plan.overrides,
    ).refusal((change.zone, item) for item in change.changes)
    if refusal is None:
        return
    verdicts = (situation.judgement.of_cluster(name) for name in plan.sources)
    returned = any(
        one and one.serves and situation.probes.serves(one.subject.cluster, application) for one in verdicts
    )
    stale = returned and run.actor == AUTOMATION and plan.run_kind.answers_loss
    code = "stale-plan" if stale else refusal.code
    yield refuse(code, refusal.sentence, *refusal.evidence, application=application.name)
