"""The state that all parts of one controller share: ports, policy, verdicts, operator state, runs and the journal."""

import asyncio
import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from typing import Any

from failover.controller.ports import Ports
from failover.controller.state.autoscalers import deployed_limits
from failover.controller.state.backup_reports import BackupReports
from failover.controller.state.blocked_steps import BlockedSteps
from failover.controller.state.change_rate import ChangeRate
from failover.controller.state.checks import Checks
from failover.controller.state.created_objects import without_created
from failover.controller.state.cron_jobs import forget_outdated
from failover.controller.state.databases import DatabaseWatch
from failover.controller.state.demand import DemandTracker
from failover.controller.state.failed_counts import FailedCountMemory
from failover.controller.state.images import Away, ImageTracker
from failover.controller.state.kept_counts import KeptCounts
from failover.controller.state.leadership import Leadership
from failover.controller.state.name_samples import NameSamples
from failover.controller.state.notices import EMERGENCY_EVERY_S, EMERGENCY_USE, Notices
from failover.controller.state.observed import ObservedFleet
from failover.controller.state.obstacle_checks import ObstacleChecks
from failover.controller.state.pod_starts import pod_startup_s, step_durations_s
from failover.controller.state.releases import Releases
from failover.controller.state.selection import SelectedWorkloads
from failover.controller.state.services import Services
from failover.controller.state.steady_clock import SLEW, JumpFreeWallClock
from failover.controller.state.step_templates import StepTemplates
from failover.controller.state.store_space import StoreSpace
from failover.controller.state.traffic import TrafficWatch
from failover.controller.state.traffic_recorder import TrafficRecorder
from failover.controller.state.versions import NEVER, LiveDigests, OtherVersions, other_versions, unpromoted
from failover.execution.guards.admission import is_automatic
from failover.execution.guards.guard_context import NO_READINESS, GuardContext, ReadinessSnapshot
from failover.execution.guards.rate_limit import changes_allowed_now
from failover.execution.journal.journal_state import JournalState
from failover.execution.journal.run_history import RunHistory
from failover.execution.runs.external_changes import with_later_scales
from failover.execution.runs.object_ledger import ObjectLedger
from failover.execution.runs.reservations import busy_applications, reservations
from failover.execution.runs.step_gate import StepClearance, may_go
from failover.forecast import Survivability, batches_of, losses_of, situation_of, survivability
from failover.forecast.team_steps import StepFacts
from failover.health import HealthState, after_clock_jump
from failover.model.backups import BackupState
from failover.model.baseline_records import Spares
from failover.model.errors import Conflict, StoreError
from failover.model.fitness import LiveControllerState
from failover.model.ids import ApplicationName, ClusterName, Domain, Epoch, RunId, StepId, Subject
from failover.model.image_history import ImageHistories
from failover.model.journal import ClockJumped, Entry, JournalEntry, LeaderChanged, Run, RunState
from failover.model.objects import ClusterObjects, ObjectRef
from failover.model.observation import ProbeDefinition
from failover.model.older_readers import (
    WITH_ADVICE,
    WITH_BASELINES,
    without_advice,
    without_unedited_baselines,
)
from failover.model.operator_state import OPERATOR_STATE_KEY, OperatorState
from failover.model.plan import RunKind
from failover.model.policy import Policy, WorkloadRef
from failover.model.reasons import Refusal
from failover.model.service import ApplicationPlace
from failover.model.snapshot import Snapshot
from failover.model.suspension_waits import SuspensionWait
from failover.model.team_steps import JobTemplate
from failover.model.telemetry import TelemetryEvent
from failover.model.time import Now
from failover.model.values import replace
from failover.model.verdict import Judgement
from failover.model.volumes import VolumeStates
from failover.planner.moves.failing_source import without_votes_from
from failover.planner.overload.situation import Rise
from failover.planner.target.cluster_replicas import spare_replicas
from failover.policy.released import with_releases
from failover.policy.selection import FleetListings
from failover.policy.windows import active_window


