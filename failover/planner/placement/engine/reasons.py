"""Explains why the placement engine gave a demand (workload) its replica count at a site (cluster), with a rule and a message.

Each (demand, site) pair is a row of the engine's arrays. The first matching rule in `RULES` wins: prohibitions, then lack of
capacity, then preferences; `weight` applies if no other rule does. Among the rule names, `pieces` means that no single node
fits another replica, `whole` that the workload may run in only one cluster, and `dearer` that other clusters cost less.
"""

from collections.abc import Sequence

import numpy as np
import numpy.typing as npt

from failover.planner.placement.engine.arrays import STRATEGIES, Bools, Floats, Ints, PreparedProblem, Rows
from failover.planner.placement.engine.problem import EngineShed, EngineStrategy, ReplicaCountReason
from failover.planner.placement.engine.spread import Spreads, domain_at
from failover.planner.placement.engine.state import EngineState

UNITS = {"cpu": "millicores of cpu", "memory": "bytes of memory"}
RULES = (
    "weight",  # its share by weight and strategy
    "shed",
    "moved",
    "no-request",
    "not-named",
    "unknown-capacity",
    "closed",
    "node-too-small",
    "maximum",
    "weight-zero",
    "spread",
    "full",
    "pieces",
    "whole",
    "kept",
    "minimum",
    "group",
    "dearer",
    "made-room",
)
Codes = npt.NDArray[np.int8]
CODE = {rule: index for index, rule in enumerate(RULES)}
COST = STRATEGIES.index(EngineStrategy.COST)
BLOCK_ROWS = 512
CHUNK_ROWS = 1 << 16
LEFT_SHARE = 0.75
"""A row counts as leaving capacity to others if it is below this fraction of its weighted share, and more than one replica short."""


class DecidingRules:
    """Finds the rule that decided each row of one plan, for all rows at once."""

    def __init__(self, state: EngineState, spreads: Spreads, gave: Sequence[int] = ()) -> None:
        """`gave` lists the rows that were scaled down to free capacity for other workloads."""
        self._state, self._spreads = state, spreads
        prepared = state.prepared
        self._gave: Bools = np.zeros(len(prepared.site), dtype=bool)
        self._gave[list(gave)] = True
        weight = np.where(prepared.fits & (prepared.group == 0), prepared.weight, np.float32(0))
        total = np.bincount(prepared.demand, weights=weight, minlength=len(prepared.demands))
        self._per_weight: Floats = prepared.replicas / np.where(total > 0, total, 1.0)
        self._blocks: dict[int, Codes] = {}
        self._at_bound = [np.append(table.held(state) >= table.bound, False) for table in spreads.tables]

    def of_row(self, row: int) -> int:
        """Returns one row's index in `RULES`. Computes a whole block, which is hardly slower, because a plan asks for nearly every
        row.
        """
        block, offset = divmod(row, BLOCK_ROWS)
        if block not in self._blocks:
            self._blocks[block] = self.of(slice(block * BLOCK_ROWS, (block + 1) * BLOCK_ROWS))
        return int(self._blocks[block][offset])

    def all(self) -> Codes:
        """Returns the index in `RULES` for every row, computed in chunks that fit the processor's cache."""
        number = len(self._state.prepared.site)
        found = np.zeros(number, dtype=np.int8)
        for begin in range(0, number, CHUNK_ROWS):
            part = slice(begin, min(number, begin + CHUNK_ROWS))
            found[part] = self.of(part)
        return found

    def of(self, rows: Ints | slice) -> Codes:
        """Returns the index in `RULES` for each of these rows, which need not cover a whole demand."""
        state, prepared = self._state, self._state.prepared
        demand, site = prepared.demand[rows], prepared.site[rows]
        held, kept = state.held[rows], state.kept[rows]
        minimum, aided = prepared.minimum[rows], prepared.aided[rows]
        no_weight, later = prepared.weight[rows] == 0, prepared.group[rows] > 0
        satisfied = (state.missing == 0)[demand]
        share = self.shares(rows)
        holds = {
            "no-request": (prepared.request.sum(axis=1) == 0)[demand],
            "not-named": no_weight & (minimum == 0) & (aided == 0),
            "unknown-capacity": _capacity_unknown(prepared)[site],
            "closed": ~state.takes[site],
            "node-too-small": ~prepared.fits[rows],
            "shed": (held < np.minimum(prepared.current[rows], kept)) & self._gave[rows],
            "moved": held < np.minimum(prepared.current[rows], kept),
            "maximum": held >= aided,
            "spread": self._spread_is_full(rows, len(demand)),
            "full": _site_is_full(state, demand, site) & (~satisfied | (held < share)),
            "pieces": (held >= prepared.maximum[rows]) & ~satisfied,
            "minimum": (held == minimum) & (held > 0),
            "weight-zero": no_weight,
            "whole": prepared.whole[demand],
            "kept": (held > 0) & (held == kept),
            "group": later & satisfied & (held == 0),
            "dearer": (prepared.strategy == COST)[demand] & (held == 0),
            "made-room": (held < LEFT_SHARE * share) & (held + 1 < share),
        }
        found = np.zeros(len(demand), dtype=np.int8)
        for rule in reversed(RULES[1:]):  # earlier rules overwrite later ones
            found[holds[rule]] = CODE[rule]
        return found

    def shares(self, rows: Ints | slice) -> Floats:
        """Replicas that each row would get by weight alone, within its demand's first group."""
        prepared = self._state.prepared
        counts = prepared.fits[rows] & (prepared.group[rows] == 0)
        share: Floats = prepared.weight[rows] * counts * self._per_weight[prepared.demand[rows]]
        return share

    def _spread_is_full(self, rows: Ints | slice, number: int) -> Bools:
        result = np.zeros(number, dtype=bool)
        for table, full in zip(self._spreads.tables, self._at_bound, strict=True):
            result |= full[table.slot[rows]]
        return result


