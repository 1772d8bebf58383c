"""Finds, in the status document, the regions, clusters and applications that have stopped serving clients.

Each outage is paired with the run that responds to it: an evacuation, a drain, or a "steering", which moves traffic away and
leaves the workloads running. A cluster is "published" while an application's DNS names point to it.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from failover.model.values import replace
from failover.status.document import ApplicationRow, ClusterRow, PlaceRow, RefusalRow, RunRow, Status
from failover.status.suspension_rows import (
    ADDRESS_RUN_KINDS,
)
from failover.status.suspension_texts import (
    is_suspended,
)
from failover.status.times import ago, seconds_of

NOT_SERVING = ("DOWN", "DATA_PLANE_DOWN", "ISOLATED")
MOVES_AWAY = ("evacuation", "steering", "drain")
MOVED = {"evacuation": "evacuated", "steering": "taken out of DNS", "drain": "drained"}
NO_RUN_YET = "No run has started yet."
UNFINISHED_STATES = ("awaiting-approval", "running", "halted")
RECOVERY_S = 30.0
"""How long probes may take to show that replicas which have become ready serve."""
TOGETHER_S = 60.0
"""A provider's regions that fail within this time of each other are one fault."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OutagePlace:
    """A region, cluster, or application in a cluster that does not serve clients.

    `domain`: for commands, e.g. `region/north`. `name`: for sentences, e.g. `region north`. `run`: the latest run that moves
    its applications away. `over`: all applications have been moved. `published`: the applications whose DNS names still point
    there.
    """

    domain: str
    name: str
    verdict: str
    confirmed: bool
    clusters: tuple[str, ...]
    run: RunRow | None
    over: bool
    published: tuple[str, ...] = ()
    application: str = ""
    """The one application that fails there; "" for all."""
    cause: str = ""
    """How that application's probe fails, such as `HTTP 503 for /checkout`."""
    idle: bool = False
    """True if the probe is expected to fail: the application is stopped, or has neither replicas nor clients there."""
    unused: bool = False
    """The application runs there, but DNS sends no client there, and this failure is not the reason. It warns, and does not page."""
    starting: bool = False
    """A run has just started the application there, and the verdict dates from before. Implies `idle`."""
    suspended: tuple[str, ...] = ()
    """The applications whose addresses there are suspended."""
    drain_may_hurt: bool = False
    moved_at: str | None = None
    """When the move ended, if later runs may only have added to it."""
    provider: str = ""
    """The provider that is lost as a whole, if one command can still move all its regions."""


def automation_hold(status: Status) -> str:
    """The state that stops all automation, such as `is paused`, or ""."""
    words = ("waits for an operator", "is frozen", "is paused", "is still warming up")
    causes = (status["doubt"], status["freeze"], status["pause"], status["warm_up"])
    return next((word for word, cause in zip(words, causes, strict=True) if cause), "")


def move_command(cluster: str, *applications: str) -> str:
    """The command that moves clients out of a cluster in which these applications fail; without any, all its clients."""
    return f"failover drain cluster/{cluster}" + "".join(f" --application {name}" for name in applications)


def drain_may_hurt(status: Status, application: ApplicationRow, cluster: str) -> bool:
    """Whether the application fails wherever its clients could go, or `cluster` may be an overloaded survivor of a loss."""
    name, others = application["name"], [one for one in application["clusters"] if one["cluster"] != cluster]
    in_use = [one for one in others if one.get("published") or one.get("ready")]
    if application.get("fails_everywhere") or any(
        (one["application"], one["code"]) == (name, "overloaded") for one in status.get("refusals", ())
    ):
        return True
    if len(in_use) == len(others) and not any(one.get("serves", True) for one in others):
        return True
    left = {
        one for move in status.get("moves", ()) if name in move["applications"] for one in move["clusters"]
    }
    gone = [
        one for one in others if not one.get("published") and (one["cluster"] in left or is_suspended(one))
    ]
    if not gone:
        return False
    # Replicas that are missing since the loss explain the failures, and a drain would take more away.
    ready = sum(one["ready"] or 0 for one in application["clusters"] if one.get("published"))
    desired = application.get("intended")
    return ready < (desired["replicas"] if desired else application["wanted"])


