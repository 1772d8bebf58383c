"""Draws shapes with one event each, in ordinary or in hot fleets.

Recorded figures name a sample by its seed, so any change to these lists, or to the order of the draws, makes them useless.
"""

from random import Random
from typing import Any

from .shape import REGIONS, Shape, Statement, parse_shape

Fields = dict[str, Any]

LAYOUTS = [
    *[("two", {"regions": 2})] * 2,
    ("two-70-30", {"regions": 2, "routing": "latency", "clients": [70, 30]}),
    ("two-weighted", {"regions": 2, "routing": "weighted"}),
    ("standby", {"regions": 2, "routing": "standby"}),
    *[("three", {"regions": 3})] * 2,
    ("latency", {"regions": 3, "routing": "latency", "clients": [70, 20, 10]}),
    ("weights", {"regions": 3, "routing": "weighted", "clients": [70, 20, 10]}),
    ("five", {"regions": 5}),
]
EVENTS = {
    "dead": [{"kind": "dead"}],
    "dead-4-min": [{"kind": "dead", "until": 240}],
    "cut-40-s": [{"kind": "network", "until": 40}],
    "crash-5-min": [{"kind": "pods", "until": 300}],
    "errors-30": [{"kind": "dependency", "share": 0.3}],
    "errors-60-4-min": [{"kind": "dependency", "share": 0.6, "until": 240}],
    "lossy-20": [{"kind": "network", "share": 0.2, "until": 480}],
    "zone": [{"kind": "pods-lost", "share": 0.33}, {"kind": "ingress", "share": 0.33, "until": 45}],
    "surge-here": [{"kind": "surge", "times": 2.5, "until": 480}],
    "surge-all": [{"kind": "surge", "times": 1.8, "until": 480}],
    "rollout": [{"kind": "rollout"}],
    "node-upgrade": [{"kind": "node-upgrade"}],
}
EVERYWHERE = ("surge-all", "rollout", "node-upgrade")
HOT_LAYOUTS = [
    ("two", {"regions": 2}),
    ("three", {"regions": 3}),
    ("three-latency", {"regions": 3, "routing": "latency"}),
    ("latency", {"regions": 3, "routing": "latency", "clients": [50, 30, 20]}),
    ("weights", {"regions": 3, "routing": "weighted", "clients": [50, 30, 20]}),
]
HOT_EVENTS = (
    "dead",
    "dead-4-min",
    "crash-5-min",
    "errors-30",
    "lossy-20",
    "zone",
    "surge-here",
    "node-upgrade",
)
STATED_ERROR_MAX = 0.25


def draw_sample(count: int, seed: int, *, hot: bool = False, **overrides: Any) -> dict[str, Shape]:
    """By name. Every 120 shapes, or 40 hot ones, hold each pair of a layout and an event once.

    A larger count only appends shapes. `overrides` are those of `parse_shape`. Raises ShapeError.
    """
    dice, stating_dice = Random(seed), Random(f"states/{seed}")
    layouts, events = (HOT_LAYOUTS, HOT_EVENTS) if hot else (LAYOUTS, EVENTS)
    pairs = [(layout, event) for layout in layouts for event in events]
    dice.shuffle(pairs)
    shapes, stating = {}, 0
    for number in range(count):
        (layout_name, layout), event = pairs[number % len(pairs)]
        fleet = layout | (_draw_hot_traits(dice) if hot else _draw_traits(dice))
        if layout_name == "standby":
            fleet["standby"] = dice.choice((0, fleet["replicas"] // 2, fleet["replicas"]))
            region = "north"
        else:
            region = dice.choice(REGIONS[: min(3, fleet["regions"])])
        faults = [fault | ({} if event in EVERYWHERE else {"in": [region]}) for fault in EVENTS[event]]
        name = f"h{number:02}-{layout_name}-{event}" if hot else f"{number:03}-{layout_name}-{event}"
        shape = parse_shape(name, {"fleet": fleet, "faults": faults}, **overrides)
        if number % 3 == 0:  # one of each three states its load
            stating = number + stating_dice.randrange(3)
        if number == stating and not overrides.get("states"):
            shape = shape.model_copy(update={"states": _draw_statement(stating_dice, shape)})
        shapes[name] = shape
    return shapes


def _draw_statement(dice: Random, shape: Shape) -> Statement:
    error = dice.uniform(-STATED_ERROR_MAX, STATED_ERROR_MAX)
    return Statement(
        utilisation=min(1.0, (1 + error) / shape.fleet.headroom), collapses=shape.fleet.collapses
    )


def _draw_sizes(dice: Random, *, replicas: tuple[int, ...], headrooms: tuple[float, ...]) -> Fields:
    return {
        "replicas": dice.choice(replicas),
        "headroom": dice.choice(headrooms),
        "ttl": dice.choice((5, 30, 60, 300)),
        "start": dice.choice((15, 30, 90)),
    }


def _draw_traits(dice: Random) -> Fields:
    fleet = _draw_sizes(dice, replicas=(2, 4, 10, 30), headrooms=(1.25, 1.6, 2.5, 5))
    traits = (
        (0.5, {"autoscaler": dice.choice((2, 4))}),
        (0.3, {"sticky": 0.1}),
        (0.3, {"retries": 2}),
        (0.2, {"cold": True}),
        (0.15, {"collapses": True}),
        (0.15, {"applications": 3, "room": 1.5}),
    )
    for chance, trait in traits:
        if dice.random() < chance:
            fleet |= trait
    return fleet


def _draw_hot_traits(dice: Random) -> Fields:
    """Replicas at 70 or 80 % that suffer under overload."""
    fleet = _draw_sizes(dice, replicas=(4, 10), headrooms=(1.25, 1.43))
    fleet |= dice.choice(({"retries": 2}, {"collapses": True}))
    return fleet | dice.choice(({}, {"room": 1.5}, {"autoscaler": 2}))
