"""Checks an application's time windows, the recurring periods in which its placement weights or groups differ.

Each window needs a valid schedule and must affect some workload. Windows must not overlap, or start in the hour that a change
to daylight saving time skips.
"""

from collections.abc import Iterator
from typing import Any

from failover.model.policy import Fleet
from failover.model.reasons import Problem
from failover.model.schedule import Window
from failover.policy.compile import Parsed
from failover.policy.cron import CronError, parse_cron, zone_of
from failover.policy.fleet_index import FleetIndex
from failover.policy.lint.known_names import KnownNames
from failover.policy.lint.window_overlaps import find_overlap
from failover.policy.placing import resolve_placement, window_of
from failover.policy.windows import skipped_start

DURATION_MIN_S, DURATION_MAX_S = 60.0, 7 * 86400.0


def check_windows(item: Parsed, known: KnownNames) -> Iterator[Problem]:
    """Every problem of an application's windows."""
    spec, sound, names = item.document.spec, [], set()
    for number, one in enumerate(spec.windows):
        path = ("spec", "windows", number)
        if one.name in names:
            yield item.marked.problem((*path, "name"), f"the window {one.name!r} is listed twice")
        names.add(one.name)
        wrong = [*_check_times(item, path, one), *_check_weights_and_groups(item, path, one, known)]
        yield from wrong
        if not wrong:
            made = window_of(known.index or FleetIndex(Fleet(name="", clusters=(), vantages=())), one)
            sound.append((number, made))
            if known.index is not None:
                yield from _check_placement_effect(item, path, made, known.index)
    found = find_overlap(tuple(window for _, window in sound))
    if found is not None:
        first, second, at = found
        number = next(number for number, window in sound if window is second)
        sentence = (
            f"this time window is still active when it is due to start again ({at:%Y-%m-%d %H:%M} "
            "UTC, for example): shorten the window, or start it less often"
            if first is second
            else f"begins while window {first.name} is active ({at:%Y-%m-%d %H:%M} UTC, for example): windows must not overlap"
        )
        yield item.marked.problem(("spec", "windows", number), sentence)


def _check_times(item: Parsed, path: tuple[str | int, ...], one: Any) -> Iterator[Problem]:
    wrong = False
    for field, read in (("cron", parse_cron), ("timezone", zone_of)):
        try:
            read(getattr(one, field))
        except CronError as error:
            wrong = True
            yield item.marked.problem((*path, field), str(error))
    if not DURATION_MIN_S <= one.duration <= DURATION_MAX_S:
        yield item.marked.problem((*path, "duration"), "must be between 1m and 7d")
    if wrong:
        return
    gap = skipped_start(Window(name=one.name, cron=one.cron, timezone=one.timezone, duration_s=one.duration))
    if gap is not None:
        sentence = (
            f"would begin at {gap:%Y-%m-%d %H:%M}, which does not exist in {one.timezone} "
            "because the clocks change that day: choose another time"
        )
        yield item.marked.problem((*path, "cron"), sentence)


def _check_weights_and_groups(
    item: Parsed, path: tuple[str | int, ...], one: Any, known: KnownNames
) -> Iterator[Problem]:
    if not one.weights and not one.groups:
        yield item.marked.problem(
            path,
            "this time window has neither weights nor groups, so it does not change the placement of replicas",
        )
    for field in ("weights", "groups"):
        for text in getattr(one, field):
            if sentence := known.domain_problem(text):
                yield item.marked.problem((*path, field, text), sentence)


def _check_placement_effect(
    item: Parsed, path: tuple[str | int, ...], window: Window, index: FleetIndex
) -> Iterator[Problem]:
    """Checks that a window names a cluster that some workload may use, and leaves each workload a cluster with a weight above 0."""
    weights, touched = dict(window.weights), {*dict(window.weights), *dict(window.groups)}
    used = False
    for document in item.document.spec.placed:
        rules = resolve_placement(index, document).rules
        used = used or any(rule.cluster in touched for rule in rules)
        if rules and not any(weights.get(rule.cluster, rule.weight) for rule in rules):
            name = document.name or ", ".join(document.names)
            yield item.marked.problem(
                (*path, "weights"),
                f"leaves no cluster with a weight above 0 for workload {name} during this time window",
            )
    if not used:
        yield item.marked.problem(
            path,
            "this time window changes nothing, because none of the clusters that it names is in a workload's placement",
        )
