"""Reports the placement preferences that a plan could not meet, with the workload (demand) and the size of the gap.

Three preferences are checked: minimum replicas per cluster, warm standby replicas in fallback clusters, and spread rules such
as "at least two regions" or "at most 50 % in one region".
"""

import numpy as np

from failover.planner.placement.engine.problem import EngineNote
from failover.planner.placement.engine.spread import domain_at, percent_of
from failover.planner.placement.engine.state import EngineState, segment_sums


def shortfalls(state: EngineState) -> tuple[EngineNote, ...]:
    """All shortfalls, ordered by demand."""
    prepared = state.prepared
    found: list[EngineNote] = []
    pending = segment_sums(np.maximum(prepared.minimum - state.held, 0), prepared.start)
    for index in np.flatnonzero(pending).tolist():
        key = prepared.demands[index].key
        found.append(
            EngineNote(
                code="minimum-short",
                subject=key,
                sentence=f"workload {key} needs {pending[index]} more replicas to reach its per-cluster minimums",
                amount=int(pending[index]),
            )
        )
    warm = segment_sums(state.held * (prepared.group > 0), prepared.start)
    for index in np.flatnonzero(warm < np.minimum(prepared.standby, prepared.replicas)).tolist():
        key, lacks = prepared.demands[index].key, int(prepared.standby[index] - warm[index])
        found.append(
            EngineNote(
                code="standby-short",
                subject=key,
                sentence=f"workload {key} has {lacks} fewer replicas in its fallback clusters than its `standby` setting requires",
                amount=lacks,
            )
        )
    for index, demand in enumerate(prepared.demands):
        if demand.rules.spread:
            found += _spread_violations(state, index)
    return tuple(sorted(found, key=lambda finding: (finding.subject, finding.code, finding.sentence)))


def _spread_violations(state: EngineState, index: int) -> list[EngineNote]:
    prepared = state.prepared
    rows = prepared.rows_of(index)
    key = prepared.demands[index].key
    found: list[EngineNote] = []
    for spread in prepared.demands[index].rules.spread:
        held: dict[str, int] = {}
        for site, number in zip(prepared.site[rows].tolist(), state.held[rows].tolist(), strict=True):
            name = domain_at(prepared, site, spread.kind)
            held[name] = held.get(name, 0) + number
        total, used = sum(held.values()), sum(number > 0 for number in held.values())
        if spread.at_least is not None and used < min(spread.at_least, total):
            found.append(
                EngineNote(
                    code="spread-too-few",
                    subject=key,
                    sentence=f"{key} runs in only {used} of the {spread.at_least} failure domains of "
                    f"kind {spread.kind} that its spread rule requires",
                    amount=spread.at_least - used,
                )
            )
        if spread.at_most_percent is None or not total:
            continue
        most = percent_of(spread.at_most_percent, total)
        for name, number in sorted(held.items()):
            if number > most:
                found.append(
                    EngineNote(
                        code="spread-too-much",
                        subject=key,
                        sentence=(
                            f"{number} of {total} replicas of workload {key} are in {spread.kind} {name}, but its "
                            f"spread limit allows only {most} ({spread.at_most_percent:g} %)"
                        ),
                        amount=number - most,
                    )
                )
    return found
