"""Converts the placement engine's input to numpy arrays, on which the rest of the engine computes.

A site is a cluster and a demand is a workload. There is one row for each (demand, site) pair that the rules allow: a workload
that may run in `east` and `west` has two rows. Brackets give array shapes: D demands, S sites, R resources, P rows. The rows of
demand d are `start[d]:start[d + 1]`, ordered by site (CSR layout).

Sites are ordered by domain and name, demands by tier and then by a hash of their key. So the order of the input does not change
the answer, and no workload is always served first.
"""

from collections.abc import Iterable, Mapping, Sequence
from hashlib import blake2b
from itertools import chain, repeat
from operator import attrgetter
from typing import Any

import numpy as np
import numpy.typing as npt

from failover.model.policy import OnShortage
from failover.model.values import value_type
from failover.planner.placement.engine.problem import (
    EngineDemand,
    EngineProblem,
    EngineSite,
    EngineStrategy,
    SiteRule,
)

Ints = npt.NDArray[np.int64]
Floats = npt.NDArray[np.float64]
Bools = npt.NDArray[np.bool_]
Rows = npt.NDArray[np.int32]

PRICE_MAX = 1e100
"""Higher prices count as this, so that sums stay finite."""
NO_MAXIMUM = np.iinfo(np.int32).max
STRATEGIES = tuple(EngineStrategy)


@value_type
class PreparedProblem:
    """A problem's constant data as arrays. The module docstring explains the shapes D, S, R and P."""

    problem: EngineProblem
    sites: tuple[EngineSite, ...]
    demands: tuple[EngineDemand, ...]
    resources: tuple[str, ...]
    site_index: dict[str, int]  # by name
    demand_index: dict[str, int]  # by key

    # Sites
    free: Ints  # [S, R] free resources, less the headroom
    capacity: Ints  # [S, R] allocatable resources
    largest_free: Ints  # [S, R] the most that is free on one node now
    largest: Ints  # [S, R] the same for an empty node, where other workloads may free capacity
    price: Floats  # [S, R] price of one unit
    idle: Floats  # [S] 1 - utilisation
    takes: Bools  # [S] accepts new replicas: it is open, and its free resources are known

    # Demands
    tier: Ints  # [D] 1 is the most important
    distinct_tiers: Ints  # each tier that occurs once, in ascending order
    replicas: Ints  # [D] wanted in total
    tie_breaker: Floats  # [D] 0 to 1, from the hash of the key
    strategy: npt.NDArray[np.int8]  # [D] index in STRATEGIES
    whole: Bools  # [D] all replicas at one site or none (a single writer)
    standby: Ints  # [D] replicas that run in later groups although the first has capacity
    may_shed: Bools  # [D] on shortage: may make lower tiers shed replicas
    hold: Bools  # [D] on shortage: places all missing replicas or none
    may_be_shed: Bools  # [D] may lose replicas to a higher tier
    keeps: Ints  # [D] replicas at each site that are never shed
    request: Ints  # [D, R] resources of one replica
    asks: tuple[Ints, ...]  # `request` by resource, [R][D]: a contiguous column is faster to read
    freed: Ints  # [D, R] resources that one shed replica frees
    with_minimum: Bools  # [D] any of its rows has a minimum
    first_group: npt.NDArray[np.int32]  # [D] the least `group` of its rows; 0 without rows
    last_group: npt.NDArray[np.int32]  # [D] the greatest `group` of its rows; 0 without rows
    start: Ints  # [D + 1] where the rows of each demand start

    # Rows
    site: Rows  # [P] index in `sites`
    demand: Rows  # [P] index in `demands`
    weight: npt.NDArray[np.float32]  # [P] the site's share
    minimum: Rows  # [P] least replicas, by the rules
    maximum: Rows  # [P] most replicas, by the rules
    aided: Rows  # [P] most replicas if other workloads free capacity; at least `maximum`
    group: npt.NDArray[np.int32]  # [P] groups are filled in ascending order
    current: Rows  # [P] replicas that run there now
    pending: Rows  # [P] those of them that have no node
    named: Bools  # [P] the rules name the site; other rows exist only for replicas that run there
    fits: Bools  # [P] named, the site takes replicas, and one replica is within `largest`

    def rows_of(self, demand: int) -> slice:
        """Row numbers of one demand."""
        return slice(int(self.start[demand]), int(self.start[demand + 1]))

    def row(self, demand: int, site: int) -> int | None:
        """The row of one demand at one site; None if there is none."""
        rows = self.rows_of(demand)
        at = int(np.searchsorted(self.site[rows], site)) + rows.start
        return at if at < rows.stop and self.site[at] == site else None