def domains_of(cluster: ClusterRow) -> list[str]:
    """Returns the failure domains that contain a cluster, including itself, as commands name them: `region/north`."""
    return [
        f"provider/{cluster['provider']}",
        f"region/{cluster['region']}",
        f"datacenter/{cluster['datacenter']}",
        f"cluster/{cluster['name']}",
    ]


def failed_before_takeover(status: Status, cluster: ClusterRow) -> bool:
    """Whether this controller took over from another leader, and a cluster that is in DNS has never answered it.

    Such a failure pages immediately. Otherwise, leaders that die in succession would each restart the wait.
    """
    places = (place for one in status["applications"] for place in one["clusters"])
    return (
        bool(cluster.get("never_answered"))
        and (status["leader"].get("epoch") or 0) > 1
        and any(place["cluster"] == cluster["name"] and place.get("published") for place in places)
    )


def reachable(cluster: ClusterRow) -> bool:
    """Whether clients and probes have an address to go to."""
    return cluster.get("reachable", True)


def verdict_shown(cluster: ClusterRow) -> str:
    """Returns the verdict to display: SERVING if too few vantages vote for a verdict, but all that report reach the cluster."""
    return "SERVING" if cluster.get("reached") else cluster["verdict"]


def describe_outage_end(outage: OutagePlace, now: float) -> str:
    """Returns a phrase such as `was evacuated 3 min ago` for a failed place whose applications have all been moved."""
    if outage.run is None or outage.run["state"] != "done":
        return "has nothing to move"
    return f"was {MOVED[outage.run['run_kind']]} {ago(outage.moved_at or outage.run['closed_at'], now)} ago"


def outages(status: Status) -> list[OutagePlace]:
    """Returns all outages: one per fully lost region, one per other lost cluster, then those of single applications."""
    lost = [item for item in status["clusters"] if item["verdict"] in NOT_SERVING]
    found = []
    for region in dict.fromkeys(item["region"] for item in lost):
        here = [item for item in lost if item["region"] == region]
        if len(here) == sum(1 for item in status["clusters"] if item["region"] == region):
            found.append(_outage(status, f"region/{region}", here))
        else:
            found += [_outage(status, f"cluster/{item['name']}", [item]) for item in here]
    for provider, clusters in lost_providers(status).items():
        own = [outage for outage in found if not clusters.isdisjoint(outage.clusters)]
        moving = any(
            outage.over or (outage.run and outage.run["state"] in (*UNFINISHED_STATES, "done"))
            for outage in own
        )
        if not moving and all(clusters.issuperset(outage.clusters) for outage in own):
            found = [replace(outage, provider=provider) if outage in own else outage for outage in found]
    return found + list(_application_outages(status, {item["name"] for item in lost}))


def lost_providers(status: Status) -> dict[str, set[str]]:
    """The clusters of each provider that has lost all its regions together. It has several, and is not the whole fleet."""
    by_provider: dict[str, list[ClusterRow]] = {}
    for cluster in status["clusters"]:
        if reachable(cluster) and not cluster.get("witness"):
            by_provider.setdefault(cluster["provider"], []).append(cluster)
    lost = {}
    for provider, clusters in by_provider.items():
        if len(by_provider) == 1 or any(cluster["verdict"] not in NOT_SERVING for cluster in clusters):
            continue
        starts = [seconds_of(cluster.get("unserved_since") or cluster["since"]) for cluster in clusters]
        if len({cluster["region"] for cluster in clusters}) > 1 and max(starts) - min(starts) <= TOGETHER_S:
            lost[provider] = {cluster["name"] for cluster in clusters}
    return lost


def provider_outage(status: Status, provider: str) -> OutagePlace:
    """The outages of one of the `lost_providers`, as one."""
    names = lost_providers(status)[provider]
    clusters = [cluster for cluster in status["clusters"] if cluster["name"] in names]
    return replace(
        _outage(status, f"provider/{provider}", clusters),
        confirmed=any(cluster["confirmed"] for cluster in clusters),
        provider=provider,
    )


