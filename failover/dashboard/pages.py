"""Renders the pages. Jinja2 escapes every value; only runbooks, which are our own files, become markup."""

import base64
import hashlib
import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cache
from math import inf
from pathlib import Path
from typing import Any

from jinja2 import Environment, PackageLoader, StrictUndefined
from markupsafe import Markup

from failover.dashboard import fleet_wording, incident_wording, overview
from failover.dashboard.cause_list import cause_cards
from failover.dashboard.charts import traffic_chart, worst_first
from failover.dashboard.drill_view import UNTIMED, bars_of, trend_of
from failover.dashboard.fleet_map import fleet_map
from failover.dashboard.fleet_report import FleetReport
from failover.dashboard.forecasts import ANSWERS, loss_cards
from failover.dashboard.incident_report import IncidentReport
from failover.dashboard.run_view import RunView
from failover.execution.drills import wording
from failover.execution.drills.report import DrillReport, ObjectiveResult
from failover.execution.guards.rules import unexplained_overrides
from failover.model.step_rows import duration_text, step_details
from failover.model.text import capitalised, counted, join_abbreviated, one_line, run_kind_text
from failover.model.traffic_history import RECENT_S, TrafficHistory
from failover.model.user import User
from failover.shipped import find_runbook
from failover.status.causes import causes_of
from failover.status.conditions import conditions_of
from failover.status.document import Status
from failover.status.records import answers_of
from failover.status.times import ago, is_current, leader_text, seconds_of

STATIC = Path(__file__).with_name("static")
CLOCK = '<span id="clock"></span>'
"""The server fills in the time of the data."""
_SENTENCE_ENDS = re.compile(r"(?<=[.;]) (?=(?:[^`]*`[^`]*`)*[^`]*$)")
_COMMAND = re.compile(r"`(?:failover|kubectl) (?!status`)")
_ASIDE = re.compile(r"( \(`(?:failover|kubectl) [^()]*\))")
_UNBROKEN = re.compile(r"(?<!\S)(--?\w\S*(?: [^-\s]\S*)?|\S*[-/]\S*)")
PROSE_MAX = 2000
CHART_TAIL_S = 180.0


@dataclass(frozen=True, slots=True, kw_only=True)
class HtmlPage:
    """A rendered page. `clock` and `age_s` are the time and the age of the data that it shows."""

    html: str
    status: int = 200
    clock: str = ""
    age_s: float = 0.0


def _sanitise(value: Any) -> Any:
    """Removes control characters from text, such as marks that reverse the direction of writing."""
    return one_line(value) if type(value) is str else value


def _code(text: str) -> Markup:
    """Renders a command so that no line ends at a hyphen or slash, or between an option and its value, unless it must."""
    pieces = _UNBROKEN.split(one_line(text))
    marked = (Markup("<span>{}</span>").format(piece) if at % 2 else piece for at, piece in enumerate(pieces))
    return Markup("<code>{}</code>").format(Markup().join(marked))


def _prose(text: str, stale: bool = False) -> Markup:
    """Renders text with `code` spans as HTML. Parts that suggest a command ("offers") are omitted on a stale page."""
    found = []
    for sentence in _SENTENCE_ENDS.split(one_line(text, PROSE_MAX)):
        for part in (*_ASIDE.split(sentence), " "):
            pieces = (_code(piece) if at % 2 else piece for at, piece in enumerate(part.split("`")))
            if not _COMMAND.search(part):
                found.append(Markup().join(pieces))
            elif not stale:
                found.append(Markup('<span class="offer">{}</span>').format(Markup().join(pieces)))
    return Markup().join(found).strip()


def _time_of_day(at: datetime | str | None) -> str:
    moment = datetime.fromisoformat(at) if isinstance(at, str) else at
    return f"{moment.astimezone(UTC):%H:%M:%S}" if moment else ""


@cache
def _templates() -> Environment:
    made = Environment(
        loader=PackageLoader("failover.dashboard"),
        autoescape=True,
        undefined=StrictUndefined,
        finalize=_sanitise,
        trim_blocks=True,
        lstrip_blocks=True,
        auto_reload=False,
    )
    made.filters |= {
        "prose": _prose,
        "code": _code,
        "time": _time_of_day,
        "ago": ago,
        "counted": counted,
        "some": join_abbreviated,
        "answers": answers_of,
        "step_details": step_details,
        "step_duration": duration_text,
        "run_kind_text": run_kind_text,
    }
    made.filters["capitalised"] = capitalised
    made.globals["answers"] = ANSWERS
    made.globals |= {"overview": overview, "offline": None, "stale": False, "live": False, "status": None}
    made.globals |= {"wording": wording, "promises": (), "unexplained_overrides": unexplained_overrides}
    return made