def prepare(problem: EngineProblem) -> PreparedProblem:
    """Builds the arrays, reading every object once. Ignores sites that the rules name and the problem lacks."""
    sites = tuple(sorted(problem.sites, key=lambda site: (sorted(site.domains.items()), site.name)))
    site_index = {site.name: index for index, site in enumerate(sites)}
    tie_breaker = tie_breakers(demand.key for demand in problem.demands)
    tiers = np.array([demand.tier for demand in problem.demands], dtype=np.int64)
    order = np.lexsort((tie_breaker, tiers))
    demands = tuple([problem.demands[at] for at in order.tolist()])
    resources = _resources(sites, demands)
    rows = _gather_rows(demands, site_index)
    request = _resource_matrix([demand.request for demand in demands], resources)
    largest_free = np.full((len(sites), len(resources)), np.iinfo(np.int64).max)
    largest = largest_free.copy()
    for index, site in enumerate(sites):
        whole = site.largest_free_node if site.largest_node is None else site.largest_node
        if site.largest_free_node is not None:
            largest_free[index] = [site.largest_free_node.get(resource, 0) for resource in resources]
        if whole is not None:
            largest[index] = [whole.get(resource, 0) for resource in resources]
    takes = np.array([site.open and site.free is not None for site in sites], dtype=bool)
    fits = takes[rows.site] & (request.sum(axis=1) > 0)[rows.demand] & rows.named
    for index in range(len(resources)):
        if len(request) and request[:, index].max() > largest[:, index].min():
            fits &= request[:, index][rows.demand] <= largest[:, index][rows.site]
    free = np.maximum(_resource_matrix([site.free or {} for site in sites], resources), 0)
    capacity = _resource_matrix([site.capacity or site.free or {} for site in sites], resources)
    rules = [demand.rules for demand in demands]
    return PreparedProblem(
        problem=problem,
        sites=sites,
        demands=demands,
        resources=resources,
        site_index=site_index,
        demand_index={demand.key: index for index, demand in enumerate(demands)},
        free=np.floor(free * (1 - problem.headroom)).astype(np.int64),
        capacity=capacity,
        largest=largest,
        largest_free=largest_free,
        price=_prices(sites, resources),
        idle=np.array(
            [1.0 if site.utilisation is None else min(1.0, max(0.0, 1 - site.utilisation)) for site in sites]
        ),
        takes=takes,
        tier=tiers[order],
        distinct_tiers=np.unique(tiers),
        replicas=np.array([max(0, demand.replicas) for demand in demands], dtype=np.int64),
        tie_breaker=tie_breaker[order],
        strategy=np.array([STRATEGIES.index(rule.strategy) for rule in rules], dtype=np.int8),
        whole=np.array([rule.whole for rule in rules], dtype=bool),
        standby=np.array([rule.standby for rule in rules], dtype=np.int64),
        may_shed=np.array([rule.on_shortage is OnShortage.SHED for rule in rules], dtype=bool),
        hold=np.array([rule.on_shortage is OnShortage.HOLD for rule in rules], dtype=bool),
        may_be_shed=np.array(
            [demand.may_give_up and not demand.rules.whole for demand in demands], dtype=bool
        ),
        keeps=np.array([demand.keeps for demand in demands], dtype=np.int64),
        request=request,
        asks=tuple(np.ascontiguousarray(column) for column in request.T),
        freed=_freed_resources(demands, request, resources),
        with_minimum=_reduce_per_demand(np.maximum, rows.minimum, rows.start) > 0,
        first_group=_reduce_per_demand(np.minimum, rows.group, rows.start),
        last_group=_reduce_per_demand(np.maximum, rows.group, rows.start),
        start=rows.start,
        site=rows.site,
        demand=rows.demand,
        weight=rows.weight,
        minimum=rows.minimum,
        maximum=rows.maximum,
        aided=rows.aided,
        group=rows.group,
        current=rows.current,
        pending=_pending_per_row(demands, site_index, rows.site, rows.start),
        named=rows.named,
        fits=fits,
    )


def _pending_per_row(
    demands: Sequence[EngineDemand], site_index: Mapping[str, int], site: Rows, start: Ints
) -> Rows:
    found = np.zeros_like(site)
    for index, demand in enumerate(demands):
        for name, count in demand.pending.items() if demand.pending else ():
            rows = slice(start[index], start[index + 1])
            found[rows][site[rows] == site_index.get(name, -1)] = count
    return found


def tie_breakers(keys: Iterable[str]) -> Floats:
    """Hashes each key to a number between 0 and 1, which breaks ties and offsets the rounding."""
    digests = b"".join([blake2b(key.encode(), digest_size=8).digest() for key in keys])
    return np.frombuffer(digests, dtype=">u8").astype(np.float64) / 2**64


