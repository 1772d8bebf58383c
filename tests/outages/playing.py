"""Plays one shape against the controller in virtual time, and records failed requests, overloads, pages and DNS answers."""

import asyncio
from collections import Counter
from dataclasses import dataclass, field
from math import inf

from failover.lab.simulation.fleet import PAGER
from failover.model.notifier import MessageEvent
from failover.model.policy import TrafficOrder
from tests.support.page_rules import PagerEvent

from .physics import Answer
from .shape import BEFORE_PODS, IN_PODS, ROLLING, Shape
from .world import PACES, OutageWorld
from .yardsticks import do_nothing

PERSON_S, QUIET_S = 300, 30
REMOVAL_MAX_S = 2700
STATUS_TOLD_AT, LOADS_TOLD_EVERY_S = (280, 580), 20


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    seed: int = 1
    traffic: TrafficOrder = TrafficOrder.ADAPTIVE
    five_vantages: bool = False
    pace: str = "usual"
    person: bool = False
    log: bool = False

    @property
    def pages_count(self) -> bool:
        return self.pace != "quick"


@dataclass(slots=True)
class Result:
    began: float
    """The world's time when the outage began. All other times are seconds since then."""
    lost: float = 0.0
    failed: Counter[tuple[int, str]] = field(default_factory=Counter)
    """As `Physics.failed`."""
    failing_at_end: float = 0.0
    answers: list[tuple[int, str, Answer]] = field(default_factory=list)
    """Each change of DNS, with its time and application."""
    pages: list[int] = field(default_factory=list)
    pager: list[PagerEvent] = field(default_factory=list)
    hurt: list[int] = field(default_factory=list)
    """The seconds in which at least 1 % of the requests failed."""
    failing: list[tuple[int, int]] = field(default_factory=list)
    """From when until when the leader saw clients fail that were not moved."""
    overloads: list[float] = field(default_factory=list)
    """For each played second, the largest share of a cluster's requests that failed for lack of capacity."""
    words: Counter[str] = field(default_factory=Counter)
    """The first word of `status` in each second in which at least 1 % of the requests failed."""
    told: list[tuple[float, str]] = field(default_factory=list)
    defects: list[str] = field(default_factory=list)

    @property
    def moved_at(self) -> int | None:
        return self.answers[0][0] if self.answers else None

    @property
    def changes(self) -> int:
        """The DNS changes of the application that had the most."""
        return max(Counter(application for _, application, _ in self.answers).values(), default=0)


async def person(world: OutageWorld, result: Result) -> None:
    """Five minutes after the first page, drain `north` as runbooks/clients-fail.md says; if that is refused, evacuate it."""
    while not world.receivers.pages(PAGER):
        await world.clock.sleep(1)
    await world.clock.sleep(PERSON_S)
    for kind, overrides in (("drain", []), ("evacuation", []), ("evacuation", ["still-serving"])):
        if result.moved_at is not None:
            return
        answer = await world.command(
            "start", kind=kind, domain="region/north", reason="paged", overrides=overrides
        )
        result.told.append(
            (world.mono - result.began, f"person: {kind} {overrides}: {answer.get('error', 'started')}")
        )
        await world.clock.sleep(30 if "error" in answer else 180)


async def play(shape: Shape, options: Options) -> Result:
    world = OutageWorld(
        shape,
        seed=options.seed,
        pace=PACES[options.pace],
        five_vantages=options.five_vantages,
        traffic=options.traffic,
    )
    await world.start()
    status = world.status_text()
    if world.status_word() != "OK" or world.receivers.pages(PAGER):
        raise RuntimeError(f"the fleet is not calm before the outage: {status}")
    result = Result(began=world.mono)
    if options.person:
        world.background_tasks.append(asyncio.ensure_future(person(world, result)))
    recorder = _Recorder(world, result)
    has_settled = _Served(world) if options.pages_count else _Quiet(world, result)
    removal, played_s = _Removal(world), 0
    while played_s < shape.played_s or removal.is_awaited:
        second, played_s = played_s, played_s + 1
        recorder.record(second, world.play_second(second))
        await world.clock.sleep(1)
        removal.note(second)
        if has_settled(second) and not removal.is_awaited:
            result.told.append((second, "settled: the controllers stop"))
            break
    _record_pages(world, result)
    if options.log:
        result.told += [(float(line[:10]) - result.began, f"log:{line[10:]}") for line in world.lines]
    result.defects = list(world.defects)
    answers = world.answers()
    await world.end()
    for later in range(played_s, shape.seconds):  # DNS stays as it is, while pods and autoscalers go on
        result.failing_at_end = world.physics.step(later, answers)
        if later < shape.played_s:
            recorder.record_overload()
        await world.clock.sleep(1)
    result.lost, result.failed = world.physics.lost, world.physics.failed
    return result


def _record_pages(world: OutageWorld, result: Result) -> None:
    for delivery in world.receivers.received:
        message, at = delivery.message, delivery.at - result.began
        if delivery.notifier == PAGER and (delivery.notified or message.event is MessageEvent.RESOLVED):
            result.pages += [round(at)] * delivery.notified
            sent = PagerEvent(at, message.event.value, message.key.split("/", 2)[2])
            result.pager.append(sent)
            text = " ".join((f"{message.title}.", *message.details, *message.commands))
            result.told.append((at, f"pager: {sent.event} {sent.key}: {text}"))


