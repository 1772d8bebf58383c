"""Plays one shape in virtual time, and records failed requests, pages and DNS answers."""

import asyncio
from collections import Counter
from dataclasses import dataclass, field

from failover.lab.simulation.fleet import PAGER, WEB
from failover.lab.simulation.load_effects import CollapsingPods
from failover.lab.simulation.lost_requests import Resolvers, answered_shares
from failover.lab.simulation.timely_conditions import evaluate_in_time
from failover.lab.simulation.waiting import wait_until_healthy
from failover.model.notifier import MessageEvent
from failover.model.policy import TrafficOrder
from tests.support.page_rules import PagerEvent

from .shape import CLUSTERS, TTL_S, Clients, Shape, evenly
from .world import OutageWorld

CALM_S, PERSON_S = 30, 300
STATUS_TOLD_AT = (280, 580)


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    seed: int = 1
    traffic: TrafficOrder = TrafficOrder.ADAPTIVE
    five_vantages: bool = False
    real_pace: bool = False
    person: bool = False
    log: bool = False


@dataclass(slots=True)
class Result:
    began: float
    """The world's time when the outage began. All other times are seconds since then."""
    lost: float = 0.0
    moved_at: int | None = None
    answers: list[tuple[int, set[str | None]]] = field(default_factory=list)
    """The regions in DNS after each change."""
    pages: list[int] = field(default_factory=list)
    pager: list[PagerEvent] = field(default_factory=list)
    hurt: list[int] = field(default_factory=list)
    """The seconds in which at least 1 % of the requests failed."""
    failing: list[tuple[int, int]] = field(default_factory=list)
    """From when until when the leader saw clients fail that were not moved."""
    words: Counter[str] = field(default_factory=Counter)
    """The first word of `status` in each second in which at least 1 % of the requests failed."""
    told: list[tuple[float, str]] = field(default_factory=list)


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
        five_vantages=options.five_vantages,
        real_pace=options.real_pace,
        traffic=options.traffic,
    )
    world.send_clients(evenly(CLUSTERS))
    world.boot()
    world.start_vantages()
    world.background_tasks.append(asyncio.ensure_future(evaluate_in_time(world)))
    await wait_until_healthy(world)
    await world.clock.sleep(CALM_S)
    if world.status_word() != "OK" or world.receivers.pages(PAGER):
        raise RuntimeError(f"the fleet is not calm before the outage: {world.status_text()}")
    result = Result(began=world.mono)
    if options.person:
        world.background_tasks.append(asyncio.ensure_future(person(world, result)))
    await _count_requests(world, shape, result)
    for one in world.receivers.received:
        if one.notifier == PAGER:
            result.pages += [round(one.at - result.began)] * one.notified
            if one.notified or one.message.event is MessageEvent.RESOLVED:
                sent = PagerEvent(
                    one.at - result.began, one.message.event.value, one.message.key.split("/", 2)[2]
                )
                result.pager.append(sent)
                text = " ".join((f"{one.message.title}.", *one.message.details, *one.message.commands))
                result.told.append((sent.at, f"pager: {sent.event} {sent.key}: {text}"))
    if options.log:
        result.told += [(float(line[:10]) - result.began, f"log:{line[10:]}") for line in world.lines]
    await world.stop()
    for task in world.background_tasks:
        task.cancel()
    return result


def _fails_unmoved(world: OutageWorld) -> bool:
    leader = world.acting.controller if world.acting else None
    return leader is not None and any(
        one["hurts"] and not one["moved"] for one in leader.conditions.incidents.rows()
    )


async def _count_requests(world: OutageWorld, shape: Shape, result: Result) -> None:
    """Play the faults second by second. After the played minutes, DNS and replicas stay as they are."""
    resolvers, before, served_s = Resolvers[str | None](TTL_S), evenly(CLUSTERS), 0
    pods = CollapsingPods()
    for at in range(shape.played_s):
        world.switch_faults(at)
        answer: Clients = {
            name and world.region_of(name): part for name, part in answered_shares(world, "shop").items()
        }
        if any(abs(answer.get(one, 0) - before.get(one, 0)) > 0.01 for one in CLUSTERS):
            result.moved_at, before = result.moved_at or at, answer
            result.answers.append((at, set(answer)))
            result.told.append((at, f"DNS: {', '.join(map(str, answer))}"))
        clients = resolvers.ask(answer)
        world.send_clients(clients)
        ready = {one: world.ready(name, WEB) for one, name in CLUSTERS.items()}
        lost = shape.lost(at, clients, ready, pods)
        result.lost += lost
        if lost >= 0.01:
            result.words[world.status_word()] += 1
            result.hurt.append(at)
        if _fails_unmoved(world):
            goes_on = result.failing and result.failing[-1][1] == at - 1
            result.failing.append((result.failing.pop()[0] if goes_on else at, at))
        if at in STATUS_TOLD_AT:
            result.told.append((at, f"{lost:.0%} fail. {world.status_text()}"))
        alive = {one for one in CLUSTERS if not shape.share(at, one, ("dead",))}
        served_s = served_s + 1 if lost < 1e-9 and set(answer) == alive and shape.is_settled(at) else 0
        if served_s > TTL_S:
            break
        await world.clock.sleep(1)
    result.lost += sum(
        shape.lost(later, resolvers.ask(answer), ready, pods) for later in range(at + 1, shape.seconds)
    )