def _reduce_per_demand(ufunc: np.ufunc, values: npt.NDArray[Any], start: Ints) -> npt.NDArray[Any]:
    """Reduces each demand's rows to their minimum or maximum, with shape [D]. A demand without rows gets 0."""
    found = np.zeros(len(start) - 1, dtype=values.dtype)
    some = np.flatnonzero(start[1:] > start[:-1])
    if len(some):
        found[some] = ufunc.reduceat(values, start[some])
    return found


def _resources(sites: Iterable[EngineSite], demands: Iterable[EngineDemand]) -> tuple[str, ...]:
    names: set[str] = set()
    for demand in demands:
        names.update(demand.request)
    return tuple(sorted(names)) or tuple(sorted({name for site in sites for name in site.free or {}}))


def _resource_matrix(quantities: Sequence[Mapping[str, int]], resources: tuple[str, ...]) -> Ints:
    """Returns the quantities as a matrix, built by column: a list of lists would create a hundred thousand objects."""
    columns = [np.array([quantity.get(name, 0) for quantity in quantities]) for name in resources]
    return np.array(columns, dtype=np.int64).reshape(len(resources), len(quantities)).T.copy()


def _freed_resources(demands: Sequence[EngineDemand], request: Ints, resources: tuple[str, ...]) -> Ints:
    """Returns the resources that one shed replica frees, capped at its request so that a restored replica always fits again."""
    if all(demand.freed is None for demand in demands):
        return request
    return np.minimum(
        request,
        _resource_matrix(
            [demand.request if demand.freed is None else demand.freed for demand in demands], resources
        ),
    )


def _prices(sites: Sequence[EngineSite], resources: tuple[str, ...]) -> Floats:
    """Returns the price of each resource at each site. Negative and infinite prices count as 0; `validation` reports them."""
    table = np.array([[site.price.get(name, 0.0) for name in resources] for site in sites], dtype=np.float64)
    table = table.reshape(len(sites), len(resources))
    return np.where(np.isfinite(table) & (table > 0), np.minimum(table, PRICE_MAX), 0.0)


@value_type
class _RowArrays:
    """Rows by demand and site. `named`: the rules name the site; other rows exist for replicas that run there."""

    start: Ints
    site: Rows
    demand: Rows
    weight: npt.NDArray[np.float32]
    minimum: Rows
    maximum: Rows
    aided: Rows
    group: npt.NDArray[np.int32]
    current: Rows
    named: Bools


class _RuleSites:
    """The sites of each rule, as indices. Many rules share one tuple of names, so each tuple is looked up once, by identity.

    By rule: `length`, how many sites; `first`, the least index, -1 without any.
    """

    def __init__(self, choices: list[SiteRule], site_index: Mapping[str, int]) -> None:
        identity = np.array([id(choice.sites) for choice in choices], dtype=np.uint64)
        _, first, self._tuple_of = np.unique(identity, return_index=True, return_inverse=True)
        sites: list[Rows] = []
        for at in first.tolist():
            known = {site_index[name] for name in choices[at].sites if name in site_index}
            sites.append(np.array(sorted(known), dtype=np.int32))
        self._sites = np.concatenate([*sites, np.zeros(0, dtype=np.int32)])
        length = np.array([len(one) for one in sites], dtype=np.int64)
        self._begin = np.cumsum(length) - length
        self.length: Ints = length[self._tuple_of]
        self.first: Ints = np.array([one[0] if len(one) else -1 for one in sites], dtype=np.int64)[
            self._tuple_of
        ]

    def joined(self, order: Ints) -> Rows:
        """The sites of all rules, one rule after the other."""
        length = self.length[order]
        offset = np.cumsum(length) - length
        at = np.repeat((self._begin[self._tuple_of[order]] - offset).astype(np.int32), length)
        at += np.arange(len(at), dtype=np.int32)
        found: Rows = self._sites[at]
        return found