def _outage(status: Status, domain: str, clusters: Sequence[ClusterRow]) -> OutagePlace:
    names = tuple(item["name"] for item in clusters)
    covered = {name for item in clusters for name in domains_of(item)}
    hosted = [
        item
        for item in status["applications"]
        if any(one["cluster"] in names and (one["last_seen"] or one["wanted"]) for one in item["clusters"])
    ]
    runs = [_latest_run(status, covered, item["name"]) for item in hosted]
    dead = {
        one["application"] for one in status.get("differences", ()) if set(names).intersection(one["failing"])
    }
    published = tuple(
        item["name"]
        for item in status["applications"]
        if item["name"] in dead
        or any(one["cluster"] in names and one.get("published") for one in item["clusters"])
    )
    suspended = tuple(
        item["name"]
        for item in status["applications"]
        if item["name"] not in published
        and any(one["cluster"] in names and is_suspended(one) for one in item["clusters"])
    )
    return OutagePlace(
        domain=domain,
        name=domain.replace("/", " "),
        verdict=clusters[0]["verdict"],
        confirmed=all(item["confirmed"] for item in clusters),
        clusters=names,
        run=_run_to_report([run for run in runs if run is not None]),
        over=not (published or suspended)
        and all(_is_fully_moved(run, item) for run, item in zip(runs, hosted, strict=True)),
        published=published,
        suspended=suspended,
        moved_at=max(
            (_moved_at(status, run, item["name"]) for run, item in zip(runs, hosted, strict=True) if run),
            key=seconds_of,
            default=None,
        ),
    )


def _moved_at(status: Status, latest: RunRow, application: str) -> str | None:
    """The end of the first in a series of like runs. The later ones start workloads that were added since."""
    found = latest
    for run in reversed(status["runs"]):
        if application in run["applications"] and run["opened_at"] < found["opened_at"]:
            if (run["run_kind"], run["domain"], run["state"]) == (
                latest["run_kind"],
                latest["domain"],
                "done",
            ):
                found = run
            elif run["run_kind"] not in ("preparation", *ADDRESS_RUN_KINDS):
                break
    return found["closed_at"]


def _application_outages(status: Status, lost: set[str]) -> Iterator[OutagePlace]:
    """Yields an outage for each application that fails in a cluster that is not itself lost."""
    clusters = {item["name"]: item for item in status["clusters"]}
    for item in status["applications"]:
        for one in item["clusters"]:
            if one["verdict"] in NOT_SERVING and one["cluster"] not in lost:
                run = _latest_run(status, set(domains_of(clusters[one["cluster"]])), item["name"])
                starting = one["cluster"] in item.get("starting", ()) and not _is_steered_away(
                    status, item["name"], one
                )
                yield OutagePlace(
                    domain=f"cluster/{one['cluster']}",
                    name=f"{item['name']} in {one['cluster']}",
                    verdict=one["verdict"],
                    confirmed=one.get("confirmed", True),
                    clusters=(one["cluster"],),
                    run=run,
                    over=_is_fully_moved(run, item) and not one.get("published"),
                    application=item["name"],
                    cause=one.get("probe_failure", ""),
                    starting=starting,
                    published=(item["name"],) if starting and one.get("published") else (),
                    idle=starting
                    or item.get("stopped", False)
                    or (not one.get("published") and _is_failure_expected(status, item["name"], one, run)),
                    unused=_is_unused(status, item, one, run),
                    suspended=(item["name"],) if is_suspended(one) else (),
                    drain_may_hurt=drain_may_hurt(status, item, one["cluster"]),
                )


def _is_unused(status: Status, application: ApplicationRow, place: PlaceRow, run: RunRow | None) -> bool:
    """Whether DNS sends no clients to this cluster, for a reason other than this failure.

    An example is a standby cluster in which somebody has started only one of the application's workloads.
    """
    if application.get("unpublished"):
        return True
    steering = run is not None and run["run_kind"] == "steering" and run["state"] in UNFINISHED_STATES
    return (
        place.get("published") is False
        and any(one.get("published") for one in application["clusters"])
        and not (steering or _is_steered_away(status, application["name"], place))
    )


