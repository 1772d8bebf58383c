"""Words the load of clusters for `plan` and `explain`."""

from collections.abc import Iterator, Mapping

from failover.status.document import LoadRow, PresentLoadRows

LoadRows = Mapping[str, LoadRow]

SOURCES = {
    "overload": "assumed full, after an overload",
    "requests": "from Prometheus's request rates",
    "failed-count": "from a replica count with which requests failed",
    "policy": "stated in the policy",
    "autoscaler": "from the autoscalers' CPU readings",
    "assumed": "only assumed",
}
ASSUMED_HINT = "the load is neither stated nor measured; set `load` in the Application (docs/guides/load.md)"


def planned_load_lines(loads: Mapping[str, LoadRows]) -> Iterator[str]:
    """A line for each cluster, such as `south: load 40 % -> 80 % (stated in the policy)`."""
    before, after, settled = loads["before"], loads["after"], loads["settled"]
    for cluster in sorted({*before, *after}):
        rows = [stage.get(cluster) for stage in (before, after, settled)]
        first, moved, last = map(_figure, rows)
        later = f", then {last} once the plan is done" if last != moved else ""
        yield f"{cluster}: load {first} -> {moved}{later}{_source(*rows)}"
    if any(row["source"] == "assumed" for row in after.values()):
        yield ASSUMED_HINT


def present_load_lines(loads: PresentLoadRows, cluster: str) -> Iterator[str]:
    """The cluster's load, and what its removal from DNS or its return would make of all loads."""
    if row := loads["now"].get(cluster):
        yield f"load {_figure(row)}{_source(row)}"
    for workload, failed in loads.get("failed", {}).get(cluster, {}).items():
        yield (
            f"{workload} failed with {failed['replicas']} ready for {round(100 * failed['share'])} % of the clients, "
            f"until it got more replicas ({failed['at'][:10]})"
        )
    for change, then in (
        ("left", loads["without"].get(cluster)),
        ("returned to", loads["with_return"].get(cluster)),
    ):
        if then:
            figures = ", ".join(f"{name} {_figure(row)}" for name, row in then.items())
            yield f"load if it {change} DNS now: {figures}{_source(*then.values())}"


def _figure(row: LoadRow | None) -> str:
    if row is None:
        return "0 %"
    if row["percent"] is None:
        return "without a ready replica" if row["overloaded"] else "unknown"
    return f"{'up to ' if row['at_worst'] else ''}{row['percent']} %"


def _source(*rows: LoadRow | None) -> str:
    sources = dict.fromkeys(
        SOURCES.get(row["source"], row["source"]) for row in rows if row and row["source"]
    )
    return f" ({'; '.join(sources)})" if sources else ""