def _fails_unmoved(world: OutageWorld) -> bool:
    leader = world.acting.controller if world.acting else None
    return leader is not None and any(
        one["hurts"] and not one["moved"] for one in leader.conditions.incidents.rows()
    )


class _Recorder:
    """Writes each second into the result."""

    def __init__(self, world: OutageWorld, result: Result) -> None:
        self._world, self._result = world, result
        self._answers = world.answers()
        self._last_told: dict[object, str] = {}

    def record(self, second: int, lost: float) -> None:
        world, result = self._world, self._result
        result.failing_at_end = lost
        self.record_overload()
        self._record_answers(second)
        if lost >= 0.01:
            result.words[world.status_word()] += 1
            result.hurt.append(second)
        if _fails_unmoved(world):
            goes_on = result.failing and result.failing[-1][1] == second - 1
            result.failing.append((result.failing.pop()[0] if goes_on else second, second))
        if second in STATUS_TOLD_AT:
            result.told.append((second, f"{lost:.0%} fail. {world.status_text()}"))
        if second % LOADS_TOLD_EVERY_S == 0:
            loads = (
                f"{place.region} load {place.load:.1f}, ready {world.physics.ready(place)}, fails {place.failing:.0%}"
                for place in world.physics.places.values()
                if place.application == "shop"
            )
            self._tell_if_new(second, "loads", "; ".join(loads))
        if leader := world.leader():
            for (application, cluster), wait in leader.context.suspension_waits.items():
                self._tell_if_new(
                    second, (application, cluster), f"{application} in {cluster} waits: {wait.sentence}"
                )

    def record_overload(self) -> None:
        self._result.overloads.append(max(place.overload for place in self._world.physics.places.values()))

    def _record_answers(self, second: int) -> None:
        fleet, before, self._answers = self._world.physics.fleet, self._answers, self._world.answers()
        for application, answer in self._answers.items():
            if answer != before[application]:
                self._result.answers.append((second, application, answer))
                weighted = [f"{region} {share:.0%}" for region, share in answer.items()]
                regions = ", ".join(weighted if fleet.routing == "weighted" else answer)
                title = "DNS" if fleet.applications == 1 else f"DNS of {application}"
                self._result.told.append((second, f"{title}: {regions}"))

    def _tell_if_new(self, second: int, topic: object, text: str) -> None:
        if self._last_told.get(topic) != text:
            self._last_told[topic] = text
            self._result.told.append((second, text))


class _Removal:
    """Keeps the play of a fleet going until the replicas that automation has added are gone, because their removal can do harm.

    It does so only if the faults end within the shape's minutes. No yardstick fails a request after that.
    """

    def __init__(self, world: OutageWorld) -> None:
        shape = world.physics.shape
        self._world, self._until = world, 0
        self._is_due = shape.own_fleet and shape.faults_end < shape.played_s == shape.seconds
        self.is_awaited = False

    def note(self, second: int) -> None:
        leader = self._world.leader()
        if leader is not None and leader.context.history.preparations:
            self._until = second + QUIET_S
        self.is_awaited = self._is_due and second < min(self._until, REMOVAL_MAX_S)


class _Served:
    """Whether a play in the default fleet may end early: its faults are over, and every client was served for a TTL.

    A region may stay dead. A shape with its own fleet is played to its end.
    """

    def __init__(self, world: OutageWorld) -> None:
        self._world, self._served_s = world, 0
        shape = world.physics.shape
        self._faults_end = inf if shape.own_fleet else 0.0
        for fault in shape.faults:
            stays_dead = fault.kind == "dead" and fault.until is None and fault.every is None
            self._faults_end = max(self._faults_end, fault.begins if stays_dead else shape.end_of(fault))

    def __call__(self, second: int) -> bool:
        physics = self._world.physics
        alive = {region for region in physics.clusters if not physics.shape.share(second, region, ("dead",))}
        served = (
            second > self._faults_end
            and all(place.load * place.failing < 1e-9 for place in physics.places.values())
            and all(set(answer) == alive for answer in self._world.answers().values())
        )
        self._served_s = self._served_s + 1 if served else 0
        return self._served_s > physics.fleet.ttl


class _Quiet:
    """Whether a play at the quick pace may end early: the controller has had nothing to react to for QUIET_S.

    That is: no fault will begin or end, the last DNS change has reached the clients, no published cluster fails, and no
    healthy cluster waits for its clients.
    """

    def __init__(self, world: OutageWorld, result: Result) -> None:
        self._world, self._result, self._busy_until = world, result, 0.0
        shape = world.physics.shape
        harmless = all(fault.kind != "false-alarm" for fault in shape.faults) and do_nothing(shape) < 1e-9
        for fault in () if harmless else shape.faults:
            keeps_changing = fault.every is not None or fault.kind in ROLLING
            self._busy_until = max(self._busy_until, inf if keeps_changing else fault.until or fault.begins)

    def __call__(self, second: int) -> bool:
        physics, answers = self._world.physics, self._world.answers()
        for (application, region), place in physics.places.items():
            if region in answers[application]:
                busy = place.failing > 0
            else:
                broken = physics.shape.share(second, region, (*BEFORE_PODS, *IN_PODS), application)
                busy = physics.fleet.shares[region] > 0 and not broken
            if busy:
                self._busy_until = max(self._busy_until, second)
        if self._result.answers:
            self._busy_until = max(self._busy_until, self._result.answers[-1][0] + physics.fleet.ttl)
        return second > self._busy_until + QUIET_S
