"""Lays out the table of `failover status`: the state of each affected application, cluster by cluster."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import compress
from typing import NamedTuple

from failover.cli import render
from failover.cli.render import Colour, Coloured
from failover.cli.views.status_tables import UNKNOWN_PART, service_word
from failover.model.checks import ServiceState
from failover.status.causes import IncidentCause
from failover.status.document import ApplicationRow, PlaceRow, Status
from failover.status.kind import CausePart
from failover.status.of_databases import unable_to_write
from failover.status.outages import MOVED, NOT_SERVING, UNFINISHED_STATES
from failover.status.service_texts import is_failing, service_of
from failover.status.suspension_rows import SuspensionState
from failover.status.times import is_current

UNFOLDED_MAX = 5
CAUSES_MAX = 3
NAMES_WIDTH = 20
PIPE_COLUMNS = 120
"""Without a terminal, the width up to which each cluster gets a column."""
URGENCY = {Colour.RED: 0, Colour.YELLOW: 1}


class _ApplicationLook(NamedTuple):
    """The values by which equal rows are folded. `cells`: one for each cluster, or one for all."""

    state: str
    causes: str
    whole: bool
    cells: tuple[str, ...]


def affected_applications(status: Status, causes: Sequence[IncidentCause]) -> list[ApplicationRow]:
    """The applications that fail, or that a cause, a run or a drain concerns. An API server's fault spares those that serve in full."""
    well = {
        one["name"]
        for one in status["applications"]
        if service_of(one) == ServiceState.SERVING and one["ready"] >= one["wanted"]
    }
    names = {
        name
        for one in causes
        for name in one.applications
        if one.lead.kind.part is not CausePart.API_SERVER or name not in well
    }
    names.update(name for one in status.get("moves", ()) for name in one["applications"])
    names.update(
        name for one in status["runs"] if one["state"] in UNFINISHED_STATES for name in one["applications"]
    )
    return [one for one in status["applications"] if one["name"] in names or is_failing(one)]


def application_lines(
    status: Status,
    applications: Sequence[ApplicationRow],
    causes: Sequence[IncidentCause],
    screen: render.Screen,
    *,
    rows_max: int,
) -> tuple[list[str], int]:
    """The table, and how many applications it covers. Each cluster has a column if they all fit; otherwise they share one."""
    if not applications:
        return [], 0
    places = [_place_words(status, one) for one in applications]
    clusters = [one["name"] for one in status["clusters"] if any(one["name"] in found for found in places)]
    first = ["APPLICATION", "STATE" if is_current(status) else "WAS", "READY", *["CAUSE"] * bool(causes)]
    unwritable = unable_to_write(status)

    def rows_of(cells: Sequence[tuple[str, ...]], shown: int | None = None) -> tuple[list[list[str]], int]:
        """Cells after the first `shown` only keep unlike applications apart."""
        looks = [
            (_look(one, causes, own, unwritable), one) for one, own in zip(applications, cells, strict=True)
        ]
        groups = _fold(looks, rows_max)
        rows = [
            [
                _names([one["name"] for one in group], screen),
                service_word(look.state),
                _ready(group),
                *[look.causes] * bool(causes),
                *look.cells[:shown],
            ]
            for look, group in groups
        ]
        return rows, sum(len(group) for _, group in groups)

    rows, listed = rows_of([tuple(found.get(name, "") for name in clusters) for found in places])
    uncut = render.table_lines([*first, *clusters], rows, to=render.Screen())
    if max(map(len, uncut)) <= (screen.columns or PIPE_COLUMNS):
        return render.table_lines([*first, *clusters], rows, to=replace(screen, columns=None)), listed
    headings = [*first, "CLUSTERS"]
    brief = [_place_words(status, one, brief=True) for one in applications]
    states = max(len(set(found.values())) for found in places)
    for words, states_max in ((places, states), *((brief, count) for count in range(states, 0, -1))):
        rows, listed = rows_of(
            [
                (_places_summary(one, screen, states_max), _places_summary(one, screen, len(one)))
                for one in words
            ],
            1,
        )
        for dropped in ("", "READY"):
            kept = [name != dropped for name in headings]
            top, *body = (list(compress(row, kept)) for row in (headings, *rows))
            width = max(map(len, render.table_lines(top, body, to=render.Screen())))
            if width <= (screen.columns or width):
                return render.table_lines(top, body, to=screen), listed
    return render.table_lines(headings, rows, optional=["READY"], to=screen), listed


