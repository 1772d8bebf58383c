"""Selects and sorts the parts of the status document that the live web page shows.

What counts as a problem comes from the status's *conditions*, findings such as "region `us-east-1` is down". A `tone` chooses
the styling: `lost` for an outage, `wait` for a warning, `move` for a move, `good` for what is seen to work, and "" otherwise.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from math import inf

from failover.dashboard.charts import TrafficChart, fleet_chart, is_eventful, traffic_chart, worst_first
from failover.dashboard.forecasts import writes_text
from failover.model.step_rows import StepRow
from failover.model.text import capitalised, counted
from failover.model.traffic_history import MARGIN_S, TrafficHistory
from failover.status import drill_texts as drill_texts
from failover.status import service_texts as service_texts
from failover.status.causes import IncidentCause
from failover.status.condition import Condition, Rank, Severity, Shown
from failover.status.database_rows import DatabaseRow, MemberRow
from failover.status.database_texts import recovery_point_text as recovery_point_text
from failover.status.database_texts import role_text as role_text
from failover.status.document import ApplicationRow, ClusterRow, RunRow, Status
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
from failover.status.volume_rows import volume_cells as volume_cells

FOLD_ABOVE = 30
CHARTS_MAX = 2
CLUSTERS_MAX, APPLICATIONS_MAX, DECISIONS_MAX, NOTES_MAX, REGIONS_MAX, RUNS_MAX = 100, 30, 8, 6, 6, 5
LOSSES_MAX = 8
RUN_SHOWN_S = 300.0
"""How long a run that has ended keeps its place on the page."""
_SENTENCE_ENDS = re.compile(r"(?<=\.) (?!(?:A|AAAA|CNAME)\b)")
"""A DNS name ends with a dot too, and its type follows."""
_CAPITALISED_WORDS = (
    "region",
    "provider",
    "only",
    "database",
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
    since = worst.since if worst and word != "OK" else None
    if lost:
        tone = "lost"
    elif word == "OK":
        word, tone = _kind_of_ok(status, conditions)
    else:
        tone = {"WARNING": "wait", "PAUSED": "wait", "RUNNING": "move"}.get(word, "")
    return Headline(
        word=word,
        first=as_sentence(first),
        rest=rest,
        tone=tone,
        since=incident["began_at"] if incident else since,
        incident=incident is not None,
    )


def _kind_of_ok(status: Status, conditions: Sequence[Condition]) -> tuple[str, str]:
    """The word and the tone while no client is known to fail. Green needs every cluster and application to be seen working."""
    clusters = [cluster for cluster in status["clusters"] if not cluster.get("witness")]
    running = [application for application in status["applications"] if not application.get("stopped")]
    if any(cluster["verdict"] in NOT_SERVING for cluster in status["clusters"]):
        return "DEGRADED", "wait"
    if any(condition.rank is Rank.MOVED for condition in conditions):
        return "MOVED", "move"
    healthy = all(_tone(cluster) == "good" for cluster in clusters)
    if healthy and all(service_texts.service_of(application) == "serving" for application in running):
        return "OK", "good"
    return "UNVERIFIED", ""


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
    """The chart of the application that is worst off, and that of another if a second cause hurts it.

    While nothing has happened to any application, one chart shows them all.
    """
    incident = leading_incident(status, causes)
    part = history.between(seconds_of(incident["began_at"]) - MARGIN_S if incident else -inf, inf)
    fails = {one["name"]: service_texts.is_failing(one) for one in status["applications"]}
    if len(fails) > 1 and not any(fails.values()) and not is_eventful(part):
        regions = {cluster["name"]: cluster["region"] for cluster in status["clusters"]}
        return list(filter(None, [fleet_chart(part, regions)]))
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


def writes_at_stake(database: DatabaseRow, member: MemberRow) -> str:
    """What promoting this standby database would lose."""
    if member["cluster"] == database["writer"] or member["deposed"]:
        return "-"
    return "unknown" if member["lag_s"] is None else writes_text(member["lag_s"])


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


def current_steps(status: Status, highlighted: str) -> list[StepRow]:
    """The applications' own steps that are pending, or belong to an open run or to the `highlighted` one."""
    runs = {highlighted, *(run["id"] for run in status["runs"] if run["state"] in UNFINISHED_STATES)}
    return [step for step in status.get("steps", ()) if step["run"] in runs or step["commands"]]