def _render(template: str, *, depth: int = 0, **values: Any) -> str:
    """Renders a template. Links are relative, so the page also works under a proxy's path prefix."""
    return _templates().get_template(template).render(root="../" * depth or "./", **values)


def _render_live(template: str, status: Status, now: float, trouble: str, **values: Any) -> HtmlPage:
    stale = bool(trouble) or not is_current(status)
    if stale and not trouble:
        holder = status["leader"].get("holder")
        trouble = f"controller {holder}: {leader_text(status)}"
    at = datetime.fromisoformat(status["at"])
    html = _render(template, status=status, now=now, at=at, stale=stale, live=True, trouble=trouble, **values)
    return HtmlPage(html=html, clock=f"{_time_of_day(at)} UTC", age_s=max(0.0, now - at.timestamp()))


def overview_page(
    status: Status,
    run: RunView | None,
    now: float,
    *,
    trouble: str = "",
    user: User | None = None,
    history: TrafficHistory | None = None,
) -> HtmlPage:
    """Renders the overview. `trouble`: why no newer status could be read. `user`: the user who logged in with a token."""
    conditions = conditions_of(status, now)
    causes = causes_of(status, conditions)
    cards, tasks = cause_cards(status, conditions, causes, now, user)
    return _render_live(
        "overview.html",
        status,
        now,
        trouble,
        run=run,
        conditions=conditions,
        causes=causes,
        cards=cards,
        tasks=tasks,
        charts=overview.charts(status, causes, history) if history else [],
        picture=fleet_map(status, history or TrafficHistory()),
        losses=loss_cards(status),
    )


def traffic_page(name: str, history: TrafficHistory, status: Status, now: float) -> HtmlPage:
    if all(one["name"] != name for one in status["applications"]):
        return not_found(f"There is no application {name}.", depth=1)
    made = traffic_chart(history, name, history.until - RECENT_S)
    return _render_live("traffic.html", status, now, "", depth=1, name=name, made=made)


def run_page(run: RunView, status: Status, now: float) -> HtmlPage:
    return _render_live("run.html", status, now, "", depth=1, run=run)


def _render_offline(template: str, **values: Any) -> str:
    """Renders a template as one self-contained file, with inline styles and no script."""
    style = "".join((STATIC / name).read_text(encoding="utf-8") for name in ("style.css", "report.css"))
    digest = base64.b64encode(hashlib.sha256(style.encode()).digest()).decode()
    return _render(template, offline={"style": Markup(style), "digest": digest}, **values)  # noqa: S704


def offline_report(run: RunView, objectives: Sequence[ObjectiveResult] = ()) -> str:
    """A run's report as one HTML file. `objectives`: the outage's impact on clients."""
    return _render_offline("run.html", run=run, at=None, promises=objectives)


def incident_page(
    made: IncidentReport, history: TrafficHistory, objectives: Sequence[ObjectiveResult] = ()
) -> str:
    """An incident's report as one HTML file. Its charts end soon after the last failure, even if a region stays lost for days."""
    end = inf
    if made.failed_until:
        end = seconds_of(made.failed_until) + max(CHART_TAIL_S, made.estimated_failing_s or 0.0)
    charts = filter(None, (traffic_chart(history, name, end=end) for name in worst_first(history)))
    return _render_offline(
        "incident.html", made=made, charts=list(charts), promises=objectives, words=incident_wording
    )


def drill_page(made: DrillReport) -> str:
    return _render_offline(
        "drill.html", made=made, pictures=bars_of(made), trend=trend_of(made), untimed=UNTIMED
    )


def fleet_page(report: FleetReport) -> str:
    return _render_offline("fleet.html", report=report, words=fleet_wording)


def trouble_page(trouble: str, *, depth: int = 0) -> HtmlPage:
    """Renders the error page for a store from which no status was ever read."""
    return HtmlPage(html=_render("trouble.html", depth=depth, stale=True, live=True, trouble=trouble))


def not_found(sentence: str, *, depth: int) -> HtmlPage:
    return HtmlPage(html=_render("text.html", depth=depth, title=sentence, body=""), status=404)


def runbook_page(name: str) -> HtmlPage:
    """A runbook of this release. Its links to the manual stay text: the manual is not served."""
    from markdown_it import MarkdownIt

    file = find_runbook(name)
    if file is None:
        return not_found("There is no such runbook.", depth=1)
    title, _, text = file.read_text(encoding="utf-8").partition("\n")
    text = re.sub(r"\[([^\]]+)\]\(\.\./([^)#]+)[^)]*\)", r"\1 (\2)", text)
    body = Markup(MarkdownIt("js-default").render(text))  # noqa: S704 - it escapes HTML
    return HtmlPage(html=_render("text.html", depth=1, title=title.lstrip("# "), body=body))