def _look(
    item: ApplicationRow, causes: Sequence[IncidentCause], cells: tuple[str, ...], unwritable: set[str]
) -> _ApplicationLook:
    numbers = [
        f"#{number}"
        for number, one in enumerate(causes, start=1)
        if item["name"] in one.applications
        or (one.blocks_failover and not one.applications and is_failing(item))
    ]
    if len(numbers) > CAUSES_MAX:
        numbers[CAUSES_MAX - 1 :] = ["…"]
    is_stopped = item.get("stopped") and not 0 < item["wanted"] <= item["ready"]
    state = "stopped" if is_stopped and not is_failing(item) else service_of(item)
    if item["name"] in unwritable and state in (ServiceState.SERVING, ServiceState.UNVERIFIED):
        state = "no writes"
    return _ApplicationLook(state, ",".join(numbers), item["ready"] >= item["wanted"], cells)


def _fold(
    looks: Sequence[tuple[_ApplicationLook, ApplicationRow]], rows_max: int
) -> list[tuple[_ApplicationLook, list[ApplicationRow]]]:
    """At most `rows_max` rows, the worst first. Alike applications share a row, unless there are only a few."""
    looks = sorted(
        looks, key=lambda one: (not is_failing(one[1]), one[0].whole, one[0].state == ServiceState.SERVING)
    )
    if len(looks) <= min(rows_max, UNFOLDED_MAX):
        return [(look, [one]) for look, one in looks]
    groups: dict[_ApplicationLook, list[ApplicationRow]] = {}
    for look, one in looks:
        groups.setdefault(look, []).append(one)
    return list(groups.items())[:rows_max]


def _names(names: Sequence[str], screen: render.Screen) -> str:
    """`shop`, or `shop +12` for a row of 13. A long name loses its middle, since names often differ only at the end."""
    more = f" +{len(names) - 1}" if names[1:] else ""
    name = names[0]
    if screen.columns and len(name) > (width := max(NAMES_WIDTH, screen.columns // 4) - len(more)):
        name = f"{name[: width - width // 2 - 1]}…{name[-(width // 2) :]}"
    return name + more


def _ready(group: Sequence[ApplicationRow]) -> str:
    unknown = UNKNOWN_PART if any(one.get("unread") for one in group) else ""
    return f"{sum(one['ready'] for one in group)}/{sum(one['wanted'] for one in group)}{unknown}"


def _place_words(status: Status, item: ApplicationRow, *, brief: bool = False) -> dict[str, str]:
    """By cluster, the application's state there and whether DNS sends clients there: `DOWN, in DNS`."""
    down = {one["name"] for one in status["clusters"] if one["verdict"] in NOT_SERVING}
    moved = {
        name: MOVED[move["run_kind"]]
        for move in status.get("moves", ())
        if item["name"] in move["applications"]
        for name in move["clusters"]
    }
    known = all(one["known"] for one in item["records"])
    return {
        one["cluster"]: _place_word(
            one,
            down=one["cluster"] in down,
            moved=moved.get(one["cluster"], ""),
            dns_known=known,
            brief=brief,
        )
        for one in item["clusters"]
    }


def _place_word(place: PlaceRow, *, down: bool, moved: str, dns_known: bool, brief: bool) -> str:
    """`brief` leaves out how clients have left a cluster that is down."""
    fault = "DOWN" if down else "FAILS" if service_of(place) == ServiceState.FAILING else ""
    suspension = place["suspension"]["state"] if "suspension" in place else ""
    if place.get("published") or not (dns_known or moved):
        dns = "in DNS" if dns_known else "DNS unknown"
        if fault:
            return Coloured(f"{fault}, {dns}", Colour.RED)
        return Coloured(suspension, Colour.YELLOW) if suspension == SuspensionState.RETURNING else dns
    away = moved or (suspension if suspension == SuspensionState.SUSPENDED else "")
    away = "" if brief and down else away
    if away or fault:
        return Coloured(f"{fault}, {away}" if down and away else away or fault, Colour.YELLOW)
    if place["ready"] is None:
        return "unknown"
    return "ready" if place["ready"] else "not ready" if place["wanted"] else ""


def _places_summary(places: Mapping[str, str], screen: render.Screen, states_max: int) -> str:
    """Names the clusters with trouble, `DOWN, in DNS: north-1 +2`, or else counts them all, `97 in DNS`."""
    groups: dict[str, list[str]] = {}
    for name, word in places.items():
        groups.setdefault(word, []).append(name)
    troubles = sorted(
        (one for one in groups if isinstance(one, Coloured)), key=lambda one: URGENCY[one.colour]
    )
    if not troubles:
        return "; ".join(f"{len(names)} {word}" for word, names in groups.items() if word)
    text = "; ".join(f"{word}: {_names(groups[word], screen)}" for word in troubles[:states_max])
    text += "; …" if troubles[states_max:] else ""
    return Coloured(text, troubles[0].colour)
