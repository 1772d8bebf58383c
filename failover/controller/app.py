"""The controller's startup, main loop and shutdown. `assembly.py` constructs the controller.

Each turn of the main loop (a tick) converts new probe results into health verdicts. On the leader, the tick also decides
whether to act, advances the runs and publishes the status. A "watch" is a periodic check for one kind of problem, such as DNS
drift.
"""

import asyncio
from collections.abc import Callable, Coroutine, Iterable, Iterator
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial

from failover.controller.automation.loop import AutomationLoop
from failover.controller.decisions.attaching import StoreReattachment
from failover.controller.decisions.operator_commands import Commands
from failover.controller.decisions.remote_commands import RemoteCommands, require_leader
from failover.controller.decisions.verbs import read_message
from failover.controller.drills.conductor import Conductor
from failover.controller.drills.kept_connections import kept_order
from failover.controller.leading.election import Election
from failover.controller.leading.fence_sweep import FenceSweep
from failover.controller.leading.fitness import Fitness
from failover.controller.leading.peers import Peers
from failover.controller.leading.standby import Standby
from failover.controller.notifications.dispatcher import Dispatcher
from failover.controller.own_vantage import OwnVantage
from failover.controller.pace import Pace
from failover.controller.policies.policy_in_force import ActivePolicy
from failover.controller.ports import Ports
from failover.controller.runs.halted_runs import resume_or_abort
from failover.controller.runs.resolver_checks import ResolverWatch
from failover.controller.runs.runner import Runner
from failover.controller.schedule.calendar import Calendar
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.controller.state.facts import FactFinder
from failover.controller.state.looks import Looks
from failover.controller.state.observation_queue import Inbox
from failover.controller.state.starting import is_idle_standby
from failover.controller.status.condition_watch import ConditionWatch
from failover.controller.status.databases import database_rows
from failover.controller.status.document import build_status
from failover.controller.status.drift_rows import DriftRows
from failover.controller.status.drills import drills_row
from failover.controller.status.history_rows import HistoryRows
from failover.controller.status.missed_rpos import MissedRpos
from failover.controller.status.outlook import LossOutlook
from failover.controller.status.service import ServiceRows
from failover.controller.status.traffic import add_metrics
from failover.controller.status.unserved import Unserved
from failover.controller.status.volumes import VolumeRows
from failover.controller.storage.backup_watch import BackupWatch
from failover.controller.storage.baseline_keeper import COPY_EVERY_S, BaselineKeeper
from failover.controller.storage.journal_reader import JournalReader
from failover.controller.storage.persistence import StatePersistence
from failover.controller.storage.store_upkeep import StoreOnDisk, StoreUpkeep
from failover.controller.watchdog import STALL_S
from failover.controller.watches.cause import Cause
from failover.controller.watches.drift import DRIFT_EVERY_S, DriftWatch
from failover.controller.watches.journal_heads import JournalHeadWatch
from failover.controller.watches.monitoring_gaps import MonitoringGapWatch
from failover.controller.watches.new_workloads import LIST_EVERY_S, NewWorkloadWatch
from failover.controller.watches.object_watch import ObjectWatch
from failover.controller.watches.obstacles import ObstacleWatch
from failover.controller.watches.overwritten import OverwrittenScaleWatch
from failover.controller.watches.step_templates import StepTemplateWatch
from failover.health import Inputs, judge
from failover.health.detector import forget_idle_turns
from failover.model import api
from failover.model.bursts import BurstOrder
from failover.model.codec import to_plain
from failover.model.errors import Conflict, StoreDoubt, StoreError
from failover.model.ids import ClusterName, VantageName
from failover.model.kept_connections import KeptOrder
from failover.model.observation import ProbeDefinition, VantageReport
from failover.model.packed_checks import PackedChecks
from failover.model.policy import Policy
from failover.model.ports import ReplicatedStore
from failover.model.rechecks import Look
from failover.model.time import Now
from failover.status.document import Status
from failover.status.recovery_estimates import add_estimated_misses
from failover.supervision import cancel_and_wait, start_task, unless_stray_cancellation

RESPONSE_GRACE_S = 0.3
"""The time allowed for answering `store detach` or `store attach`, after which the controller stops."""
BURSTS_EVERY_S = 0.5
DUTIES_PER_S = 200.0
"""The rate, in applications per second, at which the controller recomputes which clusters should serve them."""
Loop = Coroutine[None, None, None]


