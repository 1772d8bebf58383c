"""Pure functions that remove pools from a Cloudflare load balancer's configuration ("layout") and restore them.

`baseline` is the owner's layout before failover changed it, and `live` is the layout at Cloudflare now. A "place" is a region,
country or point of presence with its own pool list.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any, TypeAlias

DEFAULT, FALLBACK, WEIGHTS = "default_pools", "fallback_pool", "random_steering"
MAPS = ("region_pools", "country_pools", "pop_pools")

Layout: TypeAlias = dict[str, Any]
"""A load balancer's pool fields. Each list in a map has its own key, such as `region_pools/WNAM`."""


def layout_of(balancer: Mapping[str, Any]) -> Layout:
    places = {
        f"{name}/{place}": pools for name in MAPS for place, pools in (balancer.get(name) or {}).items()
    }
    plain = {DEFAULT: balancer[DEFAULT], FALLBACK: balancer[FALLBACK], WEIGHTS: balancer.get(WEIGHTS) or {}}
    return plain | places


def changed_fields(before: Layout, after: Layout) -> dict[str, Any]:
    """The fields of a balancer that differ."""
    old = _fields(before)
    return {name: value for name, value in _fields(after).items() if value != old[name]}


def with_keys_of(live: Layout, wanted: Layout) -> Layout:
    """Adds to `wanted` the places and weights that only `live` has, set to the defaults of `wanted`. A PATCH then overwrites them
    even if it cannot remove them.
    """
    weights = {pool: weight_of(wanted, pool) for pool in _own_weights(live)}
    return dict.fromkeys(_lists(live), wanted[DEFAULT]) | wanted | {WEIGHTS: _with_weights(wanted, weights)}


def _fields(layout: Layout) -> dict[str, Any]:
    fields = {name: layout[name] for name in (DEFAULT, FALLBACK, WEIGHTS)}
    fields |= {name: {} for name in MAPS}
    for key, pools in _lists(layout).items():
        if key != DEFAULT:
            name, _, place = key.partition("/")
            fields[name][place] = pools
    return fields


def _lists(layout: Layout) -> dict[str, list[str]]:
    return {key: pools for key, pools in layout.items() if key not in (FALLBACK, WEIGHTS)}


def listed_pools(layout: Layout) -> list[str]:
    """The pools of all lists, the default ones first. The fallback pool may be in none."""
    return list(dict.fromkeys([*layout[DEFAULT], *(pool for one in _lists(layout).values() for pool in one)]))


def fields_with(layout: Layout, pools: Collection[str]) -> list[str]:
    """Lists the layout's keys that mention one of `pools`, in a pool list or as the fallback pool."""
    held = _lists(layout) | {FALLBACK: [layout[FALLBACK]]}
    return [key for key, own in held.items() if not set(own).isdisjoint(pools)]


def _own_weights(layout: Layout) -> dict[str, float]:
    return layout[WEIGHTS].get("pool_weights") or {}


def weight_of(layout: Layout, pool: str) -> float:
    return float(_own_weights(layout).get(pool, layout[WEIGHTS].get("default_weight", 1)))


def _with_weights(layout: Layout, weights: Mapping[str, float]) -> Any:
    held = layout[WEIGHTS]
    return held | {"pool_weights": _own_weights(layout) | dict(weights)} if weights else held


def steered_layout(
    baseline: Layout, off: Collection[str], raised: Sequence[str], serving: Sequence[str], *, weighted: bool
) -> Layout:
    """Returns the baseline without the pools in `off`, and with the standby pools in `raised` added to the default pools.

    A place left without pools gets the default ones, since a PATCH may not be able to drop it. Cloudflare uses the fallback
    pool whatever its health, so if that pool is off, the last pool in `serving` replaces it.
    """
    kept = {key: [pool for pool in pools if pool not in off] for key, pools in _lists(baseline).items()}
    default = list(dict.fromkeys([*kept[DEFAULT], *raised]))
    default = default if set(default) & set(serving) else [*default, *serving]
    return {key: pools or default for key, pools in kept.items() if baseline[key]} | {
        DEFAULT: default,
        FALLBACK: serving[-1] if baseline[FALLBACK] in off and serving else baseline[FALLBACK],
        WEIGHTS: _with_weights(
            baseline, {pool: 1 for pool in raised if weighted and not weight_of(baseline, pool)}
        ),
    }


def failback_layout(live: Layout, baseline: Layout, expected: Layout, managed: Collection[str]) -> Layout:
    """The layout to restore at failback.

    Fields that are as failover left them (`expected`) return to the baseline (`baseline`). The owner's later edits and deletions
    are kept: in an edited list, only the pools that failover changed (`managed`) regain their positions.
    """
    found = {}
    for key in dict.fromkeys([*baseline, *live]):
        if live.get(key) == expected.get(key):
            found[key] = baseline.get(key)
        elif key == FALLBACK:
            found[key] = live[key]
        elif key == WEIGHTS:
            lost = _own_weights(baseline).keys() - _own_weights(live).keys()
            back = (pool for pool in managed if pool in lost or not weight_of(baseline, pool))
            found[key] = _with_weights(live, {pool: weight_of(baseline, pool) for pool in back})
        elif key in live:
            emptied = key != DEFAULT and key in baseline and set(baseline[key]) <= set(managed)
            lent = {*expected[DEFAULT], *live[DEFAULT]} if emptied else set()
            own = [pool for pool in live[key] if pool not in lent]
            found[key] = _merged(own, baseline.get(key, []), managed) or None
    return {DEFAULT: live[DEFAULT]} | {key: value for key, value in found.items() if value is not None}


def _merged(live: Sequence[str], baseline: Sequence[str], managed: Collection[str]) -> list[str]:
    """Undoes failover's changes to the `managed` pools in a list that the owner has edited since."""
    pools = [pool for pool in live if pool in baseline or pool not in managed]
    for index, pool in enumerate(baseline):
        if pool in managed and pool not in pools:
            pools.insert(
                max((pools.index(one) + 1 for one in baseline[:index] if one in pools), default=0), pool
            )
    return pools


def without_deleted_pools(layout: Layout, pools: Collection[str], fallback: str) -> Layout:
    """The layout without pools that were deleted. `fallback` stands in for a deleted fallback pool."""
    lists = {key: [one for one in held if one in pools] for key, held in _lists(layout).items()}
    weights = layout[WEIGHTS]
    if weights.get("pool_weights"):
        weights = weights | {
            "pool_weights": {key: one for key, one in weights["pool_weights"].items() if key in pools}
        }
    return {key: held for key, held in lists.items() if held or key == DEFAULT} | {
        FALLBACK: layout[FALLBACK] if layout[FALLBACK] in pools else fallback,
        WEIGHTS: weights,
    }
