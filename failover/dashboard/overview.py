"""Selects and sorts the parts of the status document that the live web page shows.

What counts as a problem comes from the status's *conditions*, findings such as "region `us-east-1` is down". A `tone` chooses
the styling: `lost` for an outage, `wait` for a warning, and "" while nothing is wrong.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from math import inf

from failover.dashboard.charts import TrafficChart, traffic_chart, worst_first
from failover.model.text import capitalised, counted, join_abbreviated
from failover.model.traffic_history import MARGIN_S, TrafficHistory
from failover.status import drill_texts as drill_texts
from failover.status import service_texts as service_texts
from failover.status.causes import IncidentCause
from failover.status.condition import Condition, Rank, Severity, Shown
from failover.status.database_rows import DatabaseRow
from failover.status.database_texts import recovery_point_text as recovery_point_text
from failover.status.database_texts import role_text as role_text
from failover.status.document import ApplicationRow, ClusterRow, Details, RunRow, Status
from failover.status.drill_rows import ObjectiveRow
from failover.status.headline import effect_of, headline_of
from failover.status.incident_rows import IncidentRow
from failover.status.off_target import format_ready_and_target as format_ready_and_target
from failover.status.outages import NOT_SERVING, UNFINISHED_STATES, reachable
from failover.status.outages import verdict_shown as verdict_shown
from failover.status.suggested_commands import without_repeats
from failover.status.suspension_rows import (
    BACKGROUND_RUN_KINDS,
)
from failover.status.suspension_texts import suspended_answers as suspended_answers
from failover.status.times import seconds_of

FOLD_ABOVE = 30
CHARTS_MAX = 2
CLUSTERS_MAX, APPLICATIONS_MAX, DECISIONS_MAX, NOTES_MAX, REGIONS_MAX, RUNS_MAX = 100, 30, 8, 6, 6, 5
RUN_SHOWN_S = 900.0
"""How long a run that has ended keeps its place on the page."""
_SENTENCE_ENDS = re.compile(r"(?<=\.) (?!(?:A|AAAA|CNAME)\b)")
"""A DNS name ends with a dot too, and its type follows."""
_CAPITALISED_WORDS = (
    "region",
    "cluster",
    "drill",
    "all",
    "clients",
    "automation",
    "the",
    "messages",
    "nothing",
    "vantage",
    "vantages",
    "too",
    "two",
    "many",
    "there",
    "this",
    "application",
    "controller",
    "a",
)
"""First words that get a capital. A name keeps its spelling."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Headline:
    """The headline of the live page: a `word` such as OK or WARNING, the `first` sentence, and the `rest` of the text."""

    word: str
    first: str
    rest: str
    tone: str
    since: str | None
    incident: bool
    """`since` is the start of an open incident."""


def headline(status: Status, conditions: Sequence[Condition], causes: Sequence[IncidentCause]) -> Headline:
    """During an outage, the effect on clients, because the causes follow below. Otherwise the headline of `failover status`."""
    word, sentence = headline_of(status, conditions)
    worst = min(conditions, key=lambda one: one.rank, default=None)
    lost = (worst is not None and worst.rank <= Rank.HELD) or any(
        dead_in(one) or service_texts.is_failing(one) for one in status["applications"]
    )
    if lost and causes:
        first = effect_of(status, causes)
        rest = next((f"{capitalised(one.summary)}." for one in conditions if one.code == "drill"), "")
    else:
        first, rest = [*_SENTENCE_ENDS.split(sentence, 1), ""][:2]
    incident = leading_incident(status, causes)
    return Headline(
        word=word,
        first=as_sentence(first),
        rest=rest,
        tone="lost" if lost else "wait" if word in ("WARNING", "PAUSED") else "",
        since=incident["began_at"] if incident else worst.since if worst and word != "OK" else None,
        incident=incident is not None,
    )


def as_sentence(text: str) -> str:
    return capitalised(text) if text.partition(" ")[0] in _CAPITALISED_WORDS else text


def leading_incident(status: Status, causes: Sequence[IncidentCause]) -> IncidentRow | None:
    """The oldest open incident that hurts clients, or else that of the first cause."""
    first = causes[0].key if causes else None
    found = (
        one
        for one in status.get("incidents", ())
        if one["ended_at"] is None
        if one["hurts"] or first is None or any(cause["key"] == first for cause in one["causes"])
    )
    return min(found, key=lambda one: (not one["hurts"], seconds_of(one["began_at"])), default=None)


