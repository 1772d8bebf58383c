"""Fills existing nodes before relying on nodes that a cluster would create on demand (`assumedFree`).

A `case` is one workload's placement request.
"""

from collections.abc import Collection, Mapping, Sequence

from failover.model.ids import ClusterName
from failover.model.values import replace
from failover.planner.moves.losses import PlacementRequest, replica_requests
from failover.planner.placement.free_capacity import FreeCapacity

Totals = Mapping[str, Mapping[ClusterName, int]]
"""Replicas by cluster, by the case's key."""


def without_later_groups(case: PlacementRequest, free: FreeCapacity) -> PlacementRequest:
    """Returns the case without the placement groups after the first that can add nodes. Later groups take only what does not fit
    earlier.
    """
    last = min((rule.group for name, (rule, _) in case.candidates.items() if free.grows(name)), default=None)
    if last is None:
        return case
    return replace(
        case, candidates={name: one for name, one in case.candidates.items() if one[0].group <= last}
    )


def is_complete(case: PlacementRequest, totals: Totals, findings: Collection[str]) -> bool:
    """Whether every replica has a place, and no rule is left that new nodes could meet."""
    placed = totals.get(case.key, {})
    added = sum(max(0, placed.get(name, 0) - state.wanted) for name, (_, state) in case.candidates.items())
    return added >= case.loss.replicas and not _has_unmet_rules(case, placed, findings)


def _has_unmet_rules(
    case: PlacementRequest, placed: Mapping[ClusterName, int], findings: Collection[str]
) -> bool:
    """Whether a minimum, standby or spread rule is unmet. `findings`: the keys of the cases for which the engine reports an unmet
    rule.
    """
    unmet = any(placed.get(name, 0) < rule.min_replicas for name, (rule, _) in case.candidates.items())
    return unmet or (bool(case.workload.standby or case.workload.spread) and case.key in findings)


def with_placed_as_minimums(
    case: PlacementRequest, totals: Totals, findings: Collection[str]
) -> PlacementRequest:
    """Returns the case with the replicas placed on existing nodes as minimums, unless the workload's own rules take priority."""
    placed = totals.get(case.key, {})
    if case.single or case.workload.spread or _has_unmet_rules(case, placed, findings):
        return case
    candidates = {
        name: (replace(rule, min_replicas=placed.get(name, 0)), state)
        for name, (rule, state) in case.candidates.items()
    }
    return replace(case, candidates=candidates)


def on_new_nodes(cases: Sequence[PlacementRequest], totals: Totals, free: FreeCapacity) -> Totals:
    """Returns the placed replicas that do not fit on existing nodes. Higher-priority tiers get the existing nodes first."""
    savepoint = free.savepoint()
    found: dict[str, dict[ClusterName, int]] = {}
    for case in sorted(cases, key=lambda one: (one.application.tier, one.key)):
        for name, (_, state) in case.candidates.items():
            added = totals.get(case.key, {}).get(name, 0) - state.wanted
            if added <= 0 or not free.grows(name):
                continue
            requests = replica_requests(case.workload, state)
            fits = min(added, free.places(name, requests, state.scheduling))
            if new := free.take(name, requests, fits, state.scheduling):
                found.setdefault(case.key, {})[name] = new
    free.rollback(savepoint)
    return found


def new_nodes_note(counts: Sequence[Mapping[ClusterName, int]]) -> tuple[str, ...]:
    """Returns a note on how many of an application's replicas need new nodes, or no note if all fit on existing nodes."""
    clusters = sorted({name for one in counts for name, number in one.items() if number})
    total = sum(number for one in counts for number in one.values())
    verb = "replica relies" if total == 1 else "replicas rely"
    sentence = (
        f"{total} {verb} on new nodes that an autoscaler is expected to add in "
        f"{', '.join(clusters)} (`assumedFree`). New nodes take minutes to start"
    )
    return (sentence,) if total else ()
