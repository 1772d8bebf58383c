"""Measures how a drill affects clients that keep a connection open, and so do not follow a DNS change.

Before traffic moves, the controller announces the drill, and the vantages open such long-lived (`kept`) connections. An `order`
is the instruction that tells them which connections to hold. They report how many requests on each connection succeed and fail.
"""

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager

from failover.controller.drills.clients import Switchovers, mono_of, sample_max_age_s
from failover.controller.state.context import Context
from failover.execution.drills.fold import DrillRecord
from failover.execution.drills.keep_alive import kept_requests, with_more_failures
from failover.model.drills import DrillBegan
from failover.model.ids import VantageName
from failover.model.journal import Run
from failover.model.kept_connections import KeptOrder, KeptRequests
from failover.model.steps import ChangeRecordsStep
from failover.probes import Dialer, build_kept_targets

OPEN_TIMEOUT_S, POLL_EVERY_S = 5.0, 0.1
"""A vantage hears of a new order within a second. An older vantage never answers it, and delays a drill by `OPEN_TIMEOUT_S`."""


def order_id(context: Context) -> str:
    """Return the id of the current order. It names the previous drill, because a drill has no id until it begins."""
    history = context.journal.drills
    record = history.under_way
    before = (one for one in reversed(history.drills) if not record or one.first_entry < record.first_entry)
    return next((f"after {one.id}" for one in before), "first")


def kept_order(context: Context) -> KeptOrder | None:
    """Returns the connections to hold open for the current or announced drill. Standby controllers derive the same from the
    journal.
    """
    record = context.journal.drills.under_way
    began = record.began if record is not None else context.kept_counts.announced
    if began is None or not began.drill.how.moves_clients:
        return None
    every = build_kept_targets(context.policy, began, context.member_targets())
    # An inferred check that proves nothing on a new connection proves nothing on a kept one.
    probed = {one.name for one in context.policy.applications if one.checked and one.data_probe is not None}
    targets = tuple(one for one in every if one.application in probed or began.can_prove(one.application))
    runs = (run for run in context.runs.values() if record and run.actor == record.actor_of_runs)
    return KeptOrder(id=order_id(context), may_open=not any(map(_has_moved, runs)), targets=targets)


def _has_moved(run: Run) -> bool:
    steps = (one for one in run.plan.steps if isinstance(one, ChangeRecordsStep))
    return run.state.final or any(run.steps[one.id].intended_at is not None for one in steps)


@asynccontextmanager
async def announcing(context: Context) -> AsyncIterator[None]:
    """On exit, withdraw the announcement that `open_connections` made. By then the drill is journaled or will not take place."""
    try:
        yield
    finally:
        context.kept_counts.announced = None


async def open_connections(context: Context, began: DrillBegan, seen: Mapping[VantageName, float]) -> bool:
    """Announces a drill, and waits until each reporting vantage has tried its connections. Returns whether it has waited.

    The drill begins afterwards, so the wait is no part of its time of recovery.
    """
    if not began.drill.how.moves_clients or not isinstance(context.ports.prober, Dialer):
        return False
    context.kept_counts.announced = began
    order, began_mono = kept_order(context), context.now().mono
    if order is None or not order.targets:
        return False
    since = began_mono - sample_max_age_s(context.policy)
    # The vantages of standby controllers learn of the drill only from the journal.
    own = context.own_vantage()
    asked = (one.name for one in context.policy.fleet.vantages if not one.controller or one.name == own)
    wanted = {(name, one.key) for name in asked if seen.get(name, since) > since for one in order.targets}
    while context.now().mono - began_mono < OPEN_TIMEOUT_S:
        if wanted <= {(one.vantage, one.target) for one in context.kept_counts.of(order.id)}:
            break
        await context.ports.clock.sleep(POLL_EVERY_S)
    return True


def measure_kept(context: Context, record: DrillRecord, runs: Sequence[Run]) -> KeptRequests | None:
    """Returns the request counts on long-lived connections.

    None if no vantage has reported any, or if an older controller could not read the journal entry that holds the result.
    """
    order = kept_order(context)
    if order is None or not runs or not all(one.reads_kept for one in context.controllers()):
        return None
    heard = None
    if series := context.kept_counts.of(order.id):
        moved = {step.application for step in runs[0].plan.steps}
        turned_home = mono_of(context, runs[1].opened_at) if runs[1:] else context.now().mono
        drained = mono_of(context, runs[0].closed_at) if runs[0].closed_at else turned_home
        until_mono = max(drained, turned_home - sample_max_age_s(context.policy))
        heard = kept_requests([one for one in order.targets if one.application in moved], series, until_mono)
    return with_more_failures(heard, record.measured.kept if record.measured else None)


def excused_failures(context: Context, record: DrillRecord, runs: Sequence[Run]) -> int:
    """How many requests on long-lived connections failed during a database's switchover, as those on new ones may."""
    switchovers, began_mono, excused = Switchovers(context, runs), mono_of(context, record.began_at), 0
    for application in record.began.moves:
        samples = context.kept_counts.samples_since(order_id(context), application, began_mono)
        excused += sum(not sample.succeeded and switchovers.covers_sample(sample) for sample in samples)
    return excused


def failures_so_far(context: Context, record: DrillRecord, runs: Sequence[Run]) -> KeptRequests | None:
    """Return the counts to journal right after the drain, or None if no request has failed.

    Zero failures prove nothing yet, because the pods have only just stopped.
    """
    kept = measure_kept(context, record, runs)
    return kept if kept is not None and kept.failed else None