@dataclass(slots=True, kw_only=True)
class Context:
    """Used by one event loop only. `judgement` holds the health verdicts; `doubt` says why a person must review the journal."""

    ports: Ports
    policy: Policy
    """The policy as written, completed with what was deployed, what its zones serve and what its selectors find."""
    health: HealthState
    judgement: Judgement
    observed: ObservedFleet
    leadership: Leadership
    demand: DemandTracker = field(default_factory=DemandTracker)
    failed_counts: FailedCountMemory = field(default_factory=FailedCountMemory)
    operator_state: OperatorState = field(default_factory=OperatorState)
    people_version: int = 0
    journal: JournalState = field(default_factory=JournalState)
    claims: dict[ApplicationName, RunId] = field(default_factory=dict)
    """Reserves applications for runs that are about to open. Each value is the run's id, or that of the run it replaces."""
    last_run_number: int = 0
    deciding: bool = False
    """True while automation plans a failover. Pre-scaling pauses, since the plan would miss its changes."""
    releases: Releases = field(default_factory=Releases)
    images: ImageTracker = field(default_factory=ImageTracker)
    seen_objects: dict[ClusterName, ClusterObjects] = field(default_factory=dict)
    """The latest object inventory of each cluster that lacks some deployed objects."""
    live_digests: LiveDigests = field(default_factory=dict)
    created: dict[tuple[ClusterName, ObjectRef], float] = field(default_factory=dict)
    """Objects that a failover created after `seen_objects` was read, and when (monotonic seconds)."""
    journal_trouble: str = ""
    disk_full: bool = False
    backups: BackupState = field(default_factory=BackupState)
    store_space: StoreSpace = field(default_factory=StoreSpace)
    dashboard_url: str = ""
    wall_clock: JumpFreeWallClock = field(default_factory=JumpFreeWallClock)
    proven_head: int = 0
    """The highest journal head that vantages have proven to know (see `journal_heads`)."""
    doubt: str = ""
    refusals: dict[str, tuple[Refusal, ...]] = field(default_factory=dict)
    suspension_waits: Mapping[ApplicationPlace, SuspensionWait] = field(default_factory=dict)
    rises: dict[ApplicationPlace, Rise] = field(default_factory=dict)
    blocked_steps: BlockedSteps = field(default_factory=BlockedSteps)
    failing_waits: dict[tuple[RunId, StepId], str] = field(default_factory=dict)
    """The check that fails, for each step that waits for a version to serve."""
    step_causes: dict[StepId, str] = field(default_factory=dict)
    """Why the pod of an application's own step cannot start or keeps failing, while its Job runs."""
    step_lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held while a person's decision about a step is journaled, or the step moves to another run."""
    step_templates: StepTemplates = field(init=False)
    backup_reports: BackupReports = field(init=False)
    obstacle_checks: ObstacleChecks = field(init=False)
    notices: Notices = field(default_factory=Notices)
    name_samples: NameSamples = field(default_factory=NameSamples)
    kept_counts: KeptCounts = field(default_factory=KeptCounts)
    member_targets: Callable[[], Mapping[tuple[str, str], tuple[str, ...]]] = dict
    """By steered DNS name and cluster: where its routing record leads."""
    started_at: datetime = field(init=False)
    checks: Checks = field(init=False)
    services: Services = field(init=False)
    probe_of: Callable[[Subject], ProbeDefinition | None] = lambda _: None
    """The probe of a cluster's endpoint, or an application's own probe there."""
    checks_at: Callable[[ApplicationName, ClusterName], Sequence[ProbeDefinition]] = lambda *_: ()
    """The requests that check an application in a cluster."""
    kept_requests_at: Callable[[ApplicationName, ClusterName], Sequence[ProbeDefinition]] = lambda *_: ()
    """One request for each way in which an application's clients connect to a cluster."""
    own_vantage: Callable[[], str] = str
    """The name of this controller's vantage, or ""."""
    drill_doing: str = ""
    """The sentence that `status` shows for the present step of the drill under way."""
    changes: ChangeRate = field(default_factory=ChangeRate)
    survives: tuple[datetime, Survivability] | None = None
    """The latest survivability report of the calendar, with its time."""
    controllers: Callable[[], Sequence[LiveControllerState]] = tuple
    """Returns the controllers that share a store on etcd."""
    journal_changed: asyncio.Event = field(default_factory=asyncio.Event)
    databases: DatabaseWatch = field(init=False)
    traffic: TrafficWatch = field(init=False)
    shares: TrafficRecorder = field(default_factory=TrafficRecorder)
    address_lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held while a run that suspends or restores addresses opens, so that no order is given twice."""
    _append_lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    _history: RunHistory | None = None
    _versions: tuple[object, OtherVersions] = (None, {})
    _written: Policy | None = None
    _released: Policy | None = None
    _deployed: Policy | None = None
    _selection: SelectedWorkloads = field(default_factory=SelectedWorkloads)
    _people_text: str = ""

    def __post_init__(self) -> None:
        self.started_at = self.ports.clock.now().wall
        self.checks = Checks(lambda: self.ports.clock.now().mono)
        self.services = Services(self)
        self.step_templates = StepTemplates(self.ports, self.observed)
        self.backup_reports = BackupReports(self.ports, self.observed)
        self.obstacle_checks = ObstacleChecks(self.ports, self.observed)
        self.observed.zone_health.on_check = lambda zone, problems: self.obstacle_checks.note(
            self.policy, f"zone/{zone}", problems
        )
        self.observed.on_inventory, self.observed.on_records = self.note_demand, self._follow_records
        self.observed.select, self.observed.selected_with = self.select_workloads, self._selected_with
        self.observed.once_cron_jobs = lambda name: self.releases.once_cron_jobs(
            name, self.ledger.owned.get(name, ())
        )
        self.traffic = TrafficWatch(self.ports, lambda: self.policy, self.report_defect)
        self.databases = DatabaseWatch(
            self.ports, lambda: self.policy, lambda: self.journal.writers, self.report_defect
        )

    @property
    def runs(self) -> dict[RunId, Run]:
        return self.journal.runs

    @property
    def ledger(self) -> ObjectLedger:
        return self.journal.ledger

    def now(self) -> Now:
        """Both clocks. The wall time does not jump (see `wall_clock`)."""
        return self.wall_clock.read(self.ports.clock.now())

    async def document(self, key: str) -> Any:
        """The JSON data of a document of the store, or None. Raises StoreError, also where a copy of etcd may be behind."""
        if (shared := self.ports.shared_store) is not None and shared.trouble:
            raise StoreError(shared.trouble)
        found = await self.ports.store.get(key)
        return json.loads(found[1]) if found else None

    def use_policy(self, policy: Policy | None = None) -> None:
        """Activates `policy`, completed with the deployed manifests. Without an argument, completes the last policy again."""
        self._written = policy or self._written or self.policy
        self._released = with_releases(self._written, self.releases.effective_releases(self.deploying()))
        self._deployed = self.observed.served.complete(self._released)
        found = self._selected_with({}) or self._deployed
        if policy is not None or found != self.policy:
            self.policy = found

    def _follow_records(self) -> None:
        if self._released and self.observed.served.complete(self._released) != self._deployed:
            self.use_policy()

    def select_workloads(self) -> Policy | None:
        """Resolves the selectors again, and returns the active policy. None if it has no selectors."""
        if (found := self._selected_with({})) is None:
            return None
        if found != self.policy:
            self.policy = found
        return self.policy

    def _selected_with(self, newer: FleetListings) -> Policy | None:
        if self._deployed is None or not self._deployed.has_selectors:
            return None
        observed = self.observed
        unreadable = [name for name in observed.inventories if not (observed.reads(name) or name in newer)]
        return self._selection.resolve(
            self._deployed,
            {**{name: seen.listings for name, seen in observed.inventories.items()}, **newer},
            observed.inventories,
            self.history.moves,
            single_by_volume=observed.single_by_volume(),
            unreadable=unreadable,
            down=[
                name
                for name in unreadable
                if (one := self.judgement.of_cluster(name)) and one.kind.no_longer_serves
            ],
        )

    def deploying(self) -> frozenset[ApplicationName]:
        """The applications of unfinished deploys."""
        deploys = (run for run in self.open_runs() if run.plan.run_kind is RunKind.DEPLOY)
        return frozenset(name for run in deploys for name in run.applications)

    def add_later_scales(self) -> None:
        """Add the replicas that runs have set since clusters were last read: one that died since is not read again."""
        inventories = self.observed.inventories
        inventories.update(with_later_scales(inventories, self.history.scale_changes, self.now()))

    # -- journal -------------------------------------------------------------------------------------------------------

    async def append(self, entries: Sequence[tuple[str, Entry]]) -> tuple[JournalEntry, ...]:
        """Write entries to the journal and update the runs. Raises StoreError: then nothing may be changed anywhere (I20)."""
        epoch = self.leadership.epoch
        if epoch is None:
            raise StoreError("this controller is not the leader: it must not write to the journal")
        if any(isinstance(one, WITH_ADVICE) for _, one in entries) and not all(
            one.reads_advice for one in self.controllers()
        ):
            entries = [(run, without_advice(entry)) for run, entry in entries]
        if any(isinstance(one, WITH_BASELINES) for _, one in entries) and not all(
            one.reads_unedited_baselines for one in self.controllers()
        ):
            entries = [(run, without_unedited_baselines(entry)) for run, entry in entries]
        if not self._unjournaled_jump():
            return await self._append(epoch, entries)  # those that wait share the store's next transaction
        async with self._append_lock:
            # The store stamps entries by the machine's wall clock: a jump of it is journaled first, in the same batch.
            jumps = self._unjournaled_jump()
            told = any(isinstance(one, ClockJumped) for _, one in entries)
            if jumps and not told and (missed := self._missed_clock_jump()):
                jumps.insert(0, missed)  # the new jump's origin would hide the earlier one
            return await self._append(epoch, [*(("", entry) for entry in jumps), *entries])

    async def _append(self, epoch: Epoch, entries: Sequence[tuple[str, Entry]]) -> tuple[JournalEntry, ...]:
        try:
            written = await self.ports.store.append_batch(epoch, entries)
            # An append whose caller was cancelled has landed all the same.
            gap = written[0].sequence - self.journal.head - 1 if written else 0
            missed = await self.ports.store.entries(after=self.journal.head, limit=gap) if gap > 0 else ()
        except StoreError as error:
            self.note_store_error(error)
            raise
        self.clear_store_error()
        self.apply_entries((*missed, *written))
        for entry in written:  # no await since the runs' times were shifted: both must change together
            if isinstance(entry.entry, ClockJumped) and entry.entry.origin is not None:
                self.wall_clock.origin = entry.entry.origin
                self._report_clock_jump(entry.entry.by_s)
        return written

    async def begin_to_lead(self) -> None:
        """Journal the new leader, and any jump of the clock since the last entry about it (I7)."""
        epoch, identity = self.leadership.epoch, self.ports.identity
        assert epoch is not None
        self.now()
        leads = LeaderChanged(
            holder=identity.holder, epoch=epoch, boot_id=identity.boot_id, origin=self.wall_clock.origin
        )
        missed = self._missed_clock_jump()
        self.observed.zones_changed(self.ports.zones)  # the last leader may have written until now
        self.add_later_scales()
        forget_outdated(self.observed.inventories, self.runs.values(), self.now())
        await self.append([("", entry) for entry in (leads, missed) if entry is not None])

    async def note_jump(self) -> None:
        """Handle a jump of the machine's wall clock. The leader journals it. Raises StoreError: then it is tried again.

        Health notices the jump by itself, and warms up again (I7).
        """
        now = self.ports.clock.now()
        jump = self.wall_clock.jump(now)
        if self.leadership.acting(now):
            if jump:
                await self.append([])
            elif missed := self._missed_clock_jump():
                await self.append([("", missed)])
        elif jump:
            self.wall_clock.accept(now)
            self._report_clock_jump(jump.total_seconds())

    def _missed_clock_jump(self) -> ClockJumped | None:
        """A jump that this machine's clock made while it was not leading: the times in the journal are still the old ones."""
        boot_id, origin = self.journal.clock
        if not boot_id or boot_id != self.ports.identity.boot_id:
            return None
        if origin is None or self.wall_clock.origin is None:
            return None
        by = self.wall_clock.origin - origin
        return self._clock_jump_entry(by, self.wall_clock.origin) if abs(by) >= SLEW else None

    def _report_clock_jump(self, by_s: float) -> None:
        sentence = f"the wall clock jumped by {by_s:+.1f} s: automation collects fresh probe results before it acts again; waits in progress keep their original duration"
        self.notice("clock.jump", sentence)

    def _unjournaled_jump(self) -> list[ClockJumped]:
        now = self.ports.clock.now()
        jump = self.wall_clock.jump(now)
        return [self._clock_jump_entry(jump, now.wall - timedelta(seconds=now.mono))] if jump else []

    def _clock_jump_entry(self, by: timedelta, origin: datetime | None) -> ClockJumped:
        return ClockJumped(by_s=by.total_seconds(), boot_id=self.ports.identity.boot_id, origin=origin)

    def apply_entries(self, entries: Iterable[JournalEntry]) -> None:
        """Applies journal entries to the state, whether this controller wrote or read them."""
        folded, deploys = self.journal.folded, self.journal.apply(entries)
        self._history = self._history if folded is self.journal.folded else None
        if deploys:
            self._follow_deploys()
        self.journal.forget_old_runs(lambda: self.history)
        self.journal_changed.set()

    def use_journal(self, journal: JournalState) -> None:
        """Replaces the journal state with an empty state or a checkpoint."""
        self.journal, self._history = journal, None
        self._follow_deploys()

    def _follow_deploys(self) -> None:
        proofs = self.history.proofs.items()
        self.releases.failed = frozenset(
            (name, version) for name, (version, _, proven) in proofs if not proven
        )
        self.demand.note_rollouts(run for run in self.runs.values() if run.plan.run_kind is RunKind.DEPLOY)
        self.use_policy()

    async def save_operator_state(self, people: OperatorState) -> None:
        """Save operator state. The caller journals who changed it."""
        try:
            text = people.to_json(self._people_text)
            self.people_version = await self.ports.store.cas(OPERATOR_STATE_KEY, self.people_version, text)
        except Conflict:
            await self.load_operator_state()
            raise
        self.operator_state, self._people_text = people, text

    async def load_operator_state(self) -> None:
        """Load operator state. A command without a controller may have changed it."""
        found = await self.ports.store.get(OPERATOR_STATE_KEY)
        if found is not None and found[0] != self.people_version:
            self.people_version, self._people_text = found
            self.operator_state = OperatorState.from_json(self._people_text)
            self.doubt = self.doubt or self.operator_state.doubt

    def require_operator_review(self, sentence: str, *, run: str = "") -> None:
        """Change nothing until a person's review: the journal is missing, restored or contradicts the fleet (I28). Reported
        once.
        """
        if not self.doubt:
            self.doubt = sentence
            self.emit_event("doubt", sentence, run=run)

    async def save_required_review(self) -> None:
        """Save a required review, so that it also binds the next process."""
        if self.doubt and self.operator_state.doubt != self.doubt:
            await self.save_operator_state(replace(self.operator_state, doubt=self.doubt))

    # -- input for planner and guards ----------------------------------------------------------------------------------

    def open_runs(self) -> tuple[Run, ...]:
        return tuple([run for run in self.runs.values() if not run.state.final])

    def prepared(self) -> Spares:
        """Returns the replicas that pre-scaling added and that still exist."""
        history = self.history
        applications = [one for one in self.policy.applications if one.name in history.preparations]
        return spare_replicas(history.moves, applications, self.observed.inventories, self.now())

    def runs_under_way(self) -> tuple[Run, ...]:
        """Returns the unfinished runs that block other work: all except pre-scaling, and those that suspend or restore addresses."""
        return tuple(
            run
            for run in self.open_runs()
            if run.plan.run_kind is not RunKind.PREPARATION and not run.plan.run_kind.about_addresses
        )

    def changes_allowed(self, target: str) -> int:
        """How many changes the rate limit allows to this target now (I12)."""
        now = self.now().mono
        last = self.changes.last_sent(now).get(target)
        return changes_allowed_now(
            self.policy.guards.changes_per_second,
            sent_last_second=self.changes.last_second(now).get(target, 0),
            since_last_s=None if last is None else now - last,
        )

    def block_step(self, run: Run, step: StepId, refusal: Refusal) -> None:
        """Note why a step could not go, while its run goes on here. Fences are no steps of the plan and are left out."""
        current = self.runs.get(run.id, run)
        if current.state is RunState.RUNNING and self.leadership.epoch is not None and step in run.steps:
            self.blocked_steps.block(run.id, step, refusal, self.now().mono)

    def blocked_reasons(self) -> dict[tuple[RunId, StepId], str]:
        """Why steps are blocked now, by run and step; for `status`."""
        return self.failing_waits | {
            (run.id, step): answer.reason.sentence
            for run in self.open_runs()
            if (blocked := self.blocked_steps.of(run.id))
            for step, answer in may_go(run, self.now().wall, blocked).items()
            if answer.may is StepClearance.WAIT and answer.until is None and answer.reason is not None
        }

    @property
    def history(self) -> RunHistory:
        """The state derived from all runs. The same object until a run or the policy changes."""
        runs = tuple(self.runs.values())
        if self._history is None or not self._history.is_about(runs, self.policy):
            self._history = RunHistory(
                runs, self.policy, self._history, self.journal.folded, self.journal.suspensions
            )
        return self._history

    def busy(self) -> tuple[tuple[ApplicationName, RunId], ...]:
        """Applications with a run that is unfinished or about to open. Pre-scaling does not count."""
        held = tuple((name, run.id) for run in self.runs_under_way() for name in busy_applications(run))
        return (*held, *((name, run) for name, run in self.claims.items() if (name, run) not in held))

    def windows(self) -> tuple[tuple[ApplicationName, str], ...]:
        """The time windows in force now, by application."""
        at = self.now().wall
        held = ((one.name, active_window(one, at)) for one in self.policy.applications if one.windows)
        return tuple((name, window.name) for name, window in held if window is not None)

    def note_demand(self, policy: Policy) -> None:
        """Count the replicas that clients need by the latest inventories."""
        self.demand.note(policy, self.observed.inventories, self.history.moves, self.now())
        self.releases.unpromoted = unpromoted(policy, self.observed.inventories)
        self.note_images()

    def note_images(self) -> ImageHistories:
        """Updates the image histories from the latest inventories, and returns them."""
        self.images.drilled = self.journal.drills.started_standbys | self.history.drilled
        self.images.note(self.policy, self.observed.inventories.values(), self._kept_away, self.now())
        return dict(self.images.histories)

    def _kept_away(self) -> Away:
        history = self.history
        return history.away.union(
            (one.cluster, one.application) for one in history.suspensions.values() if one.active
        )

    def snapshot(self, judgement: Judgement | None = None) -> Snapshot:
        """Everything that the planner needs, frozen."""
        history, now = self.history, self.now()
        moves = history.moves_as_read(self.observed.inventories, now)
        return Snapshot(
            throttling=frozenset(self.observed.throttling),
            now=now,
            policy_generation=self.policy.generation,
            judgement=judgement or self.judgement,
            inventories=tuple(self.observed.inventories[name] for name in sorted(self.observed.inventories)),
            zones=tuple(self.observed.zones[name] for name in sorted(self.observed.zones)),
            demands=self.demand.demands(self.policy, self.observed.inventories, moves, now),
            usual=dict(self.demand.usual.replicas),
            risen=history.risen,
            failed_counts=self.failed_counts.current(now.wall),
            withheld=self.observed.withheld.values,
            cordons=self.operator_state.cordons,
            displacements=history.displacements,
            resting=moves.records,
            drilled=history.drilled,
            suspected=frozenset(history.preparations),
            written=history.written,
            former_ttls=history.former_ttls,
            other_versions=self.other_versions(),
            images=self.note_images(),
            owned=self.journal.owned,
            busy=self.busy(),
            away=history.away,
            maybe_connected=history.maybe_connected,
            suspensions=history.suspensions,
            reserved=reservations(self.open_runs(), self.observed.requested_replicas),
            windows=self.windows(),
            deployed_limits=deployed_limits(history.moves.records, self.releases, self.ledger),
            releases=self.releases.in_force(),
            in_manifests=self.releases.in_manifests(self.policy.applications),
            unproven=self.releases.unproven,
            databases=self.databases.states(now),
            services=self.services.failing(),
            served_mono=self.services.served_borrowers(),
            requests_per_s=self.traffic.requests_per_s(),
            uncovered_names=self.checks.uncovered(),
            checked_problems=self.obstacle_checks.problems,
            step_ledgers=history.step_ledgers,
            volumes=self.volumes(),
            objects=tuple(
                without_created(found, self.created) for _, found in sorted(self.seen_objects.items())
            ),
        )

    def other_versions(self) -> OtherVersions:
        """Returns where other versions than the desired one run. Cached until the journal, policy or releases change."""
        complete = NEVER if self.doubt else self.operator_state.doubt_resolved_at
        key = (
            self.journal.head,
            complete,
            id(self.policy),
            id(self.releases.wanted),
            self.live_digests,
            *map(id, self.releases.not_deleted().values()),
        )
        if self._versions[0] != key:
            self._versions = (
                key,
                other_versions(self.releases, self.ledger, self.live_digests, self.deploying(), complete),
            )
        return self._versions[1]

    def pod_startup_s(self) -> dict[str, float]:
        return pod_startup_s(self.journal.drills.drills, self.history.runs)

    def volumes(self, policy: Policy | None = None) -> VolumeStates:
        """Where the data and the backups of each workload with `volumes: restored` are."""
        policy = policy or self.policy
        if not any(application.restored_workloads for application in policy.applications):
            return {}
        states = self.backup_reports.states(policy, self.history.volume_records, self.step_facts().measured_s)
        # Only the active policy's reports are read. They say nothing about another CronJob that a proposal names.
        unread = _report_names(policy) - _report_names(self.policy)
        return {**states, **{ref: replace(states[ref], reports={}) for ref, _ in unread}}

    def step_facts(self) -> StepFacts:
        measured_s = step_durations_s(self.journal.drills.drills, self.history.runs)
        return StepFacts(templates=self.step_templates.checks, measured_s=measured_s)

    async def survivability(
        self,
        domains: Sequence[Domain] = (),
        *,
        pairs: bool = False,
        snapshot: Snapshot | None = None,
        policy: Policy | None = None,
        is_proposed: bool = False,
    ) -> Survivability:
        """Forecasts the loss of each domain, by default under the active policy.

        A large fleet's losses go to the `Compute` port in batches, so that one person's large question holds up no other forecast.
        """
        snapshot, policy, steps = snapshot or self.snapshot(), policy or self.policy, self.step_facts()
        if is_proposed:
            snapshot = replace(snapshot, volumes=self.volumes(policy))
            steps = replace(steps, templates=await self.step_templates.under(policy, self.policy))
        forecast = partial(
            survivability,
            situation=situation_of(snapshot, policy, self.guard_context(snapshot.judgement)),
            unlisted=self.observed.workload_lists.unlisted(policy),
            controllers=tuple(self.controllers()),
            pods_s=self.pod_startup_s(),
            steps=steps,
        )
        losses, results = losses_of(policy, domains, pairs=pairs), list[Survivability]()
        for batch in batches_of(policy, losses):
            if results:
                await self.ports.clock.sleep(0)
            results.append(await self.ports.compute.forecast(forecast, snapshot, policy, batch))
        outcomes = {outcome.domains: outcome for result in results for outcome in result.outcomes}
        return replace(results[0], outcomes=tuple(outcomes[loss] for loss in losses))

    def judgement_for(self, run: Run) -> Judgement:
        """The verdicts by which a run's steps are checked."""
        if run.plan.run_kind is not RunKind.DRAIN or is_automatic(run.actor):
            return self.judgement
        return without_votes_from(run.plan.sources, self.judgement, self.policy.fleet)

    def guard_context(
        self, judgement: Judgement | None = None, *, readiness: ReadinessSnapshot = NO_READINESS
    ) -> GuardContext:
        """Everything that the guards need, as of now."""
        now = self.now()
        pause = self.operator_state.pause
        return GuardContext(
            policy=self.policy,
            judgement=after_clock_jump(judgement or self.judgement, self.health, self.policy, now),
            now=now,
            epoch=self.leadership.epoch,
            acting_until=self.leadership.acting_until,
            paused=str(pause) if pause else "",
            paused_at=pause.at if pause else None,
            patience_from=self.operator_state.patience_from,
            doubt=self.doubt,
            journal_ok=not self.journal_trouble,
            history=self.history.summaries,
            suspensions=self.history.suspensions,
            sent_last_second=self.changes.last_second(now.mono),
            last_sent=self.changes.last_sent(now.mono),
            owned=self.journal.owned,
            readiness=readiness,
            risen=self.history.risen.union(self.history.stepped_down(self.now().wall)),
            withheld=self.observed.withheld.values,
            service_of=self.services.of,
            single_by_volume=self.observed.single_by_volume(),
            deleting_claims=self.observed.deleting_claims(),
            owned_objects=self.ledger.owned,
            deletions=self.releases.deletions.ordered,
            step_ledgers=self.history.step_ledgers,
            volumes=self.volumes(),
            step_obstacles={place: check.obstacle for place, check in self.step_templates.checks.items()},
            databases=self.databases.states(now),
        )

    def note_store_error(self, error: Exception) -> None:
        """The store cannot be written: nothing is changed until it can (I20). Reported when the reason changes."""
        if self.journal_trouble != str(error):
            self.journal_trouble = str(error)
            self.emit_event("journal.trouble", str(error))

    def clear_store_error(self) -> None:
        """The store was written again."""
        if self.journal_trouble:
            self.journal_trouble = ""
            self.emit_event("journal.well", "the store can be written again")

    def report_defect(self, error: BaseException) -> None:
        """Report an unexpected error."""
        self.notice("defect", f"{type(error).__name__}: {error}", about=type(error).__name__)

    def notice(self, name: str, sentence: str, *, about: str = "", **fields: object) -> None:
        """Reports a one-off problem: emits an event, and shows a warning in `status` for a while."""
        self.emit_event(name, sentence, **fields)
        self.notices.add(name, about, sentence, self.now())

    def note_emergency_use(self, user: str) -> None:
        """Announces that the token of a user with `breakGlass` was used, here or at another controller."""
        if user not in self.notices.subjects(EMERGENCY_USE, self.now(), EMERGENCY_EVERY_S):
            sentence = (
                f"The emergency user {user} was used. Find out by whom, and replace its token afterwards."
            )
            self.notice(EMERGENCY_USE, sentence, about=user, user=user)

    def emit_event(self, name: str, sentence: str, **fields: object) -> None:
        """Emit a telemetry event. Only conditions page."""
        pairs = tuple((key, str(value)) for key, value in sorted(fields.items()))
        self.ports.telemetry.emit(
            TelemetryEvent(name=name, at=self.now().wall, sentence=sentence, fields=pairs)
        )


def _report_names(policy: Policy) -> set[tuple[WorkloadRef, JobTemplate]]:
    workloads = (
        workload for application in policy.applications for workload in application.restored_workloads
    )
    return {(workload.ref, workload.recovery.report) for workload in workloads if workload.recovery}