def _capacity_unknown(prepared: PreparedProblem) -> Bools:
    return np.array([site.free is None for site in prepared.sites], dtype=bool)


def _site_is_full(state: EngineState, demand: Rows, site: Rows) -> Bools:
    """Whether each row's site lacks the capacity for one more replica."""
    prepared = state.prepared
    result = np.zeros(len(demand), dtype=bool)
    for index in range(len(prepared.resources)):
        asked, free = prepared.request[:, index], state.free[:, index]
        if len(asked) and asked.max() > free.min(initial=0):
            result |= asked.copy()[demand] > free.copy()[site]
    return result


class PlacementExplainer:
    """Writes the sentences for single rows of one plan."""

    def __init__(
        self, state: EngineState, spreads: Spreads, binding: DecidingRules, shed: Sequence[EngineShed]
    ) -> None:
        self._state = state
        self._spreads = spreads
        self._binding = binding
        self._shed = shed

    def why(self, demand: str, site: str) -> ReplicaCountReason:
        """The reason for one demand at one site; unknown names get an answer too."""
        prepared = self._state.prepared
        index, at = prepared.demand_index.get(demand), prepared.site_index.get(site)
        if index is None or at is None:
            unknown = f"there is no workload {demand}" if index is None else f"there is no cluster {site}"
            return ReplicaCountReason(
                demand=demand, site=site, replicas=0, rule="not-known", sentence=unknown
            )
        row = prepared.row(index, at)
        if row is None:
            return ReplicaCountReason(
                demand=demand,
                site=site,
                replicas=0,
                rule="not-named",
                sentence=f"the placement of workload {demand} does not list cluster {site}",
                would_change=f"adding {site} to the workload's placement",
            )
        rule = RULES[self._binding.of_row(row)]
        sentence, change = self._explain_rule(rule, row)
        return ReplicaCountReason(
            demand=demand,
            site=site,
            replicas=int(self._state.held[row]),
            rule=rule,
            sentence=sentence,
            would_change=change,
        )

    def _explain_rule(self, rule: str, row: int) -> tuple[str, str]:
        prepared, state = self._state.prepared, self._state
        demand = prepared.demands[prepared.demand[row]]
        site = prepared.sites[prepared.site[row]]
        held, kept = int(state.held[row]), int(state.kept[row])
        said: dict[str, tuple[str, str]] = {
            "no-request": (
                f"{demand.key} has no resource requests",
                "setting resource requests on the workload's containers",
            ),
            "not-named": (
                f"keeps {held}: the workload's placement does not list {site.name}",
                f"adding {site.name} to the workload's placement",
            ),
            "unknown-capacity": (
                f"keeps {held}: the free capacity of {site.name} is unknown",
                "reading the cluster's free capacity again, or setting `assumedFree` in the policy",
            ),
            "closed": self._explain_closed(row, held),
            "node-too-small": (
                f"keeps {held}: no node of {site.name} is large enough for one replica",
                self._describe_needed_node(row),
            ),
            "shed": (self._shed_sentence(demand.key, site.name, kept - held), "more free capacity there"),
            "moved": self._explain_move(row, kept - held),
            "maximum": (
                f"holds {held}: the workload's maximum for this cluster is reached",
                "a higher maximum",
            ),
            "spread": (
                f"holds {held}: the workload's spread limit for {self._spread_kinds(row)} is reached",
                "a higher spread limit",
            ),
            "full": (
                f"holds {held}: {site.name} has no free capacity for another replica (not enough {self._scarce_resources(row)})",
                self._lacks(row),
            ),
            "pieces": (
                (
                    f"holds {held}: another replica does not fit on any single node of {site.name}, "
                    "and other workloads are not scaled down to make it fit"
                ),
                "a node in this cluster with free capacity for another replica",
            ),
            "minimum": (
                f"holds {held}: the workload's minimum replica count for this cluster",
                "a higher minimum or weight",
            ),
            "weight-zero": (
                f"holds {held}: a cluster with weight 0 gets only its minimum replicas",
                "a weight above 0",
            ),
            "whole": (
                f"holds {held}: the workload may run in only one cluster (single writer)"
                + ("" if held else ", and this cluster was not chosen"),
                "`writers: many`",
            ),
            "kept": (f"keeps the {held} replicas already running in this cluster", "`failover rebalance`"),
            "group": (
                f"holds 0: all replicas fit in preferred clusters, and this cluster is in fallback group {prepared.group[row]}",
                "less free capacity in the preferred clusters (those with a lower `group`)",
            ),
            "dearer": (
                "holds 0: other clusters cost less",
                f"a lower price for {site.name}, or less free capacity in the other clusters",
            ),
            "made-room": self._explain_made_room(row, held),
        }
        return said.get(rule) or self._explain_strategy(row, held, kept)

    def _explain_strategy(self, row: int, held: int, kept: int) -> tuple[str, str]:
        prepared = self._state.prepared
        strategy = prepared.demands[prepared.demand[row]].rules.strategy
        before = f"keeps {kept}, takes {held - kept}" if kept else f"takes {held}"
        if strategy is not EngineStrategy.BALANCE:
            return f"{before}: by the strategy {strategy}", "another strategy"
        share, weight = float(self._binding.shares(np.array([row]))[0]), float(prepared.weight[row])
        how = f"weight {weight:g}"
        if prepared.group[row]:
            rows = prepared.rows_of(int(prepared.demand[row]))
            beside = prepared.fits[rows] & (prepared.group[rows] == prepared.group[row])
            share = float(self._state.held[rows][beside].sum() * weight / prepared.weight[rows][beside].sum())
            how += " within its group"
        return f"{before}: the cluster's {how} gives it a share of {share:.1f} replicas", "another weight"

    def _explain_closed(self, row: int, held: int) -> tuple[str, str]:
        prepared, state = self._state.prepared, self._state
        site = prepared.sites[prepared.site[row]]
        lost = held == 0 < int(prepared.current[row]) and not state.takes[prepared.site[row]]
        return (
            f"{site.name} is assumed lost"
            if lost
            else f"keeps {held}: {site.closed_because or 'the cluster accepts no new replicas'}",
            f"{site.name} serving again" if lost else f"{site.name} taking replicas again",
        )

    def _explain_made_room(self, row: int, held: int) -> tuple[str, str]:
        share = float(self._binding.shares(np.array([row]))[0])
        weight = float(self._state.prepared.weight[row])
        return (
            (
                f"holds {held}, {share - held:.1f} replicas fewer than the cluster's weight of "
                f"{weight:g} would give, to leave capacity for other workloads"
            ),
            "more free capacity there",
        )

    def _explain_move(self, row: int, number: int) -> tuple[str, str]:
        prepared = self._state.prepared
        most, site = int(prepared.aided[row]), prepared.sites[prepared.site[row]]
        if not self._state.takes[prepared.site[row]]:
            why = site.closed_because or f"{site.name} accepts no new replicas"
            return (
                f"gives {number} of its replicas to other clusters: {why}",
                f"{site.name} taking replicas again",
            )
        if int(self._state.kept[row]) > most:
            return (
                f"gives {number} of its replicas to other clusters: the workload's maximum for this cluster is {most}",
                "a higher maximum",
            )
        return (
            f"gives {number} of its replicas to clusters that the policy prefers by weight, group or price",
            "other weights",
        )

    def _shortages(self, row: int) -> list[tuple[str, int]]:
        prepared, state = self._state.prepared, self._state
        free, asked = state.free[prepared.site[row]], prepared.request[prepared.demand[row]]
        return [
            (name, int(need - have))
            for name, need, have in zip(prepared.resources, asked, free, strict=True)
            if need > have
        ]

    def _scarce_resources(self, row: int) -> str:
        return ", ".join(name for name, _ in self._shortages(row))

    def _lacks(self, row: int) -> str:
        return ", ".join(
            f"{amount} more {UNITS.get(name, name)} free there" for name, amount in self._shortages(row)
        )

    def _describe_needed_node(self, row: int) -> str:
        prepared = self._state.prepared
        largest, asked = prepared.largest[prepared.site[row]], prepared.request[prepared.demand[row]]
        lacks = [
            f"a node with {need} {UNITS.get(name, name)} free (the largest has {have})"
            for name, need, have in zip(prepared.resources, asked.tolist(), largest.tolist(), strict=True)
            if need > have
        ]
        return ", ".join(lacks)

    def _spread_kinds(self, row: int) -> str:
        prepared, state = self._state.prepared, self._state
        demand = prepared.demands[prepared.demand[row]]
        kinds = []
        for position, spread in enumerate(demand.rules.spread):
            table = self._spreads.tables[position]
            slot = int(table.slot[row])
            if slot >= 0 and table.held(state)[slot] >= table.bound[slot]:
                kinds.append(f"{spread.kind} {domain_at(prepared, int(prepared.site[row]), spread.kind)}")
        return ", ".join(kinds)

    def _shed_sentence(self, demand: str, site: str, number: int) -> str:
        takers = sorted(
            {shed.made_room_for for shed in self._shed if shed.victim == demand and shed.site == site}
        )
        return f"scaled down by {number} to free capacity for {', '.join(takers) or 'a higher tier'}"