def highlighted_run(status: Status, now: float) -> RunRow | None:
    """The run to highlight: an open run, or else a run that just ended. Pre-scaling and suspensions have the lowest priority."""
    found = [run for run in status["runs"] if run["state"] in UNFINISHED_STATES]
    found = found or [run for run in status["runs"] if _is_news(run, status, now)]
    return max(
        found, key=lambda run: (run["run_kind"] not in BACKGROUND_RUN_KINDS, run["opened_at"]), default=None
    )


def _is_news(run: RunRow, status: Status, now: float) -> bool:
    """Whether a run that has ended still describes the fleet: no trouble began later, and its "done" hides no failing client."""
    closed = seconds_of(run["closed_at"])
    if run["run_kind"] == "preparation" or now - closed >= RUN_SHOWN_S:
        return False
    onsets = [incident["began_at"] for incident in status.get("incidents", ()) if not incident["ended_at"]]
    onsets += [cluster["since"] or "" for cluster in status["clusters"] if _tone(cluster) in ("lost", "wait")]
    if any(seconds_of(onset) > closed for onset in onsets):
        return False
    succeeded = run["state"] == "done" and run.get("outcome", "done") == "done"
    return not (succeeded and any(map(service_texts.is_failing, status["applications"])))


@dataclass(frozen=True, slots=True, kw_only=True)
class Votes:
    """The vantages that reach a cluster's endpoint or API server, and those that fail to. The others have no vote."""

    up: list[str]
    down: list[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterLine:
    """One cluster's row in the fleet table. `votes`: on its endpoint for clients, and on its API server."""

    cluster: ClusterRow
    tone: str
    votes: tuple[Votes, Votes]
    note: str


@dataclass(frozen=True, slots=True, kw_only=True)
class RegionRow:
    """The healthy clusters of one region. `ready`: None if some are unread."""

    name: str
    clusters: str
    ready: str | None


def fleet_rows(status: Status) -> tuple[list[ClusterLine], list[RegionRow]]:
    """Clusters with trouble come first. In a large fleet the healthy ones fold into a line for each region."""
    ordered = sorted(status["clusters"], key=lambda one: {"lost": 0, "wait": 1}.get(_tone(one), 2))
    large = len(ordered) > FOLD_ABOVE
    single = [one for one in ordered if not large or one["verdict"] != "HEALTHY" or _note(one)]
    names, folded = {one["name"] for one in single}, dict[str, list[ClusterRow]]()
    for one in status["clusters"]:
        if one["name"] not in names:
            folded.setdefault(one["region"], []).append(one)
    troubled = {one["region"] for one in single}
    return (
        [
            ClusterLine(
                cluster=one, tone=_tone(one), votes=(_votes(one, "D"), _votes(one, "C")), note=_note(one)
            )
            for one in single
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
    if not reachable(cluster):
        return ""
    return "good" if verdict_shown(cluster) in ("HEALTHY", "SERVING") else "wait"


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


def _votes(cluster: ClusterRow, signal: str) -> Votes:
    votes = [vote for row in cluster["signals"] if row["signal"] == signal for vote in row["votes"]]
    return Votes(
        up=[vote["vantage"] for vote in votes if vote["vote"] == "up"],
        down=[vote["vantage"] for vote in votes if vote["vote"] == "down"],
    )


def applications(status: Status) -> list[ApplicationRow]:
    """Returns the application rows: first those with a dead address, then those that fail, then those that lack replicas."""
    return sorted(
        status["applications"],
        key=lambda one: (not dead_in(one), not service_texts.is_failing(one), one["ready"] >= one["wanted"]),
    )
