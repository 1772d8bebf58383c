"""Finds the regions, clusters and applications that stopped serving clients, and the run that moves each of them."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

NOT_SERVING = ("DOWN", "DATA_PLANE_DOWN", "ISOLATED")
MOVES_AWAY = ("evacuation", "steering", "drain")
OPEN = ("awaiting-approval", "running", "halted")

Row = dict[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class Outage:
    """One place that does not serve clients.

    `domain`: as commands take it, e.g. `region/north`. `name`: as a sentence has it, e.g. `region north`.
    `run`: the latest run that moves its applications away. `over`: every application has been moved away. `published`: the
    applications whose DNS names still give an address of it.
    """

    domain: str
    name: str
    verdict: str
    confirmed: bool
    clusters: tuple[str, ...]
    run: Row | None
    over: bool
    published: tuple[str, ...] = ()


def domains_of(cluster: Row) -> list[str]:
    """A cluster and its ancestors, as commands name them."""
    levels = (
        ("provider", "provider"),
        ("region", "region"),
        ("datacenter", "datacenter"),
        ("cluster", "name"),
    )
    return [f"{kind}/{cluster[key]}" for kind, key in levels]


def outages(status: Row) -> list[Outage]:
    """Every outage in the status: one for a whole region, else one a cluster, then those of single applications."""
    lost = [item for item in status["clusters"] if item["verdict"] in NOT_SERVING]
    found = []
    for region in dict.fromkeys(item["region"] for item in lost):
        here = [item for item in lost if item["region"] == region]
        if len(here) == sum(1 for item in status["clusters"] if item["region"] == region):
            found.append(_outage(status, f"region/{region}", here))
        else:
            found += [_outage(status, f"cluster/{item['name']}", [item]) for item in here]
    return found + list(_of_applications(status, {item["name"] for item in lost}))


def _outage(status: Row, domain: str, clusters: Sequence[Row]) -> Outage:
    names = tuple(item["name"] for item in clusters)
    hosted = [
        item
        for item in status["applications"]
        if any(one["cluster"] in names and (one["last_seen"] or one["wanted"]) for one in item["clusters"])
    ]
    covered = {name for item in clusters for name in domains_of(item)}
    runs = [_latest_run(status, covered, item["name"]) for item in hosted]
    published = tuple(
        item["name"]
        for item in status["applications"]
        if any(one["cluster"] in names and one.get("published") for one in item["clusters"])
    )
    return Outage(
        domain=domain,
        name=domain.replace("/", " "),
        verdict=clusters[0]["verdict"],
        confirmed=all(item["confirmed"] for item in clusters),
        clusters=names,
        run=_foremost([run for run in runs if run is not None]),
        over=not published and all(_moved(run, item) for run, item in zip(runs, hosted, strict=True)),
        published=published,
    )


def _of_applications(status: Row, lost: set[str]) -> Iterator[Outage]:
    """Applications that do not serve in a cluster that does."""
    clusters = {item["name"]: item for item in status["clusters"]}
    for item in status["applications"]:
        for one in item["clusters"]:
            if one["verdict"] in NOT_SERVING and one["cluster"] not in lost:
                run = _latest_run(status, set(domains_of(clusters[one["cluster"]])), item["name"])
                yield Outage(
                    domain=f"cluster/{one['cluster']}",
                    name=f"{item['name']} in {one['cluster']}",
                    verdict=one["verdict"],
                    confirmed=True,
                    clusters=(one["cluster"],),
                    run=run,
                    over=_moved(run, item),
                )


def refusals_of(status: Row, outage: Outage) -> list[Row]:
    """The refusals that concern the outage's region. A status of an older version does not say which: then all do."""
    regions = {item["region"] for item in status["clusters"] if item["name"] in outage.clusters}
    return [
        item
        for item in status["refusals"]
        if "about" not in item or item["about"].partition("/")[0] in regions
    ]


def names_wait(status: Row, outage: Outage) -> bool:
    """Whether nothing but an unreadable zone keeps its address in the DNS names."""
    codes = {item["code"] for item in refusals_of(status, outage)}
    return bool(outage.published) and codes == {"zone-unreadable"}


def _latest_run(status: Row, domains: set[str], application: str) -> Row | None:
    """The latest run that moved this application out of these domains; None after a failback."""
    for run in reversed(status["runs"]):
        if run["domain"] in domains and application in run["applications"]:
            if run["run_kind"] in MOVES_AWAY:
                return dict(run)
            if run["run_kind"] == "failback":
                return None
    return None


def _moved(run: Row | None, application: Row) -> bool:
    """Whether nothing is left to move: a run has done it, or enough replicas are ready elsewhere."""
    if run is not None and run["state"] in OPEN:
        return False
    return bool((run is not None and run["state"] == "done") or application["ready"] >= application["wanted"])


def _foremost(runs: Sequence[Row]) -> Row | None:
    """The run to speak of: an open one before one that has ended, then the latest."""
    return max(runs, key=lambda run: (run["state"] in OPEN, run["opened_at"]), default=None)