def charts(status: Status, causes: Sequence[IncidentCause], history: TrafficHistory) -> list[TrafficChart]:
    """The chart of the application that is worst off, and that of another if a second cause hurts it."""
    incident = leading_incident(status, causes)
    part = history.between(seconds_of(incident["began_at"]) - MARGIN_S if incident else -inf, inf)
    fails = {one["name"]: service_texts.is_failing(one) for one in status["applications"]}
    names = sorted((name for name in worst_first(part) if name in fails), key=lambda name: not fails[name])
    hurt = (next((name for name in names if fails[name] and name in one.applications), "") for one in causes)
    shown = sorted(set(filter(None, hurt)), key=names.index)[:CHARTS_MAX] or names[:1]
    return [made for name in shown if (made := traffic_chart(part, name))]


def dead_in(application: ApplicationRow) -> list[str]:
    """The clusters that are in the application's DNS records but do not serve."""
    return [one["cluster"] for one in application["clusters"] if one.get("published") and not one["serves"]]


def databases(status: Status) -> list[DatabaseRow]:
    """Returns the database rows, those with findings first."""
    return sorted(status.get("databases", ()), key=lambda one: not one["findings"])


def promises(status: Status) -> list[ObjectiveRow]:
    """The recovery objectives, missed objectives first."""
    found = status["drills"]["promises"] if "drills" in status else []
    return sorted(found, key=lambda one: not drill_texts.is_broken(one))


def notes(status: Status, conditions: Sequence[Condition]) -> list[Condition]:
    """The notes that belong to no cause, because they neither page nor warn."""
    return [
        one
        for one in without_repeats(status, conditions)
        if one.shown in (Shown.NOTE, Shown.ALERT) and one.severity is Severity.INFO
        if one.code not in ("loss", "moving", "no-controller")
    ]


