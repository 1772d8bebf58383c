"""The controller: its start, its loop and its stop. `build(ports, policy)` is the only place that wires one."""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from functools import partial

from failover.controller.decisions.automation import AutomationLoop
from failover.controller.decisions.check_commands import CheckCommands
from failover.controller.decisions.operator_commands import Commands
from failover.controller.decisions.remote_commands import RemoteCommands, require_leader
from failover.controller.decisions.verbs import read_message
from failover.controller.journal_reader import JournalReader
from failover.controller.notifications.dispatcher import Dispatcher
from failover.controller.own_vantage import OwnVantage
from failover.controller.pace import Pace
from failover.controller.peers import Peers
from failover.controller.persistence import StatePersistence
from failover.controller.ports import Ports
from failover.controller.runs.halted_runs import resume_or_abort
from failover.controller.runs.resolver_checks import ResolverWatch
from failover.controller.runs.runner import Runner
from failover.controller.standby import hand_over, leave_if_left_behind
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.controller.state.leadership import Leadership
from failover.controller.state.observation_queue import Inbox
from failover.controller.state.observed import ObservedFleet
from failover.controller.state.probes import Probes
from failover.controller.status.condition_watch import ConditionWatch
from failover.controller.status.differences import Comparison
from failover.controller.status.document import build_status
from failover.controller.status.outlook import Outlook
from failover.controller.status.unserved import Unserved
from failover.controller.watches.blind_causes import Cause
from failover.controller.watches.blindness import BlindnessWatch
from failover.controller.watches.drift import DRIFT_EVERY_S, DriftWatch
from failover.controller.watches.journal_heads import JournalHeadWatch
from failover.controller.watches.object_watch import ObjectWatch
from failover.controller.watches.overwritten import OverwrittenScaleWatch
from failover.health import Inputs, initial_state, judge, restart_warm_up
from failover.model import api
from failover.model.codec import to_plain
from failover.model.errors import Conflict, StoreDoubt, StoreError
from failover.model.ids import ApplicationName, ClusterName, VantageName, ZoneName
from failover.model.journal import PolicyLoaded
from failover.model.objects import Manifests
from failover.model.observation import Observation, ProbeDefinition, VantageReport
from failover.model.policy import Policy
from failover.model.reasons import Problem
from failover.model.records import ServerAnswer
from failover.model.store_member import LEFT_BEHIND, StoreMember
from failover.model.time import Now
from failover.model.verdict import Judgement, WarmUp
from failover.policy.generation import no_longer_named
from failover.status.document import Fences, Status
from failover.status.document import Schedule as ScheduleRow
from failover.supervision import start_task

SHIPPED_PACE = Pace()
STANDBY_EVERY_S = 1.0
READ_FENCES_S = 3.0
WARM_S = 3.0
"""A standby that has followed the store until so shortly before it leads has judged all along, and does not warm up again."""