def _gather_rows(demands: tuple[EngineDemand, ...], site_index: Mapping[str, int]) -> _RowArrays:
    """Builds the rows from the rules. Each demand's rules are read in order of their first site, so the rows start nearly sorted."""
    choices = [choice for demand in demands for choice in demand.rules.choices]
    number = np.array([len(demand.rules.choices) for demand in demands], dtype=np.int64)
    owner = np.repeat(np.arange(len(demands)), number)
    rule_sites = _RuleSites(choices, site_index)
    order = np.lexsort((rule_sites.first, owner))
    length = rule_sites.length[order]
    maximum = np.array(
        [NO_MAXIMUM if choice.maximum is None else choice.maximum for choice in choices], dtype=np.int32
    )
    aided = np.array([choice.aided or 0 for choice in choices], dtype=np.int32)
    columns = (
        np.repeat(_field_array(choices, "weight", np.float32)[order], length),
        np.repeat(_field_array(choices, "minimum", np.int32)[order], length),
        np.repeat(maximum[order], length),
        np.repeat(_field_array(choices, "group", np.int32)[order], length),
        np.repeat(np.maximum(aided, maximum)[order], length) if (aided > maximum).any() else None,
    )
    demand, site = np.repeat(owner[order].astype(np.int32), length), rule_sites.joined(order)
    if not _is_sorted(demand, site):
        key = demand.astype(np.int64) * len(site_index) + site
        # Rules keep their order in `choices`: the first one that names a site wins.
        by_key = np.lexsort((np.repeat(order, length), key))
        by_key = by_key[np.concatenate(([True], np.diff(key[by_key]) > 0))]
        demand, site = demand[by_key], site[by_key]
        columns = (
            columns[0][by_key],
            columns[1][by_key],
            columns[2][by_key],
            columns[3][by_key],
            None if columns[4] is None else columns[4][by_key],
        )
    return _with_current(demands, site_index, demand, site, columns)


def _field_array(choices: list[SiteRule], name: str, kind: npt.DTypeLike) -> npt.NDArray[Any]:
    """One field of every rule."""
    return np.fromiter(map(attrgetter(name), choices), dtype=kind, count=len(choices))


def _is_sorted(demand: Rows, site: Rows) -> bool:
    """Rows are sorted by demand and site, without duplicates."""
    return bool(((site[1:] > site[:-1]) | (demand[1:] != demand[:-1])).all())


_Columns = tuple[npt.NDArray[np.float32], Rows, Rows, npt.NDArray[np.int32], Rows | None]
"""`weight`, `minimum`, `maximum`, `group`, and `aided` where any differs from `maximum`."""


def _running_replicas(
    demands: tuple[EngineDemand, ...], site_index: Mapping[str, int]
) -> tuple[Ints, Ints, Ints]:
    """(demand, site, replicas) of everything that runs at a site of the problem, as flat arrays: a big fleet has millions."""
    counts = [len(one.current) for one in demands]
    total = sum(counts)
    owner = np.repeat(np.arange(len(demands)), counts)
    names = chain.from_iterable(one.current for one in demands)
    where = np.fromiter(map(site_index.get, names, repeat(-1)), dtype=np.int64, count=total)
    numbers = chain.from_iterable(one.current.values() for one in demands)
    number_of = np.fromiter(numbers, dtype=np.int64, count=total)
    real = (number_of > 0) & (where >= 0)
    return owner[real], where[real], number_of[real]


def _with_current(
    demands: tuple[EngineDemand, ...],
    site_index: Mapping[str, int],
    demand: Rows,
    site: Rows,
    columns: _Columns,
) -> _RowArrays:
    """Adds running replicas to the rows, and a row for each site that runs some without being named by the rules."""
    weight, minimum, maximum, group, aided = columns
    named, current = np.ones(len(site), dtype=bool), np.zeros(len(site), dtype=np.int32)
    owner, where, number_of = _running_replicas(demands, site_index)
    if len(owner):
        sites = len(site_index)
        key = demand.astype(np.int64) * sites + site
        running_key = owner * sites + where
        # Not setdiff1d: it would hash millions of keys that are already sorted.
        at = np.minimum(np.searchsorted(key, running_key), max(0, len(key) - 1))
        missing = np.sort(running_key[key[at] != running_key] if len(key) else running_key)
        if len(missing):
            at = np.searchsorted(key, missing)
            key = np.insert(key, at, missing)
            demand, site = (key // sites).astype(np.int32), (key % sites).astype(np.int32)
            named, current = np.insert(named, at, False), np.insert(current, at, 0)
            weight, group = np.insert(weight, at, 0), np.insert(group, at, 0)
            minimum, maximum = np.insert(minimum, at, 0), np.insert(maximum, at, 0)
            aided = None if aided is None else np.insert(aided, at, 0)
        current[np.searchsorted(key, running_key)] = number_of
    return _RowArrays(
        start=np.concatenate(([0], np.cumsum(np.bincount(demand, minlength=len(demands))))).astype(np.int64),
        site=site,
        demand=demand,
        weight=weight,
        minimum=minimum,
        maximum=maximum,
        aided=maximum if aided is None else aided,
        group=group,
        current=current,
        named=named,
    )
