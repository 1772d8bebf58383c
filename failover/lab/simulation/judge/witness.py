"""Records a running simulation each second: failed requests, pages, faults, and the effect of each change by the controller.

The rules in `rules.py`, called the "judge", later search this record for harm to clients and for missing or needless pages.
From the controller, the `Witness` reads only what people see: the first word of `failover status`, such as OK, and the
metrics that the alert rules read.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import replace

from failover.controller.app import Controller
from failover.lab.simulation import trace
from failover.lab.simulation.autoscalers import MANAGER
from failover.lab.simulation.faults import FAULTS
from failover.lab.simulation.fleet import API, BATCH, BOOKS, MAIN_WORKLOADS, WEB, WEIGHTED, ZONE
from failover.lab.simulation.lost_requests import Resolvers
from failover.lab.simulation.oracles.base import Runs, TrackedRun
from failover.lab.simulation.settling import follow_status
from failover.lab.simulation.world import SimulatedWorld
from failover.model.databases import Promote
from failover.model.plan import RunKind
from failover.model.policy import OnShortage
from failover.status.condition import Rank, Severity
from failover.status.headline import STATUS_WORDS

from . import truth
from .circumstances import ReferenceMeter
from .mandate import MandateReader
from .record import (
    BeforeAndAfter,
    ClientTraffic,
    JudgedChange,
    JudgedFleet,
    JudgeRecord,
    PageableFault,
    Second,
    ServedPlace,
    Unavoidable,
    failures_of,
)
from .rules import DETECTION_S, SECONDS_LATE_S, wrong_ending
from .second_faults import SecondFaults
from .shed_replicas import LENDER, ShedReplicas
from .untouched import UntouchedTwin

DELIBERATE_FAULT_AREAS = ("people", "edits")
"""Fault areas that do not justify a page, because a person acted on purpose."""
MISTAKES = ("policy-blank", "policy-file-broken")
"""Faults of those areas that nobody intends. They end only because a person repairs the file."""
EVALUATION_WAIT_S = 17.0
"""Longer than a simulated controller takes to evaluate its conditions again."""
RETRY_S, PATIENCE_S = 40.0, 400.0
"""How often the final state is rechecked, and how long an open page may take to close. A refused notification is resent after five
minutes.
"""


def _adds_replicas(event: trace.Applied) -> bool:
    """True for a scale-up. A scale-up removes no ready replica, so any replicas missing since the last sample were removed by
    others.
    """
    return isinstance(event.seen, int) and isinstance(event.after, int) and event.after > event.seen


def _person_accepts(run: TrackedRun, event: trace.Applied) -> bool:
    """Whether a person has overridden the floor, or has ordered a move of volumes, which begins with this stop."""
    stops = {(str(move.workload), move.source) for part in run.plan.applications for move in part.volumes}
    return "capacity-floor" in run.plan.overrides or (
        not run.automatic and (event.workload, event.target) in stops
    )


def _runs_pods(item: object) -> bool:
    return isinstance(item, dict) and "template" in (item.get("spec") or {})


def _status_word_and_pages(running: list[Controller]) -> tuple[str | None, frozenset[str]]:
    """The first word of `status`, and the paging conditions of each controller that fires `FailoverPage`."""
    word, pages = None, set[str]()
    for controller in running:
        conditions = controller.conditions.conditions.values()
        paging = [one for one in conditions if one.severity is Severity.PAGE]
        if controller.conditions.pages.open or any(one.code == "journal" for one in paging):
            pages |= {f"{one.code}/{one.subject}" for one in paging}
        if word is None and controller.acting:
            word = STATUS_WORDS.get(min((one.rank for one in conditions), default=Rank.NONE), "WARNING")
    return word, frozenset(pages)


def _suspects_outage(controller: Controller) -> bool:
    watch = controller.conditions
    return any(code == "not-judged" and region for code, region in watch.conditions) or any(
        (f"service:{name}/failing", "1") in watch.figures for name in MAIN_WORKLOADS
    )


class Witness:
    """Fills in `record` while a simulation runs.

    Call `begin` once the fleet is healthy, `see` with every event, and `wait_for_the_end` after the last fault. With a
    `reference`, it also compares the fleet with the reference operator's copy and with its untouched copy.
    """

    def __init__(self, world: SimulatedWorld, runs: Runs, reference: ReferenceMeter | None = None) -> None:
        self._world, self._runs, self._reference = world, runs, reference
        self.each_second: list[Callable[[], None]] = []
        self.record = JudgeRecord(ttl_s={name: world.ttl_s(name) for name in MAIN_WORKLOADS})
        self._resolvers = {name: Resolvers[str](ttl_s) for name, ttl_s in self.record.ttl_s.items()}
        self._demands = {name: deque[float](maxlen=ttl_s + 1) for name, ttl_s in self.record.ttl_s.items()}
        self._endpoints: dict[str, dict[str, ServedPlace]] = {}
        self._zone_versions = deque([world.zones[ZONE].current], maxlen=2)
        self._first: JudgedFleet | None = None
        self._twin: UntouchedTwin | None = None
        self._shed: ShedReplicas | None = None
        self._second_faults = {name: SecondFaults(ttl_s) for name, ttl_s in self.record.ttl_s.items()}
        self._mandates = MandateReader(world)
        self._rebalanced = False
        self._moved_for_balance: set[str] = set()

    def begin(self) -> None:
        """Record the fleet now and every second from now on."""
        world = self._world
        self._first = first = truth.fleet_of(world)
        if world.to_push is not None:  # a time window may have changed the weights of `ledger` already
            found = first.replicas[API.name]
            api = {
                name: one._replace(wanted=world.initial_replicas(name, API)) for name, one in found.items()
            }
            self._first = replace(first, replicas={**first.replicas, API.name: api})
        if self._world.database is not None:
            promote = self._world.database.database.promote
            self._record_accepted_risk(
                loss=promote is not Promote.PERSON, second_writer=promote is Promote.UNFENCED
            )
        if self._reference is not None:
            self._twin = UntouchedTwin(world)
            self._shed = ShedReplicas(world, self._twin)
        self.record.pod_start_s = max(cluster.ready_s for cluster in world.clusters.values())
        self._take_snapshot()

    def _record_accepted_risk(self, *, loss: bool, second_writer: bool) -> None:
        record, now = self.record, self._world.mono
        if loss:
            record.loss_accepted_at = min(now, record.loss_accepted_at)
        if second_writer:
            record.second_writer_accepted_at = min(now, record.second_writer_accepted_at)

    def _take_snapshot(self) -> None:
        world, clients, failures, demands = self._world, {}, {}, {}
        versions = truth.served_versions(world)
        for name in MAIN_WORKLOADS:
            self._demands[name].append(truth.demand_of(world, name))
            demands[name] = min(self._demands[name])
            self._endpoints[name] = truth.endpoints_of(world, name, demands[name])
            clients[name] = self._resolvers[name].ask(truth.shares_of(world, name, versions))
            failures[name] = failures_of(clients[name], self._endpoints[name])
        writers = tuple(world.database.writers()) if world.database is not None else ()
        if world.database is not None and world.database.strays:  # a person has promoted a copy by hand
            self._record_accepted_risk(loss=True, second_writer=True)
        unwell = any(one.answers < 1 for endpoints in self._endpoints.values() for one in endpoints.values())
        unwell |= truth.awaits_redeploy(world)
        running = [
            one.controller
            for one in world.processes
            if one.controller and one.alive and one.clock.running.is_set()
        ]
        word, pages = _status_word_and_pages(running)
        second = Second(
            at=world.mono,
            failures=failures,
            word=word,
            pages=pages,
            received=frozenset(key.split("/", 2)[2] for _, key in world.receivers.open),
            broken=unwell or (world.database is not None and len(writers) != 1),
            writers=writers,
            reference=self._reference.measure(self._endpoints, demands) if self._reference else None,
            leader_known=any(one.election.knows_leader() for one in running),
            outage_suspected=any(map(_suspects_outage, running)),
        )
        self.record.seconds.append(self._with_comparisons(second, clients, demands))
        for watcher in self.each_second:
            watcher()
        asyncio.get_running_loop().call_later(1.0, self._take_snapshot)

    def _with_comparisons(
        self, second: Second, clients: Mapping[str, Mapping[str, float]], demands: Mapping[str, float]
    ) -> Second:
        """Add what fails in the untouched copy, and what automation could do now. `clients`: each cluster's share, by application."""
        if self._twin is None or self._shed is None:
            return second
        mandates = self._mandates.read(self._endpoints, has_leader=second.word is not None)
        needless = self._shed.needless_share(clients, self._endpoints, demands)
        untouched, stranded, unavoidable = {}, {}, {}
        for name, endpoints in self._endpoints.items():
            in_fleet = ClientTraffic(clients[name], endpoints)
            in_twin = self._twin.measure(name, endpoints, demands[name])
            untouched[name] = in_twin.failing
            stranded[name] = sum(
                share for cluster, share in clients[name].items() if cluster in mandates[name].leaves
            )
            shed = self._shed.shed_share(in_fleet, demands[name]) - needless if name == LENDER else 0.0
            unavoidable[name] = Unavoidable(
                shedding=max(0.0, shed),
                second_fault=self._second_faults[name].undetectable_share(second.at, in_fleet, in_twin),
            )
        return second._replace(
            untouched=untouched,
            mandates=mandates,
            stranded=stranded,
            shed_needlessly={LENDER: needless},
            unavoidable=unavoidable,
        )

    def see(self, event: trace.Event) -> None:
        """Record one simulation event, if it is a new zone version, a controller's change, a fault or an operator's command."""
        self._mandates.see(event)
        if isinstance(event, trace.Published):
            self._zone_versions.append(self._world.zones[ZONE].current)
            if self._twin is not None and not event.by:
                self._twin.note_zone_edit(*self._zone_versions)
        elif isinstance(event, trace.Applied) and event.kind in ("scale", "records", "object"):
            self._note_change(event)
        elif isinstance(event, trace.FaultSwitched):
            desired = event.fault in FAULTS and FAULTS[event.fault].area in DELIBERATE_FAULT_AREAS
            if not desired or event.fault in MISTAKES:
                self._record_fault(event.fault, on=event.on)
        elif isinstance(event, trace.ControllerEvent) and event.what in ("frozen", "thawed"):
            self._record_fault(f"{event.holder} is frozen", on=event.what == "frozen")
        elif isinstance(event, trace.CommandAnswered) and event.verb not in ("plan", "policy-push"):
            self._note_command(event)

    def _record_fault(self, name: str, *, on: bool) -> None:
        troubles = self.record.troubles
        if on:
            troubles.append(PageableFault(name=name, began=self._world.mono))
        elif lasting := [one for one in troubles if one.name == name and one.ended is None]:
            lasting[-1].ended = self._world.mono

    def _note_command(self, event: trace.CommandAnswered) -> None:
        if event.refused:
            return
        if event.request.get(
            "accept_loss"
        ):  # also without an answer: the controller may have died after it began
            self._record_accepted_risk(loss=True, second_writer=True)
        if "error" not in event.answer:
            self.record.commands.append(event.at)
            self._rebalanced |= event.request.get("kind") == "rebalance"

    def _note_change(self, event: trace.Applied) -> None:
        """Record a controller's change if more requests fail with it than without it, assuming that DNS caches follow at once."""
        world, run = self._world, self._runs.of_intent(event.intent)
        if event.kind == "object" and not any(map(_runs_pods, (event.seen, *event.deleted))):
            return  # a creation, or a ConfigMap, removes no replica: others have, since the last note
        if event.kind == "scale" and run is not None and run.plan.run_kind is RunKind.REBALANCE:
            self._moved_for_balance |= {name for name, _, _ in self._set_by_others()} & {
                event.workload.split("/")[-1]
            }
        is_scale_down = event.kind == "scale" and not _adds_replicas(event)
        if self._shed and is_scale_down and run is not None and self._may_shed(LENDER, run.plan.run_kind):
            self._shed.note_shed(event)
        for name, known in self._endpoints.items():
            now = truth.endpoints_of(world, name, truth.demand_of(world, name))
            shares = earlier_shares = truth.shares_of(world, name, [self._zone_versions[-1]])
            earlier, what = now, "a DNS name"
            if event.kind == "records":
                earlier_shares = truth.shares_of(world, name, [self._zone_versions[0]])
            else:
                earlier = now | {
                    event.target: now[event.target]._replace(carries=known[event.target].carries)
                }
                numbers = f" from {event.seen} to {event.after}" if event.kind == "scale" else ""
                what = f"{event.workload} in {event.target}{numbers}"
                known[event.target] = now[event.target]
            before, after = sum(failures_of(earlier_shares, earlier)), sum(failures_of(shares, now))
            if after <= before or _adds_replicas(event):
                continue
            sheds = event.kind == "scale" and run is not None and self._may_shed(name, run.plan.run_kind)
            self.record.changes.append(
                JudgedChange(
                    at=event.at,
                    application=name,
                    what=what,
                    run=f"{run.id} ({run.plan.run_kind.value} started by {run.actor})"
                    if run
                    else "an unknown run",
                    before=before,
                    after=after,
                    accepted=sheds or (run is not None and _person_accepts(run, event)),
                )
            )

    def _may_shed(self, application: str, kind: RunKind) -> bool:
        """True if the policy makes this application shed replicas after a loss, in favour of a higher-priority application."""
        applications = self._world.full_policy.applications
        tier = next(one.tier for one in applications if one.name == application)
        return kind in (RunKind.EVACUATION, RunKind.STEERING) and any(
            one.on_shortage is OnShortage.SHED and one.tier < tier for one in applications
        )

    async def wait_for_the_end(self) -> None:
        """Let the fleet settle, and record its final state.

        While something is wrong, a simulated operator runs the commands that `status` suggests, up to a time limit.
        """
        world, began = self._world, self._world.mono
        repaired_at: float | None = None
        await world.clock.sleep(EVALUATION_WAIT_S)
        while True:
            self.record.ending = self._ending()
            wrong = {one.check for one in wrong_ending(self.record)} - {"lost-write"}
            # A page cannot begin to close before the operator has repaired its cause. Only the first repair counts.
            pages_until = (repaired_at or began) + PATIENCE_S
            until = pages_until if "endless-page" in wrong else began + DETECTION_S + 2 * SECONDS_LATE_S
            if wrong == {"differs-in-the-end"} and self._is_rebalancing():
                until = began + PATIENCE_S
            if not wrong or world.mono > until:
                return
            if await follow_status(world, lambda: True) and repaired_at is None:
                repaired_at = world.mono
            await world.clock.sleep(RETRY_S)

    def _is_rebalancing(self) -> bool:
        """Whether a rebalancing is under way, as at a time window's end. Its old replicas run until the new ones are ready."""
        return any(
            one.plan.run_kind is RunKind.REBALANCE and not one.closed for one in self._runs.by_id.values()
        )

    def _set_by_others(self) -> frozenset[tuple[str, str, int]]:
        """Return (workload, cluster, replica count) for each scaling by anyone other than `failover` and the autoscalers."""
        return frozenset(
            (ref.name, str(name), number)
            for name, cluster in self._world.clusters.items()
            for _, ref, number, manager in cluster.scaled_by
            if not manager.startswith(("failover", MANAGER))
        )

    def _ending(self) -> BeforeAndAfter:
        """Pair the fleet's initial and current state, and note which differences between them are legitimate."""
        world, first, last = self._world, self._first, truth.fleet_of(self._world)
        assert first is not None
        set_by_others = self._set_by_others()
        # A weighted fleet begins with even replicas. A rebalancing divides a person's numbers anew, also a scheduled one.
        divided_anew = {name for name, _, _ in set_by_others if self._rebalanced} | self._moved_for_balance
        divided_anew |= first.replicas.keys() - {BATCH.name, BOOKS.name} if world.trait == WEIGHTED else set()
        lost_writes = 0
        if (database := world.database) is not None:
            writers = database.writers()
            lost_writes = len(database.lost(writers[0])) if len(writers) == 1 else 0
            if database.beside:  # `shop` follows the writer, which the oracle of I44 checks
                divided_anew.add(WEB.name)
                first = replace(first, published={"ledger": first.published["ledger"]})
        return BeforeAndAfter(
            first=first,
            last=last,
            set_by_others=set_by_others,
            divided_anew=frozenset(divided_anew),
            unlisted=frozenset((str(one), str(name)) for one, name in (*world.unnamed, *world.unplaced)),
            takeover={ref.name: truth.takeover_of(world, ref) for ref in (WEB, API, *world.parts)},
            together=frozenset(
                one.ref.name
                for item in world.full_policy.applications
                if item.together
                for one in item.workloads
            ),
            lost_writes=lost_writes,
        )