def highlighted_run(status: Status, now: float) -> RunRow | None:
    """The run to highlight: an open run, or else a run that just ended. Pre-scaling and suspensions have the lowest priority."""
    found = [run for run in status["runs"] if run["state"] in UNFINISHED_STATES]
    found = found or [
        run
        for run in status["runs"]
        if now - seconds_of(run["closed_at"]) < RUN_SHOWN_S and run["run_kind"] != "preparation"
    ]
    return max(
        found, key=lambda run: (run["run_kind"] not in BACKGROUND_RUN_KINDS, run["opened_at"]), default=None
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterLine:
    """One cluster's row in the fleet table. `votes`: each vantage's vote on the data plane and on the control plane."""

    cluster: ClusterRow
    tone: str
    votes: list[tuple[str, str]]
    note: str


@dataclass(frozen=True, slots=True, kw_only=True)
class RegionRow:
    """The healthy clusters of one region. `ready`: None if some are unread."""

    name: str
    clusters: str
    ready: str | None


def fleet_rows(status: Status) -> tuple[list[ClusterLine], list[RegionRow]]:
    """Clusters with trouble come first. In a large fleet the healthy ones fold into a line for each region."""
    ordered = sorted(status["clusters"], key=lambda one: (one["verdict"] not in NOT_SERVING, not _tone(one)))
    large = len(ordered) > FOLD_ABOVE
    single = [one for one in ordered if not large or one["verdict"] != "HEALTHY" or _note(one)]
    names, folded = {one["name"] for one in single}, dict[str, list[ClusterRow]]()
    for one in status["clusters"]:
        if one["name"] not in names:
            folded.setdefault(one["region"], []).append(one)
    vantages = [one["name"] for one in status["vantages"]]
    troubled = {one["region"] for one in single}
    return (
        [
            ClusterLine(
                cluster=one,
                tone=_tone(one),
                votes=_votes(one, vantages) if at < CLUSTERS_MAX else [],
                note=_note(one),
            )
            for at, one in enumerate(single)
        ],
        [_region_row(name, found, more=name in troubled) for name, found in folded.items()],
    )


def _region_row(name: str, clusters: Sequence[ClusterRow], *, more: bool) -> RegionRow:
    known = not any(map(replicas_unknown, clusters))
    ready, wanted = (
        sum(one["replicas_ready"] or 0 for one in clusters),
        sum(one["replicas_wanted"] or 0 for one in clusters),
    )
    count = counted(len(clusters), "more cluster" if more else "cluster")
    return RegionRow(name=name, clusters=count, ready=f"{ready} / {wanted}" if known else None)


def replicas_unknown(cluster: ClusterRow) -> bool:
    return cluster["replicas_ready"] is None or (cluster["serves"] and not cluster["inventory_fresh"])


def uncounted(status: Status) -> set[str]:
    """The applications that have a cluster whose replicas are unknown."""
    old = {one["name"] for one in status["clusters"] if one["serves"] and replicas_unknown(one)}
    return {
        row["name"] for row in status["applications"] if any(one["cluster"] in old for one in row["clusters"])
    }


def _tone(cluster: ClusterRow) -> str:
    if cluster["verdict"] in NOT_SERVING:
        return "lost"
    return "wait" if verdict_shown(cluster) not in ("HEALTHY", "SERVING") and reachable(cluster) else ""


def _note(cluster: ClusterRow) -> str:
    until = cluster["hold_down_until"]
    found = (
        f"in hold-down until {until[11:19]}" if until else "",
        "too few vantages for a verdict" if cluster.get("reached") else "",
        "cordoned" if cluster["cordoned"] else "",
        "witness" if cluster.get("witness") else "" if reachable(cluster) else "no endpoint",
        "not confirmed" if cluster["verdict"] in NOT_SERVING and not cluster["confirmed"] else "",
        "no recent inventory" if cluster["serves"] and not cluster["inventory_fresh"] else "",
    )
    return ", ".join(filter(None, found))


def _votes(cluster: ClusterRow, vantages: Sequence[str]) -> list[tuple[str, str]]:
    said = {
        (one["signal"], vote["vantage"]): vote["vote"] for one in cluster["signals"] for vote in one["votes"]
    }
    return [(said.get(("D", name), "unknown"), said.get(("C", name), "unknown")) for name in vantages]


def applications(status: Status) -> list[ApplicationRow]:
    """Returns the application rows: first those with a dead address, then those that fail, then those that lack replicas."""
    return sorted(
        status["applications"],
        key=lambda one: (not dead_in(one), not service_texts.is_failing(one), one["ready"] >= one["wanted"]),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class RegionLossForecast:
    """The predicted result of losing one region. `icon`: `down`, `ask` or `up`."""

    region: str
    icon: str
    sentence: str
    aside: str = ""


def prospects(status: Status) -> list[RegionLossForecast]:
    """The predicted result of losing each region, worst first."""
    found = map(_loss_forecast, (status.get("outlook") or {}).get("regions", ()))
    return sorted(found, key=lambda one: ("down", "ask", "up").index(one.icon))


def _loss_forecast(row: Details) -> RegionLossForecast:
    region, missing = row["domains"][0].removeprefix("region/"), row["unplaced"] + row["waiting"]
    name = next(iter(row.get("names", ())), "")
    if row["survives"] is None:
        doubt = f"no recent inventory of {join_abbreviated(row['unseen'], 2)}" if row["unseen"] else name
        return RegionLossForecast(region=region, icon="ask", sentence=f"unknown: {doubt}")
    if not missing and (waits := [one for one in row.get("databases", ()) if not one["automatic"]]):
        return RegionLossForecast(
            region=region, icon="ask" if waits[0]["copy"] else "down", sentence=waits[0]["sentence"]
        )
    if not row["survives"]:
        sentence = (
            f"{counted(missing, 'replica')} would be missing"
            if missing
            else "this region's clients could not be served elsewhere"
        )
        aside = f"not enough {row['tightest']}" if row["unplaced"] and row["tightest"] else name
        return RegionLossForecast(region=region, icon="down", sentence=sentence, aside=aside)
    fits = (
        f"would fit if other applications were scaled down by {counted(row['shed'], 'replica')}"
        if row["shed"]
        else "everything would fit"
    )
    if not row["witnessed"]:
        return RegionLossForecast(
            region=region, icon="ask", sentence=f"{fits}, but too few vantages could detect the outage"
        )
    if doubts := [*row.get("uncertain", ()), *row.get("unproven", ())]:
        return RegionLossForecast(region=region, icon="ask", sentence=fits, aside=doubts[0])
    aside = f"{row['headroom_percent']:.0f} % {row['tightest']} left" if row["tightest"] else ""
    return RegionLossForecast(region=region, icon="up", sentence=fits, aside=aside)