@dataclass(eq=False, kw_only=True)
class Controller:
    """One controller and its parts. `serve()` runs all of them, `run()` only those that probe, reach verdicts, lead and act.

    `in_force` holds the current policy, `decider` responds to outages, `calendar` runs schedules and `conductor` runs drills.
    `store_moved` is set when the controller must switch to another store, and `way_back` returns a detached store to etcd.
    `listener_causes` lists problems of the process's listeners. `alone` means that the controller exists for one CLI command.
    """

    context: Context
    inbox: Inbox
    peers: Peers
    fitness: Fitness
    journal_reader: JournalReader
    standby: Standby
    election: Election
    vantage: OwnVantage
    in_force: ActivePolicy
    decider: AutomationLoop
    runner: Runner
    commands: Commands
    remote: RemoteCommands
    calendar: Calendar
    conductor: Conductor
    store_moved: asyncio.Event
    way_back: StoreReattachment | None
    fence_sweep: FenceSweep | None
    notifications: Dispatcher
    conditions: ConditionWatch
    service: ServiceRows
    rpos: MissedRpos
    persistence: StatePersistence
    backups: BackupWatch
    listener_causes: Callable[[datetime], Iterable[Cause]]
    name_among_peers: str
    pace: Pace
    alone: bool
    bursts: BurstOrder | None = None
    kept: KeptOrder | None = None
    """The long-lived connections that vantages hold open for a drill, as of the last tick."""
    loaded: asyncio.Event = field(default_factory=asyncio.Event)
    """Set once the controller has read the journal and is able to lead."""
    _last: dict[str, float] = field(default_factory=dict)
    _tasks: list[asyncio.Task[None]] = field(default_factory=list)

    def __post_init__(self) -> None:
        """Create the watches here, since they depend only on the context and no other part uses them."""
        context = self.context
        self.journal_heads, self._resolvers = JournalHeadWatch(context), ResolverWatch(context)
        self._new_workloads, self._step_templates = NewWorkloadWatch(context), StepTemplateWatch(context)
        self._obstacles = ObstacleWatch(context)
        self._overwritten, self._drift = OverwrittenScaleWatch(context), DriftWatch(context)
        self._blindness, self._objects = MonitoringGapWatch(context), ObjectWatch(context)
        self.facts = FactFinder(context, self.pace.facts_every_s)
        self._drift_rows, self._unserved, self._outlook = DriftRows(context), Unserved(), LossOutlook(context)
        self._volume_rows = VolumeRows(context)
        self._history_rows = HistoryRows()
        self._looks = Looks(context, self.pace.notes_every_s)
        context.observed.on_sign = self._looks.note_sign
        self._baselines, store = BaselineKeeper(context), context.ports.store
        self._upkeep = StoreUpkeep(context, self.peers, store) if isinstance(store, StoreOnDisk) else None

    # -- for the HTTP API ----------------------------------------------------------------------------------------------

    @property
    def ports(self) -> Ports:
        return self.context.ports

    @property
    def policy(self) -> Policy:
        return self.context.policy

    @property
    def definitions(self) -> tuple[ProbeDefinition, ...]:
        return self.in_force.probes.definitions

    @property
    def by_name(self) -> tuple[ProbeDefinition, ...]:
        return self.in_force.probes.by_name

    @property
    def packed_checks(self) -> tuple[PackedChecks, ...]:
        return self.in_force.probes.packed_checks

    @property
    def offered_looks(self) -> tuple[Look, ...]:
        return self._looks.offered

    @property
    def acting(self) -> bool:
        return self.context.leadership.acting(self.ports.clock.now())

    @property
    def journal_head(self) -> int:
        return self.context.journal.head

    @property
    def first_readings(self) -> int:
        return self.context.observed.first_readings

    @property
    def policy_folder(self) -> str:
        return str(self.in_force.source.directory.absolute())

    @property
    def policy_invalid(self) -> bool:
        return bool(self.in_force.source.problems)

    @property
    def journal_mark(self) -> str:
        return self.journal_heads.mark()

    def receive(self, report: VantageReport) -> int:
        """Accept a vantage's report."""
        self.journal_heads.hear(report)
        return self.inbox.receive(report, self.ports.clock.now())

    def note_other_leader(self, vantage: VantageName) -> None:
        """Record that a vantage reports another controller as leader."""
        self.inbox.leader_seen[vantage] = self.context.now().mono

    def beat(self, cluster: ClusterName, boot_id: str, sequence: int) -> bool:
        """Accept a heartbeat that a cluster sent."""
        return self.inbox.beat(cluster, boot_id, sequence, self.context.now())

    async def command(self, message: api.Data) -> api.Data:
        """Execute a command received on the local socket."""
        return await self.execute(*read_message(message))

    async def execute[Q: api.Request](self, route: api.Route[Q], request: Q, caller: Caller) -> api.Data:
        """Carry out a person's command. It is durable, and in `status`, when this returns."""
        context = self.context
        before = (context.journal.head, context.people_version)
        if self.ports.shared_store is not None and not self.alone and route.leader:
            require_leader(context)
        try:
            if route is api.RESUME and context.doubt:
                await self._baselines.read_unread()  # so that this review also covers what they prove
            answer = await self.commands.execute(route, request, caller)
            if route is api.RESUME:
                await self.election.pass_newer_fence()
                await self._baselines.read_unread()
            return answer
        finally:
            if self.acting and before != (context.journal.head, context.people_version):
                await self.persistence.publish()

    async def settle_holds(self) -> None:
        """Correct the replica holds and forced activations once, as a command without a controller does before it ends."""
        await self.runner.activations.settle()
        if self.runner.holds.clusters():
            await self._baselines.read_unread()
            await self.runner.holds.settle(self._baselines.has_read)

    # -- start and stop ------------------------------------------------------------------------------------------------

    async def serve(self, *more: Loop) -> None:
        """Run every loop, and `more`, until cancelled or until the store has moved. A loop that fails ends them all."""
        outlook = start_task(self._outlook.run, self.context.report_defect, restart=True)
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(self._vital(loop)) for loop in (*more, *self._loops())]
                await self.store_moved.wait()
                await self.ports.clock.sleep(RESPONSE_GRACE_S)
                for task in tasks:
                    task.cancel()
        finally:
            outlook.cancel()

    async def _vital(self, loop: Loop) -> None:
        """Runs a loop whose failure ends the process."""
        try:
            await unless_stray_cancellation(loop)
        except Exception:
            self.ports.watchdog.expect_end()
            raise

    def _loops(self) -> Iterator[Loop]:
        """Yield every long-running loop that `serve` starts."""
        in_force = self.in_force
        yield from (in_force.watch_source(), in_force.follow_policy())
        yield from (in_force.follow_manifests(self.pace.manifests_every_s), in_force.follow_kubeconfigs())
        yield from (self.calendar.run(), self.run(), *self.standby_loops())
        if self.fence_sweep is not None:
            yield self.fence_sweep.run()
        if self.backups.settings is not None:
            yield self.backups.run()

    def standby_loops(self) -> Iterator[Loop]:
        """Yield the loops that keep this controller in sync with the other controllers."""
        standby = self.standby
        yield standby.follow_journal()
        if self._upkeep is not None:
            yield self._upkeep.run()
        if (shared := self.ports.shared_store) is not None:
            yield from (self._follow(shared), standby.watch_members(shared))
            yield standby.show_own_status(shared, self.status)
            yield from (self.peers.run(shared, self.name_among_peers), self.fitness.run())

    async def _follow(self, shared: ReplicatedStore) -> None:
        await shared.follow()
        self.store_moved.set()

    async def run(self) -> None:
        """Run until cancelled. A standby controller also probes and reaches verdicts; only the leader makes changes."""
        await self.load()
        self.in_force.start_observing()
        self._tasks.append(start_task(self.election.run, self.context.report_defect, restart=True))
        try:
            while True:
                with self.ports.watchdog.turn("the main loop", STALL_S + self.policy.fleet.timing.lease_s):
                    await self.tick()
                    await self.ports.clock.sleep(self.pace.tick_s)
        finally:
            with self.ports.watchdog.turn("stopping the controller", STALL_S):
                await self.stop()

    async def stop(self) -> None:
        """Stop cleanly: release the lease and leave unfinished runs to the next leader."""
        await cancel_and_wait(*self._tasks)
        await self.persistence.stop()
        await self.notifications.stop()
        await self.remote.stop()
        self.context.observed.stop()
        self.vantage.stop()
        await self.context.databases.stop()
        await self.context.traffic.stop()
        await self.conductor.stop()
        await self.decider.stop()
        await self.runner.stop()
        await self._resolvers.stop()
        await self._new_workloads.stop()
        await self._step_templates.stop()
        await self._obstacles.stop()
        await self._objects.stop()
        await self._baselines.stop()
        await self.context.leadership.give_up()

    async def load(self) -> None:
        """Read all state that outlives a restart."""
        await self.context.load_operator_state()
        try:
            await self.journal_reader.catch_up()
        except StoreDoubt as error:
            if self.ports.shared_store is None or self.alone:
                raise
            self.peers.unfit = str(error)  # it still votes, and answers reads
        if (status := await self.persistence.load()) is not None:
            self.service.continue_from(status)
            self.rpos.continue_from(status)
        await self.in_force.load_releases()
        if self._upkeep is not None:
            await self._upkeep.measure()
        self.loaded.set()

    # -- one turn ------------------------------------------------------------------------------------------------------

    async def tick(self) -> None:
        """Run one iteration: collect observations, reach verdicts, decide, advance runs, take the facts and publish the status."""
        context = self.context
        try:
            await context.note_jump()
        except StoreError as error:
            context.note_store_error(error)
        now = context.now()
        if not self.alone:
            context.databases.keep_up()
            context.traffic.keep_up()
        if self._due("duties", max(1.0, len(self.policy.applications) / DUTIES_PER_S), now):
            self.in_force.follow_duties()
        self.kept = kept_order(context)
        self.vantage.keep(self.kept)
        self.peers.own_report = report = self.vantage.report(self.policy.generation)
        if report is not None:
            self.inbox.note_self(report, now)
        received, reports = self.inbox.drain()
        if self._due("endpoints", 1.0, now):
            context.checks.find_flapping(context.health.warm_since_mono)
            context.checks.find_lossy()
            context.health = forget_idle_turns(context.health, lambda one: is_idle_standby(context, one))
        before = context.judgement
        context.health, context.judgement = judge(
            context.health,
            Inputs(
                policy=context.policy,
                definitions=self.in_force.probes.hashes,
                received=received,
                reports=reports,
                cordoned=context.operator_state.cordoned_vantages,
                heartbeats=self.inbox.heartbeats,
                readings=context.observed.read_at,
                moved_away=context.history.evacuated_regions,
                intermittent=tuple(context.checks.logs.flapping.get("", {}).values()),
                answered=context.checks.logs.answered,
            ),
            now,
        )
        for verdict in context.judgement.verdicts:
            last = before.of(verdict.subject)
            if last is not None and last.kind is not verdict.kind:
                if last.kind.no_longer_serves and not verdict.kind.no_longer_serves:
                    context.checks.forget_outage(verdict.subject)
                context.emit_event(
                    "verdict.changed", f"{verdict.subject} is {verdict.kind}: {verdict.sentence}"
                )
        context.checks.logs.distrust(context.health.cordoned.union(context.health.suspects))
        self._order_bursts(now)
        self._looks.keep_up(self.inbox.seen)
        self.vantage.look(self._looks.offered)
        try:
            await self._act(now)
        except (StoreError, Conflict) as error:
            self.context.note_store_error(error)
        hurried = self.decider.dns_comes_first
        if not hurried:
            self.facts.keep_up()
        self.persistence.save(now, only_urgent=hurried)
        if not self.alone and not hurried:
            self.conditions.check()

    def _order_bursts(self, now: Now) -> None:
        """A standby's vantage follows the leader's order, so that all vantages spend their budget on the same probes."""
        context = self.context
        if not self._due("bursts", BURSTS_EVERY_S, now):
            return
        context.checks.follow_verdicts(
            [one.subject for one in context.judgement.verdicts if one.kind.no_longer_serves]
        )
        leader = None if self.acting else self.peers.leader_note()
        self.peers.bursts = self.bursts = leader.bursts if leader else context.checks.order_bursts()
        for endpoint in context.checks.doubts.follow(self.bursts.targets if self.bursts else (), now.mono):
            self._looks.order(*endpoint)
        self.vantage.burst(None if self.acting and self.decider.priority.delays_bursts else self.bursts)

    async def _act(self, now: Now) -> None:
        """Do the leader's share of a tick: run the periodic checks, let automation decide, and advance the runs."""
        context = self.context
        if not context.leadership.acting(now):
            self._blindness.reset()
            return
        if self.ports.shared_store and self._due("handover", 1.0, now) and await self.election.hand_over():
            return
        if self._due("fences", 1.0, now):
            self.election.compare_with_fences(int(context.leadership.epoch or 0))
        if self._due("overwritten", 1.0, now):
            self._overwritten.check(now)
        if self._due("blindness", 1.0, now):
            outside = (
                *self.listener_causes(now.wall),
                *self.journal_heads.causes(),
                *self._step_templates.causes(),
                *self.inbox.causes(now),
                *self.inbox.warnings.causes(context.policy, now.mono),
            )
            self._blindness.check(self.in_force.source.problems, outside)
        if self._due("baselines", COPY_EVERY_S, now):
            self._baselines.keep_up()
            self.runner.holds.keep_up(self._baselines.has_read)
            self.runner.activations.keep_up()
        if self._due("drift", DRIFT_EVERY_S, now):
            self._drift.check()
        timing = context.policy.fleet.timing
        if context.releases.deployed and self._due("objects", timing.inventory_interval_s, now):
            self._objects.check()
        if self._due("resolvers", 1.0, now):
            self._resolvers.ask_due()
        if self._due("new-workloads", LIST_EVERY_S, now):
            self._new_workloads.check()
        if not self.alone and self._due("step-templates", 1.0, now):
            self._step_templates.check()
        if not self.alone and self._due("obstacles", 1.0, now):
            self._obstacles.check()
        for run in context.open_runs():
            await resume_or_abort(context, run, may_resume=partial(self._due, f"resume/{run.id}", 1.0, now))
        self.decider.consider()
        if not self.alone:
            self.conductor.consider()
        self.runner.start_drivers()

    def _due(self, what: str, every_s: float, now: Now) -> bool:
        """Return True at most once in `every_s` seconds for the periodic task named `what`."""
        if now.mono - self._last.get(what, float("-inf")) < every_s:
            return False
        self._last[what] = now.mono
        return True

    # -- status --------------------------------------------------------------------------------------------------------

    def status(self) -> Status:
        """The document that `failover status` shows."""
        if self.alone:
            self.in_force.follow_duties()
        found = build_status(
            self.context,
            self.facts.current(),
            self._drift_rows,
            self._unserved,
            self.service,
            self._history_rows,
            problems=self.in_force.source.problems,
            alerts=self._blindness.merged(self.context.judgement.alerts),
            vantages_seen=self.inbox.seen,
            recommendations=self.decider.outages.recommendations.values(),
            jobs=self.calendar.rows(),
            notifiers=self.notifications.rows(),
            outlook=self._outlook.row(),
        )
        found["incidents"] = self.conditions.incidents.rows()
        if self.policy.databases:
            found["databases"] = database_rows(self.context)
        if restored := self._volume_rows.rows():
            found["restored_volumes"] = restored
        if missed := self.rpos.rows(restored):
            found["missed_rpos"] = missed
        add_metrics(found, self.context.traffic)
        if (drills := drills_row(self.context)) is not None:
            add_estimated_misses(drills, found["incidents"])
            found["drills"] = drills
        if self.ports.shared_store is not None:
            found["controllers"], found["members"] = self.peers.rows(), to_plain(self.standby.members)
        if volumes := self.context.store_space.volumes(self.vantage.name or self.ports.identity.holder):
            found["volumes"] = [
                {"controller": name, "used_bytes": one.used_bytes, "size_bytes": one.size_bytes}
                for name, one in volumes.items()
            ]
        if backups := self.peers.backups():
            found["backups"] = [{"controller": name} | to_plain(backups[name]) for name in sorted(backups)]
        if self.fence_sweep is not None:
            found["detached"], found["fences"] = True, self.fence_sweep.row()
        if self.way_back is not None and self.way_back.failure:
            found["attach_failure"] = self.way_back.failure
        return found