def _is_failure_expected(status: Status, application: str, place: PlaceRow, run: RunRow | None) -> bool:
    """Whether the probe of an application has to fail in a cluster: it does not run there, or its database's writer is elsewhere."""
    regions = {one["name"]: one["region"] for one in status["clusters"]}
    writers = (one["writer"] for one in status.get("databases", ()) if application in one["beside"])
    if any(one is not None and regions.get(one) != regions[place["cluster"]] for one in writers):
        return True
    if place["wanted"]:  # a run is starting its first replicas there, and the verdict still dates from before
        return not _is_steered_away(status, application, place) and any(
            one["state"] in UNFINISHED_STATES
            and one["run_kind"] not in ("steering", *ADDRESS_RUN_KINDS)
            and application in one["applications"]
            and seconds_of(place.get("since")) <= seconds_of(one["opened_at"])
            for one in status["runs"]
        )
    if run is None or run["run_kind"] != "steering":
        return True
    # Its replicas may have been removed by mistake, and that is why its clients were steered away.
    return run["state"] not in UNFINISHED_STATES and not any(
        place["cluster"] in move["clusters"] and application in move["applications"]
        for move in status.get("moves", ())
    )


def _is_steered_away(status: Status, application: str, place: PlaceRow) -> bool:
    return any(
        move["run_kind"] == "steering"
        and place["cluster"] in move["clusters"]
        and application in move["applications"]
        for move in status.get("moves", ())
    )


def standing_refusals(status: Status) -> list[RefusalRow]:
    """Automation's refusals, except that it waits for a run that has ended, or that it is carrying out itself."""
    passing = {
        run["id"]
        for run in status["runs"]
        if run["state"] not in UNFINISHED_STATES or (run["actor"], run["state"]) == ("automation", "running")
    }
    return [one for one in status["refusals"] if one["code"] != "busy" or passing.isdisjoint(one["evidence"])]


def refusals_of(status: Status, outage: OutagePlace) -> list[RefusalRow]:
    return _in_region_of(status, outage, standing_refusals(status))


def awaits_late_replicas(status: Status, outage: OutagePlace) -> bool:
    """Whether an application fails in the cluster that took it over, has nowhere to go, and still gets replicas from that move.

    For example, a release during the outage has added a workload with 0 replicas.
    """
    name = outage.application
    codes = {one["code"] for one in refusals_of(status, outage) if one["application"] in ("", name)}
    if not name or codes != {"no-target"}:
        return False
    if any(
        (one["code"], one["application"]) == ("workload-not-started", name)
        for one in status.get("differences", ())
    ):
        return True
    return any(
        run["state"] == "running"
        or (run["state"] == "done" and seconds_of(status["at"]) - seconds_of(run["closed_at"]) < RECOVERY_S)
        for move in status.get("moves", ())
        if name in move["applications"] and outage.clusters[0] not in move["clusters"]
        if (run := _latest_run(status, {move["domain"]}, name))
        and seconds_of(run["opened_at"]) > seconds_of(move["since"])
    )


def waits_for_own_run(status: Status, outage: OutagePlace) -> bool:
    return _in_region_of(status, outage, status["refusals"]) != refusals_of(status, outage)


def _in_region_of(status: Status, outage: OutagePlace, refusals: Sequence[RefusalRow]) -> list[RefusalRow]:
    """Returns the refusals that concern the outage's region. Includes those of an older status, which name no region."""
    regions = {item["region"] for item in status["clusters"] if item["name"] in outage.clusters}
    return [item for item in refusals if "about" not in item or item["about"].partition("/")[0] in regions]


def waits_for_dns_zone(status: Status, outage: OutagePlace) -> bool:
    """Whether an unreadable DNS zone is the only reason that DNS still points to the failed place."""
    codes = {item["code"] for item in refusals_of(status, outage)}
    return bool(outage.published) and codes == {"zone-unreadable"}


def _latest_run(status: Status, domains: set[str], application: str) -> RunRow | None:
    """The latest run that moved this application out of these domains; None after a failback."""
    for run in reversed(status["runs"]):
        if run["domain"] in domains and application in run["applications"]:
            if run["run_kind"] in MOVES_AWAY:
                return run
            if run["run_kind"] == "failback":
                return None
    return None


def _is_fully_moved(run: RunRow | None, application: ApplicationRow) -> bool:
    """Whether nothing is left to move: a run has done it, or enough replicas are ready elsewhere."""
    if run is not None and run["state"] in UNFINISHED_STATES:
        return False
    return (run is not None and run["state"] == "done") or application["ready"] >= application["wanted"]


def _run_to_report(runs: Sequence[RunRow]) -> RunRow | None:
    """Picks the run to report: an unfinished run if there is one, and otherwise the latest."""
    return max(runs, key=lambda run: (run["state"] in UNFINISHED_STATES, run["opened_at"]), default=None)
