"""Builds a controller: creates its parts and connects them to each other.

`failover run`, CLI commands that work without a controller, and the simulation all call `assemble`. They differ in the adapters
to the outside (`Ports`) and in the process's settings (`Host`). `verbs` are the handlers of API commands such as `pause`.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from datetime import datetime
from functools import partial
from pathlib import Path

from failover.controller.app import Controller
from failover.controller.automation.loop import AutomationLoop
from failover.controller.decisions.attaching import AttachCommand, StoreReattachment
from failover.controller.decisions.check_commands import CheckCommands
from failover.controller.decisions.detaching import DetachCommand, MakeStore
from failover.controller.decisions.hold_commands import HoldCommands
from failover.controller.decisions.name_commands import NameCommands
from failover.controller.decisions.offer_checks import OfferChecks
from failover.controller.decisions.operator_commands import Commands
from failover.controller.decisions.policy_commands import PolicyCommands
from failover.controller.decisions.remote_commands import RemoteCommands
from failover.controller.decisions.step_commands import StepCommands
from failover.controller.decisions.verbs import Verbs, verb
from failover.controller.drills.commands import DrillCommands, Execute
from failover.controller.drills.conductor import Conductor
from failover.controller.leading.election import Election
from failover.controller.leading.fence_sweep import FenceSweep
from failover.controller.leading.fitness import Fitness
from failover.controller.leading.peers import Peers
from failover.controller.leading.standby import Standby
from failover.controller.notifications.dispatcher import Dispatcher
from failover.controller.own_vantage import OwnVantage
from failover.controller.pace import Pace
from failover.controller.policies.policy_in_force import ActivePolicy, OpenTargets
from failover.controller.policies.policy_watcher import PolicySource
from failover.controller.policies.renderings import ongoing_incident
from failover.controller.ports import Ports
from failover.controller.runs.runner import Runner
from failover.controller.schedule.calendar import Calendar
from failover.controller.schedule.jobs import live_problems
from failover.controller.state.check_intake import CheckIntake
from failover.controller.state.context import Context
from failover.controller.state.leadership import Leadership
from failover.controller.state.new_names import excuse_new_name
from failover.controller.state.observation_queue import Inbox
from failover.controller.state.observed import ObservedFleet
from failover.controller.status.condition_watch import ConditionWatch
from failover.controller.status.missed_rpos import MissedRpos
from failover.controller.status.service import ServiceRows
from failover.controller.storage.backup_watch import BackupWatch
from failover.controller.storage.journal_reader import JournalReader
from failover.controller.storage.persistence import StatePersistence
from failover.controller.watches.cause import Cause
from failover.health import initial_state
from failover.model import api
from failover.model.ids import ZoneName
from failover.model.observation import Observation
from failover.model.policy import Policy
from failover.model.records import ServerAnswer
from failover.model.values import value_type
from failover.model.verdict import Judgement, WarmUp
from failover.status.causes import IncidentCause
from failover.status.condition import Condition
from failover.status.document import Status


async def _same_targets(_: Policy) -> bool:
    return False


StatusWatcher = Callable[[Context, Status, Sequence[Condition]], None]


@value_type
class Host:
    """Settings and hooks of the controller's process. The defaults assume no listeners, etcd or changing kubeconfigs.

    `pace` sets the intervals of the loops. `make_store` creates the local store for `store detach`, and `way_back` returns to
    etcd. `open_targets` reopens clusters and zones for a changed policy. `listener_causes` lists problems of the listeners.
    """

    source: PolicySource
    pace: Pace = Pace()
    alone: bool = False
    """The controller exists for just one command, while no regular controller runs."""
    vantage: str = ""
    """This controller's vantage, if several have `controller: true`."""
    place: str = ""
    """The controller's name among its peers if it has no `vantage`. Stable across restarts."""
    dashboard_url: str = ""
    """The URL of this controller's live page, used if the Fleet names none."""
    detached: bool = False
    """The controller's store was detached from etcd."""
    backup_folders: tuple[Path, Path] | None = None
    """The folder of `--backup-settings`, and the state directory."""
    way_back: StoreReattachment | None = None
    make_store: MakeStore | None = None
    open_targets: OpenTargets = _same_targets
    listener_causes: Callable[[datetime], Iterable[Cause]] = lambda now: ()
    validate: Callable[[], Awaitable[str]] | None = None
    """Replaces a drill's live validation, if set."""
    on_observation: Callable[[Observation], None] = lambda observation: None
    """Gets each observation of the controller's own vantage, and those of the other controllers, maybe repeatedly."""
    status_watchers: Sequence[StatusWatcher] = ()