class Controller:
    """One controller. `run()` probes, judges, leads and acts until cancelled; `tick()` is one turn of its loop."""

    def __init__(
        self,
        ports: Ports,
        policy: Policy,
        *,
        read_ca: Callable[[str], str],
        alone: bool = False,
        pace: Pace = SHIPPED_PACE,
    ) -> None:
        now = ports.clock.now()
        self.ports = ports
        self._probes = Probes(ports, read_ca)
        self._pace = pace
        self.inbox = Inbox()
        self.problems: Callable[[], tuple[Problem, ...]] = tuple
        self.listener_causes: Callable[[datetime], Iterable[Cause]] = lambda now: ()
        self.jobs: Callable[[], list[ScheduleRow]] = list
        self.on_own_observation: Callable[[Observation], None] = lambda observation: None
        self.context = Context(
            ports=ports,
            policy=policy,
            health=initial_state(now),
            judgement=Judgement(
                verdicts=(),
                warm_up=WarmUp(since=now.wall, cause="start", vantages_ready=0, quorum=policy.fleet.quorum),
            ),
            observed=ObservedFleet(ports),
            leadership=Leadership(ports, lambda: self.context.policy.fleet.timing),
        )
        self.journal_reader = JournalReader(self.context)
        self.peers = Peers(self.context, self.inbox)
        self.members: tuple[StoreMember, ...] = ()
        self.fence_sweep: Callable[[], Fences] | None = None
        self.followed_at: float | None = None
        """When this standby last followed a store on etcd."""
        self.decider = AutomationLoop(self.context, pace.reconsider_s, pace.keeps_prepared_s)
        self.runner = Runner(self.context)
        self.resolvers = ResolverWatch(self.context)
        self.commands = Commands(self.context, self.runner, lambda: self.definitions, alone=alone)
        self.remote = RemoteCommands(self.context, self.execute)
        self._comparison, self._unserved = Comparison(self.context), Unserved()
        self.outlook = Outlook(self.context)
        self.notifications = Dispatcher(self.context, ports.sender, pace.tick_s)
        self.commands.verbs |= CheckCommands(self.context, self.notifications, self.status).verbs
        self.conditions = ConditionWatch(
            self.context, self.status, pace.conditions_every_s, self.notifications.observe
        )
        self.persistence = StatePersistence(
            self.context, self.status if alone else self.conditions.fresh_status, alone=alone, pace=pace
        )
        self._alone = alone
        self._last: dict[str, float] = {}
        self._tasks: list[asyncio.Task[None]] = []
        self.vantage = OwnVantage(
            ports, self._observed, self.context.report_defect, meters=pace.meters_its_loop
        )
        self._running = False
        self._overwritten = OverwrittenScaleWatch(self.context)
        self.journal_heads = JournalHeadWatch(self.context)
        self._drift = DriftWatch(self.context)
        self._blindness = BlindnessWatch(self.context)
        self._objects = ObjectWatch(self.context)
        self.context.observed.on_server = self._server_turned
        self.context.observed.on_zone = self._follow_members
        self.context.observed.owned_names = lambda: self.context.journal.owned
        self.context.observed.on_lost_changes = partial(self.context.emit_event, "target.trouble")
        self.context.observed.on_defect = self.context.report_defect
        self.context.observed.on_identity_mismatch = self._report_identity_mismatch
        self._install_policy(policy)

    # -- for the HTTP API ----------------------------------------------------------------------------------------------

    @property
    def policy(self) -> Policy:
        return self.context.policy

    @property
    def definitions(self) -> tuple[ProbeDefinition, ...]:
        return self._probes.definitions

    @property
    def acting(self) -> bool:
        return self.context.leadership.acting(self.ports.clock.now())

    @property
    def journal_head(self) -> int:
        return self.context.journal.head

    @property
    def journal_mark(self) -> str:
        return self.journal_heads.mark()

    def receive(self, report: VantageReport) -> int:
        """Accept a vantage's report."""
        self.journal_heads.hear(report)
        return self.inbox.receive(report, self.ports.clock.now())

    def hear_of_leader(self, vantage: VantageName) -> None:
        """A vantage says that another controller acts."""
        self.inbox.leader_seen[vantage] = self.context.now().mono

    def beat(self, cluster: ClusterName, boot_id: str, sequence: int) -> bool:
        """Accept a heartbeat that a cluster sent (H)."""
        return self.inbox.beat(cluster, boot_id, sequence, self.context.now())

    async def command(self, message: api.Data) -> api.Data:
        """Carry out a message of the local socket."""
        return await self.execute(*read_message(message))

    async def execute(self, route: api.Route[api.Q], request: api.Q, caller: Caller) -> api.Data:
        """Carry out a person's command. It is durable, and in `status`, when this returns."""
        context = self.context
        before = (context.journal.head, context.people_version)
        if self.ports.replica is not None and not self._alone and route.leader:
            require_leader(context)
        try:
            answer = await self.commands.execute(route, request, caller)
            if route is api.RESUME and self._fence_is_newer():
                await self.lead_anew()
            return answer
        finally:
            if self.acting and before != (context.journal.head, context.people_version):
                await self.persistence.publish()

    def _fence_is_newer(self) -> bool:
        """Whether a fence holds a newer epoch than ours: every change that we send would be refused."""
        epoch = self.context.leadership.epoch
        return epoch is not None and self.context.observed.highest_fence() > epoch

    def _server_turned(self, zone: ZoneName, answer: ServerAnswer) -> None:
        word = "serves what the primary holds" if answer.matches else answer.detail or "does not answer"
        self.context.emit_event("dns.server", f"zone {zone}: {answer.server}: {word}", zone=zone)

    def _report_identity_mismatch(self, cluster: ClusterName, sentence: str) -> None:
        self.context.emit_event("cluster.stranger", sentence, cluster=cluster)

    # -- policy --------------------------------------------------------------------------------------------------------

    def _install_policy(self, policy: Policy) -> None:
        """Put a policy in force, or raise and change nothing: its probes may name a CA bundle that is gone (I29)."""
        self._probes.define(policy)
        self.context.use_policy(policy)

    def _follow_members(self) -> None:
        if self._probes.follow_members(self.policy, self.context.observed.zones.values()) and self._running:
            self.vantage.follow(self.policy, self.definitions)

    async def use_policy(self, policy: Policy) -> None:
        """Replace the policy by another valid one. Unfinished runs keep their plans; new plans follow the new policy."""
        before, previous = self.context.policy, self.context.policy.generation
        if policy.generation == previous:
            return
        self._install_policy(policy)
        self._restart_observing()
        self.context.emit_event(
            "policy.loaded",
            f"policy {policy.generation} in force, was {previous}{no_longer_named(before, policy)}",
        )
        if self.acting:
            await self.context.append([("", PolicyLoaded(generation=policy.generation, previous=previous))])

    async def use_manifests(self, manifests: Mapping[ApplicationName, Manifests]) -> None:
        """Take on the manifests of the policy's applications. Only a deploy brings them anywhere."""
        releases = self.context.releases
        if manifests and not releases.key:
            await releases.make_key(self.ports.store, self.ports.random)
        releases.use_manifests(manifests)
        self._complete_policy()

    def _complete_policy(self) -> None:
        """Complete the policy with the releases, and read the workloads that these add."""
        before = self.policy
        self.context.use_policy()
        if [len(one.workloads) for one in self.policy.applications] != [
            len(one.workloads) for one in before.applications
        ]:
            self._restart_observing()

    def targets_changed(self) -> None:
        """Adapters of clusters or zones were opened, closed or replaced: probe and read what is there now."""
        self._probes.define(self.context.policy)
        self._restart_observing()

    def _restart_observing(self) -> None:
        if self._running:
            self.vantage.follow(self.policy, self.definitions)
            self.context.observed.start(self.context.policy)

    # -- start and stop ------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run until cancelled. A standby probes and judges too; only the leader acts."""
        await self.load()
        self._running = True
        self._restart_observing()
        self._tasks.append(start_task(self._lead, self.context.report_defect, restart=True))
        try:
            while True:
                await self.tick()
                await self.ports.clock.sleep(self._pace.tick_s)
        finally:
            await self.stop()

    async def stop(self) -> None:
        """Stop cleanly: release the lease and leave unfinished runs to the next leader."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self.persistence.stop()
        await self.notifications.stop()
        await self.remote.stop()
        self.context.observed.stop()
        self.vantage.stop()
        await self.decider.stop()
        await self.runner.stop()
        await self.resolvers.stop()
        await self._objects.stop()
        await self.context.leadership.give_up()

    async def load(self) -> None:
        """Read all state that outlives a restart."""
        await self.context.load_people()
        try:
            await self.journal_reader.catch_up()
        except StoreDoubt as error:
            if self.ports.replica is None or self._alone:
                raise
            self.peers.unfit = str(error)  # it still votes, and answers reads
        await self.persistence.load()
        await self.load_releases()

    async def load_releases(self) -> None:
        """Load what was deployed and deleted. Another leader may have changed it."""
        await self.context.releases.load(self.ports.store, self.policy.applications)
        self._complete_policy()

    async def lead_once(self, *, take_over: bool = False, reviewed: bool = False) -> bool:
        """Try to become the leader, with an epoch one above the highest in the store and in every readable fence.

        A fence above everything that the store knows means that somebody acted of whom it says nothing (I28), unless a
        person has `reviewed` it.
        """
        context, fence = self.context, self.context.observed.highest_fence()
        leave_if_left_behind(context)
        if not await context.leadership.try_acquire(minimum_epoch=fence, take_over=take_over):
            self.notifications.unled = ""
            return False
        try:
            await self._load_leader_state(reviewed)
        except Exception as error:
            self.notifications.unled = f"it cannot read the store: {error}"
            await context.leadership.give_up()  # it could not act, and would keep others from leading
            raise
        epoch, self.notifications.unled = context.leadership.epoch, ""
        context.emit_event("leader", f"{self.ports.identity.holder} acts with epoch {epoch}")
        return True

    async def _load_leader_state(self, reviewed: bool) -> None:
        """Read the whole journal, operator state, demand and identities before anything is decided."""
        context, followed_at, self.followed_at = self.context, self.followed_at, None
        warm = followed_at is not None and context.now().mono - followed_at < WARM_S
        await self.journal_reader.catch_up()
        await context.load_people()
        await self.persistence.learn_demand()
        context.note_demand(context.policy)
        await self.persistence.learn_identities()
        await self.load_releases()
        if not reviewed:
            self._compare_with_fences(context.journal.epoch)
        await context.begin_to_lead()
        if not warm:
            context.health = restart_warm_up(context.health, context.now(), "leadership")
        context.leadership.begin()

    async def lead_anew(self) -> None:
        """Take an epoch above a newer fence, after a person has confirmed that we may go on."""
        await self.context.leadership.give_up()
        await self.lead_once(reviewed=True)

    def _compare_with_fences(self, known: int) -> None:
        """Require a person if a fence holds an epoch above `known`, the highest in our journal."""
        fence = self.context.observed.highest_fence(self.policy.fleet.name)
        if fence > known:
            self.context.require_operator_review(
                f"a fence carries epoch {fence}, but this journal ends at epoch {known}: it was restored or replaced, or another "
                "controller acts with its own; check that, then `failover resume`"
            )

    async def _read_fences(self) -> None:
        """Read the fences of all targets that answer soon, before the first attempt to lead. The others are compared later."""
        ports = self.ports
        try:
            async with asyncio.timeout(READ_FENCES_S):
                await self.context.observed.refresh(self.policy, ports.clusters, ports.zones)
        except TimeoutError:
            pass

    async def _lead(self) -> None:
        await self._read_fences()
        while True:
            try:
                leadership = self.context.leadership
                before = leadership.standby
                if leadership.lease is None and self.peers.unfit:
                    raise StoreDoubt(f"this controller does not lead: {self.peers.unfit}")
                if leadership.lease is not None or (not self.peers.outdone and await self.lead_once()):
                    await leadership.keep(self._lost)
                else:
                    self.context.clear_store_error()
                    if before.partition(";")[0] != leadership.standby.partition(";")[0]:
                        self.context.emit_event("standby", f"standing by: {leadership.standby}")
            except StoreError as error:
                self.context.note_store_error(error)
                led = any(one["state"] == "acts" for one in self.peers.rows()) or self.inbox.hears_of_leader(
                    self.context.now()
                )
                self.notifications.unled = "" if led and str(error) != LEFT_BEHIND else str(error)
            await self.ports.clock.sleep(STANDBY_EVERY_S)

    def _lost(self, sentence: str) -> None:
        self.context.notice("leader.lost", f"leadership lost: {sentence}")

    def _observed(self, observation: Observation, ended_mono: float) -> None:
        self.peers.keep_vote(observation, ended_mono)
        self.inbox.put(observation, self.ports.clock.now())
        self.on_own_observation(observation)

    # -- one turn ------------------------------------------------------------------------------------------------------

    async def tick(self) -> None:
        """One turn: take in observations, judge, decide, drive runs, publish."""
        context = self.context
        try:
            await context.note_jump()
        except StoreError as error:
            context.note_store_error(error)
        now = context.now()
        self.peers.own_report = report = self.vantage.report(self.policy.generation)
        if report is not None:
            self.inbox.note_self(report, now)
        received, reports = self.inbox.drain()
        before = context.judgement
        context.health, context.judgement = judge(
            context.health,
            Inputs(
                policy=context.policy,
                definitions=self._probes.hashes,
                received=received,
                reports=reports,
                cordoned=context.operator_state.cordoned_vantages,
                heartbeats=self.inbox.heartbeats,
                readings=context.observed.read_at,
                moved_away=context.history.evacuated_regions,
            ),
            now,
        )
        for verdict in context.judgement.verdicts:
            last = before.of(verdict.subject)
            if last is not None and last.kind is not verdict.kind:
                context.emit_event(
                    "verdict.changed", f"{verdict.subject} is {verdict.kind}: {verdict.sentence}"
                )
        try:
            await self._act(now)
        except (StoreError, Conflict) as error:
            self.context.note_store_error(error)
        self.persistence.save(now)
        if not self._alone:
            self.conditions.check()

    async def _act(self, now: Now) -> None:
        context = self.context
        if not context.leadership.acting(now):
            self._blindness.reset()
            return
        if self.ports.replica and self._due("handover", 1.0, now) and await hand_over(context, self.peers):
            return
        if self._due("fences", 1.0, now):
            self._compare_with_fences(int(context.leadership.epoch or 0))
        if self._due("overwritten", 1.0, now):
            self._overwritten.check(now)
        if self._due("blindness", 1.0, now):
            outside = (*self.listener_causes(now.wall), *self.journal_heads.causes(), *self.inbox.causes(now))
            self._blindness.check(self.problems(), outside)
        if self._due("drift", DRIFT_EVERY_S, now):
            self._drift.check()
        timing = context.policy.fleet.timing
        if context.releases.deployed and self._due("objects", timing.inventory_interval_s, now):
            self._objects.check()
        if self._due("resolvers", 1.0, now):
            self.resolvers.ask_due()
        for run in context.open_runs():
            await resume_or_abort(context, run, may_resume=partial(self._due, f"resume/{run.id}", 1.0, now))
        self.decider.consider()
        self.runner.poke()

    # -- status --------------------------------------------------------------------------------------------------------

    def _due(self, what: str, every_s: float, now: Now) -> bool:
        if now.mono - self._last.get(what, float("-inf")) < every_s:
            return False
        self._last[what] = now.mono
        return True

    def status(self) -> Status:
        """The document that `failover status` shows."""
        found = build_status(
            self.context,
            self._comparison,
            self._unserved,
            problems=self.problems(),
            alerts=self._blindness.merged(self.context.judgement.alerts),
            vantages_seen=self.inbox.seen,
            recommendations=self.decider.recommendations.values(),
            jobs=self.jobs(),
            notifiers=self.notifications.rows(),
            outlook=self.outlook.row(),
        )
        if self.ports.replica is not None:
            found["controllers"], found["members"] = self.peers.rows(), to_plain(self.members)
        if self.fence_sweep is not None:
            found["detached"], found["fences"] = True, self.fence_sweep()
        return found


def build(
    ports: Ports,
    policy: Policy,
    *,
    read_ca: Callable[[str], str],
    alone: bool = False,
    pace: Pace = SHIPPED_PACE,
) -> Controller:
    """Wire a controller. `read_ca(path)`: PEM text of a CA bundle; `alone`: for a command without a running controller."""
    return Controller(ports, policy, read_ca=read_ca, alone=alone, pace=pace)
