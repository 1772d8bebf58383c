"""Lays out the live page's picture of the fleet: a row for each application, a column for each region, and their traffic."""

from collections.abc import Sequence
from dataclasses import dataclass

from failover.dashboard.charts import share_text
from failover.model.checks import ServiceState
from failover.model.traffic_history import TrafficHistory
from failover.status.document import ApplicationRow, ClusterRow, PlaceRow, Status
from failover.status.outages import NOT_SERVING, verdict_shown
from failover.status.service_texts import EMPTY, service_of
from failover.status.times import seconds_of

ROWS_MAX, COLUMNS_MAX = 100, 10
SHARES_AGE_MAX_S = 60.0
"""The leader stores the traffic history at least every 30 s. Older shares are shown as unknown."""
TONES = {
    "failing": "lost",
    "down": "out",
    "unverified": "",
    "serving": "good",
    "standby": "idle",
    "empty": "idle",
}
"""The states of an application in a cluster, the one that a region shows first, with their styling."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MapCell:
    """An application in a region. `state` is a key of `TONES`. `percent`: its share of the application's traffic."""

    state: str
    tone: str
    percent: float | None
    share: str
    ready: int | None
    detail: str


@dataclass(frozen=True, slots=True, kw_only=True)
class MapRow:
    """`cells` has None for a region in which the policy does not place the application."""

    application: str
    cells: list[MapCell | None]


@dataclass(frozen=True, slots=True, kw_only=True)
class MapColumn:
    region: str
    state: str
    tone: str


@dataclass(frozen=True, slots=True, kw_only=True)
class FleetMap:
    """`more` counts the applications without a row, none of which is worse off."""

    columns: list[MapColumn]
    rows: list[MapRow]
    more: int


def fleet_map(status: Status, history: TrafficHistory) -> FleetMap:
    regions = _regions(status)
    column_of = {
        cluster["name"]: index for index, members in enumerate(regions.values()) for cluster in members
    }
    lost = {cluster["name"] for cluster in status["clusters"] if cluster["verdict"] in NOT_SERVING}
    series = history.series if seconds_of(status["at"]) - history.until <= SHARES_AGE_MAX_S else {}
    rows = []
    for application in sorted(status["applications"], key=_urgency)[:ROWS_MAX]:
        name, by_column = application["name"], [list[PlaceRow]() for _ in regions]
        for place in application["clusters"]:
            by_column[column_of[place["cluster"]]].append(place)
        shares = {
            place["cluster"]: points[-1].traffic if (points := series.get((name, place["cluster"]))) else None
            for place in application["clusters"]
        }
        cells = [_cell(places, shares, lost) if places else None for places in by_column]
        rows.append(MapRow(application=name, cells=cells))
    columns = [_column(region, members) for region, members in regions.items()]
    return FleetMap(columns=columns, rows=rows, more=len(status["applications"]) - len(rows))


def _urgency(application: ApplicationRow) -> int:
    return {"failing": 0, "unverified": 1}.get(service_of(application), 2)


def _regions(status: Status) -> dict[str, list[ClusterRow]]:
    """The regions in which an application may run. Of too many, those with the least trouble share the last column."""
    used = {place["cluster"] for application in status["applications"] for place in application["clusters"]}
    regions: dict[str, list[ClusterRow]] = {}
    for cluster in status["clusters"]:
        if cluster["name"] in used:
            regions.setdefault(cluster["region"], []).append(cluster)
    if len(regions) <= COLUMNS_MAX:
        return regions
    names = sorted(regions, key=lambda name: _column(name, regions[name]).tone == "good")
    shown, rest = names[: COLUMNS_MAX - 1], names[COLUMNS_MAX - 1 :]
    others = [cluster for name in rest for cluster in regions[name]]
    return {name: regions[name] for name in shown} | {f"{len(rest)} more": others}


def _column(region: str, clusters: Sequence[ClusterRow]) -> MapColumn:
    verdicts = [verdict_shown(cluster) for cluster in clusters]
    if lost := sum(verdict in NOT_SERVING for verdict in verdicts):
        state = "down" if lost == len(verdicts) else f"{lost} of {len(verdicts)} down"
        return MapColumn(region=region, state=state, tone="lost")
    if set(verdicts) <= {"HEALTHY", "SERVING"}:
        return MapColumn(region=region, state="healthy", tone="good")
    return MapColumn(region=region, state="not seen healthy", tone="wait")


def _state(place: PlaceRow, share: float | None, *, is_lost: bool) -> str:
    """A failure is red only while it may reach clients. Replicas that are ready but have no clients are a standby."""
    service = service_of(place)
    has_clients = bool(place.get("published") or share)
    if is_lost or service == ServiceState.FAILING:
        return "failing" if has_clients or (share is None and not is_lost) else "down"
    if not has_clients and (share == 0 or service == EMPTY):
        return "standby" if place["ready"] else "empty"
    return "serving" if service == ServiceState.SERVING else "unverified"


def _cell(places: Sequence[PlaceRow], shares: dict[str, float | None], lost: set[str]) -> MapCell:
    states = {
        place["cluster"]: _state(place, shares[place["cluster"]], is_lost=place["cluster"] in lost)
        for place in places
    }
    order = list(TONES)
    worst_first = sorted(states, key=lambda cluster: order.index(states[cluster]))
    # A region whose other clusters serve its clients is not down.
    in_use = [cluster for cluster in worst_first if TONES[states[cluster]] not in ("out", "idle")]
    state = states[(in_use or worst_first)[0]]
    known = [share for cluster in states if (share := shares[cluster]) is not None]
    share = min(1.0, sum(known)) if known else None
    counts = [place["ready"] for place in places]
    return MapCell(
        state=state,
        tone=TONES[state],
        percent=None if share is None else round(100 * share, 1),
        share="" if share is None else share_text(share).removesuffix(" %"),
        ready=None if None in counts else sum(filter(None, counts)),
        detail=", ".join(f"{cluster} {states[cluster]}" for cluster in worst_first[:5]),
    )