def assemble(ports: Ports, policy: Policy, host: Host) -> Controller:
    """Build a controller with the given policy, without starting it."""
    context, pace, alone = _new_context(ports, policy), host.pace, host.alone
    inbox = Inbox(
        CheckIntake(context).take, lambda result: context.checks.interpret(excuse_new_name(context, result))
    )
    service, rpos = ServiceRows(context), MissedRpos(context)
    fitness = Fitness(context, host.listener_causes)
    peers = Peers(context, inbox, fitness, every_s=pace.notes_every_s, on_vote=host.on_observation)
    reader, runner = JournalReader(context), Runner(context)
    context.dashboard_url = host.dashboard_url
    if not alone:
        context.controllers = peers.controllers

    def observed(observation: Observation, ended_mono: float) -> None:
        """Pass on a probe result of this controller's own vantage, for the verdicts here and for the other controllers."""
        peers.keep_vote(observation, ended_mono)
        inbox.put(observation, context.now())
        if not observation.signal.is_for_checks:
            host.on_observation(observation)

    def status() -> Status:
        return controller.status()

    def evaluated(built: Status, found: Sequence[Condition], causes: Sequence[IncidentCause]) -> None:
        notifications.observe(built, found, causes)
        for watch in host.status_watchers:
            watch(context, built, found)

    vantage = OwnVantage(context, observed, meters=pace.meters_its_loop, chosen=host.vantage)
    in_force: ActivePolicy = ActivePolicy(context, host.source, vantage, host.open_targets)
    _connect(context, in_force, alone=alone)
    context.own_vantage = lambda: vantage.name
    standby, notifications = Standby(context, reader, peers), Dispatcher(context, ports.sender, pace.tick_s)
    conditions = ConditionWatch(
        context,
        status,
        pace.conditions_every_s,
        evaluated,
        lambda: election.knows_leader(),
        OfferChecks(context).refused,
    )
    persistence = StatePersistence(
        context, status if alone else conditions.fresh_status, conditions.incidents, alone=alone, pace=pace
    )
    election: Election = Election(
        context, inbox, peers, reader, standby, in_force, persistence, notifications, service, rpos
    )
    store_moved, backups = asyncio.Event(), BackupWatch(context, host.backup_folders)
    detaching = DetachCommand(
        context, inbox, peers, reader, notifications, conditions.incidents, host.make_store, store_moved
    )
    drills = _drill_commands(context, host, inbox, status, lambda *it: controller.commands.execute(*it))
    verbs = {
        **drills.verbs,
        **backups.verbs,
        **_plain_verbs(context, host, notifications, status),
        **verb(api.STORE_DETACH, detaching.detach),
        **verb(api.STORE_ATTACH, AttachCommand(context, host.way_back, store_moved).attach),
    }
    controller: Controller = Controller(
        context=context,
        inbox=inbox,
        peers=peers,
        fitness=fitness,
        journal_reader=reader,
        standby=standby,
        election=election,
        service=service,
        rpos=rpos,
        vantage=vantage,
        in_force=in_force,
        decider=AutomationLoop(context, pace, runner.start_drivers),
        runner=runner,
        commands=Commands(context, runner, lambda: in_force.probes.definitions, verbs, alone=alone),
        remote=RemoteCommands(context, lambda *command: controller.execute(*command)),
        calendar=Calendar(context, lambda *command: controller.execute(*command), status),
        conductor=Conductor(context, drills.execute, drills.lock),
        store_moved=store_moved,
        way_back=host.way_back,
        fence_sweep=FenceSweep(context) if host.detached else None,
        notifications=notifications,
        conditions=conditions,
        persistence=persistence,
        backups=backups,
        listener_causes=host.listener_causes,
        name_among_peers=host.vantage or host.place,
        pace=pace,
        alone=alone,
    )
    return controller


def _plain_verbs(
    context: Context, host: Host, notifications: Dispatcher, status: Callable[[], Status]
) -> Verbs:
    """Return the handlers of the commands for pauses and cordons, checks, DNS names and the policy."""
    return {
        **HoldCommands(context).verbs,
        **CheckCommands(context, notifications, status).verbs,
        **NameCommands(context).verbs,
        **StepCommands(context).verbs,
        **PolicyCommands(context, host.source).verbs,
    }


def _drill_commands(
    context: Context, host: Host, inbox: Inbox, status: Callable[[], Status], execute: Execute
) -> DrillCommands:
    validate = host.validate or partial(live_problems, context, status)
    return DrillCommands(
        context=context, execute=execute, status=status, seen=inbox.seen, validate=validate, alone=host.alone
    )


def _new_context(ports: Ports, policy: Policy) -> Context:
    now = ports.clock.now()
    warm_up = WarmUp(since=now.wall, cause="start", vantages_ready=0, quorum=policy.fleet.quorum)
    context: Context = Context(
        ports=ports,
        policy=policy,
        health=initial_state(now),
        judgement=Judgement(verdicts=(), warm_up=warm_up),
        observed=ObservedFleet(ports),
        leadership=Leadership(ports, lambda: context.policy.fleet.timing),
    )
    return context


def _connect(context: Context, in_force: ActivePolicy, *, alone: bool) -> None:
    """Connect the readers of the fleet and of the policy to the context."""

    def server_turned(zone: ZoneName, answer: ServerAnswer) -> None:
        """Emit an event when a name server starts or stops agreeing with the zone's primary."""
        word = (
            "serves the same records as the primary" if answer.matches else answer.detail or "does not answer"
        )
        context.emit_event("dns.server", f"zone {zone}: {answer.server}: {word}", zone=zone)

    observed, renderings = context.observed, in_force.source.renderings
    observed.on_server, observed.on_zone = server_turned, in_force.follow_members
    context.member_targets = lambda: in_force.probes.members
    context.checks_at, context.probe_of = in_force.checks_at, in_force.probe_of
    context.kept_requests_at = in_force.kept_requests_at
    observed.owned_names = lambda: context.journal.owned
    observed.on_lost_changes = partial(context.emit_event, "target.trouble")
    observed.on_identity_mismatch = lambda name, why: context.emit_event(
        "cluster.stranger", why, cluster=name
    )
    observed.on_defect = renderings.report = context.report_defect
    renderings.incident = partial(ongoing_incident, context)
    if not alone:  # a single command has just read the files itself
        context.releases.read_files = in_force.read_source
