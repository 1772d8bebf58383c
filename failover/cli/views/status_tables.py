"""Lays out `failover status -o wide`: the headline, every task with all its commands, every note, then the tables."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from failover.cli import clock, render
from failover.cli.render import Colour, Coloured
from failover.cli.views import databases
from failover.cli.views.ages import age
from failover.cli.views.status_safety import safety_line
from failover.cli.views.steps import write_steps
from failover.execution.guards.rules import unexplained_overrides
from failover.model.checks import ServiceState
from failover.model.reasons import if_rebuilt
from failover.model.records import label_of
from failover.model.text import run_kind_text, without_name
from failover.model.user import User
from failover.status import drill_texts, volume_rows
from failover.status.condition import Condition, Rank, Severity, Shown
from failover.status.conditions import conditions_of
from failover.status.controller_rows import EtcdMemberRow
from failover.status.document import ApplicationRow, ClusterRow, RunRow, ScheduleRow, Status
from failover.status.headline import headline_of
from failover.status.of_automation import reason_suffix, stale_sentence
from failover.status.off_target import format_ready_and_target
from failover.status.outages import (
    NOT_SERVING,
    UNFINISHED_STATES,
    OutagePlace,
    describe_outage_end,
    domains_of,
    outages,
    reachable,
    verdict_shown,
)
from failover.status.records import answers_of
from failover.status.service_texts import clusters_text, service_of
from failover.status.suggested_commands import tasks_of, without_repeats
from failover.status.suspension_rows import (
    ADDRESS_RUN_KINDS,
)
from failover.status.suspension_texts import (
    suspended_answers,
)
from failover.status.table import kind_of
from failover.status.times import inspected_at, is_current, leader_text

UNKNOWN_PART = " + ?"
"""Follows a count that leaves out workloads which cannot be read."""
ERROR_LENGTH_MIN = 30
"""A shorter part of an error is as quick to read again as to look up."""
SEE_ABOVE = "(see above)"


@dataclass(frozen=True, slots=True, kw_only=True)
class Table:
    """A table whose `optional` columns a narrow screen drops."""

    headings: Sequence[str]
    rows: Sequence[Sequence[object]]
    optional: Sequence[str] = ()

    def write(self, *, wide: bool) -> None:
        """Write the table. `wide`: keep all columns, however narrow the screen is."""
        render.table(self.headings, self.rows, optional=self.optional, wide=wide)


class QuotedErrors:
    """The errors of runs, zones and clusters, which many sentences quote. Each is printed only the first time."""

    def __init__(self, status: Status) -> None:
        incomplete = [one for one in status["runs"] if state_of_run(one) in ("failed", "partial", "halted")]
        errors = (
            *(text for one in incomplete for text in (one.get("missing", ""), _note_on_run(one))),
            *(one["error"] for one in status["zones"]),
            *(one["refusal"]["error"] for one in status["zones"] if "refusal" in one),
            *(one["inventory_error"] for one in status["clusters"]),
        )
        parts = {part for one in errors for part in re.split("[:;] ", one) if len(part) >= ERROR_LENGTH_MIN}
        self._pattern = "|".join(map(re.escape, sorted(parts, key=len, reverse=True)))
        self._printed = set[str]()

    def once(self, text: str) -> str:
        if not self._pattern:
            return text
        see = re.escape(SEE_ABOVE)
        return re.sub(f"{see}([:;] {see})+", SEE_ABOVE, re.sub(self._pattern, self._first_time, text))

    def _first_time(self, found: re.Match[str]) -> str:
        if found[0] in self._printed:
            return SEE_ABOVE
        self._printed.add(found[0])
        return found[0]


def show_wide(status: Status, user: User | None) -> None:
    errors = QuotedErrors(status)
    _summary(status, user, errors)
    tables = [
        _cluster_table(status, status["clusters"]),
        _application_table(status, status["applications"]),
        *_other_tables(status),
    ]
    if (volumes := volume_table(status)).rows:
        tables.insert(2, volumes)
    if instances := databases.member_rows(status, status.get("databases", ())):
        tables.insert(2, Table(headings=databases.HEADINGS, rows=instances))
    for table in tables:
        render.line()
        rows = [[*cells, errors.once(str(note or ""))] for *cells, note in table.rows]
        render.table(table.headings, rows, wide=True)
    _show_steps(status)
    if "controllers" in status:
        roles = {"acts": "is the leader", "stands by": "is on standby"}
        states = (
            f"{one['vantage'] or one['holder']} {roles.get(one['state'], one['state'])}"
            for one in status["controllers"]
        )
        members = (f"{one['name'] or one['address']} {_member_state(one)}" for one in status["members"])
        render.paragraph(f"Controllers: {', '.join(states)}")
        render.paragraph(f"etcd: {', '.join(members)}")


def volume_table(status: Status) -> Table:
    """The recovery points of workloads with `volumes: restored`. Those with late backups come first."""
    volumes = sorted(status.get("restored_volumes", ()), key=lambda row: not row["late"])
    cells = volume_rows.volume_cells(volumes, status["at"])
    return Table(headings=volume_rows.HEADINGS, rows=cells, optional=("RPO", "ROLE"))


def show_part_tables(status: Status, part: Status) -> None:
    """Write the tables of the clusters, applications and runs that `part` has."""
    names = {row["name"] for row in part["applications"]}
    applications = [row for row in status["applications"] if row["name"] in names]
    for table in (
        _cluster_table(status, part["clusters"]),
        _application_table(status, applications),
        volume_table(part),
        run_table(part["runs"]),
    ):
        if table.rows:
            render.line()
            table.write(wide=True)
    _show_steps(part)


def _show_steps(status: Status) -> None:
    if steps := status.get("steps"):
        render.line()
        write_steps(steps, with_commands=False)


def _member_state(member: EtcdMemberRow) -> str:
    """Return an etcd member's state. The reason for any trouble is shown above the tables."""
    if member["trouble"]:
        return "unavailable"
    return "leads" if member["leads"] else "follows" if member["voters"] else "answers"


def headlines(status: Status, conditions: Sequence[Condition]) -> list[Coloured]:
    """Return the headline. A stale status gets two lines: a warning, and the last known headline."""
    word, sentence = headline_of(status, conditions)
    if not is_current(status):
        return [
            stale_warning(status),
            Coloured(f"{age(status['at'])} ago: {word}: {sentence}", Colour.YELLOW),
        ]
    return [Coloured(f"{word}: {sentence}", headline_colour(word, conditions))]


def headline_colour(word: str, conditions: Sequence[Condition]) -> Colour:
    if any(one.rank <= Rank.HELD for one in conditions):
        return Colour.RED
    return Colour.GREEN if word == "OK" else Colour.YELLOW


def stale_warning(status: Status) -> Coloured:
    """The first line about a status that no active controller keeps up to date."""
    return Coloured(f"STALE: {stale_sentence(status, clock.now())}", Colour.RED)


def _summary(status: Status, user: User | None, errors: QuotedErrors) -> None:
    """Everything above the tables."""
    conditions = conditions_of(status, clock.now())
    for sentence in headlines(status, conditions):
        render.paragraph(Coloured(errors.once(sentence), sentence.colour))
    if all(one.severity is Severity.INFO for one in conditions):
        render.paragraph(safety_line(status))
    leader = status["leader"]
    render.paragraph(
        f"fleet {status['fleet']}, policy {status['generation']}, leader {leader.get('holder') or '-'} "
        f"(epoch {leader.get('epoch')}): {leader_text(status)}"
    )
    if found := tasks_of(status, conditions, clock.now(), user):
        render.line()
        render.paragraph(Coloured("WAITING FOR YOU", Colour.BOLD))
    for task in found:
        render.paragraph(errors.once(task.condition.sentence), indent="  ", hanging="")
        for command in task.commands:
            render.command(command)
        for text in (*task.later, *unexplained_overrides(task.condition.commands, task.condition.sentence)):
            render.paragraph(text, indent="  ", hanging="")
    told = _notes(status, conditions, tasks={one.condition.code for one in found})
    if told:
        render.line()
    for text in told:
        render.paragraph(f"! {errors.once(text)}")


def _notes(status: Status, conditions: Sequence[Condition], *, tasks: set[str]) -> list[str]:
    """The responses to outages, then the alerts and notes that neither a task nor the row of a lost cluster covers."""
    lost = {one["name"] for one in status["clusters"] if one["verdict"] in NOT_SERVING}
    idle = {f"{one.application}@{one.clusters[0]}" for one in outages(status) if one.idle}
    responses = (one.sentence for one in conditions if one.shown is Shown.NOWHERE and one.doing)
    alerts = (
        one["sentence"]
        for one in status["alerts"]
        if one["code"] not in tasks
        and not (one["code"] == "data-plane-down" and one["subject"] in idle)
        and not (kind_of(one["code"]).as_alert is None and one["subject"].rpartition("@")[2] in lost)
    )
    notes = (one.sentence for one in without_repeats(status, conditions) if one.shown is Shown.NOTE)
    return list(dict.fromkeys((*responses, *alerts, *notes)))


# -- clusters and applications -----------------------------------------------------------------------------------------


def replicas(ready: int | None, wanted: int | None, last_seen: int | None, *, serves: bool) -> str:
    """Format replica counts: `8/8`, `0/8 (8 when last seen)` for a cluster that no longer serves, or "-" if never read."""
    if ready is None:
        return "-"
    return f"{ready}/{wanted}" if serves else f"{ready}/{wanted} ({last_seen} when last seen)"


def cordons_of(status: Status, targets: list[str]) -> list[str]:
    """The cordons of these domains or vantages, each with its author and reason."""
    return [
        f"cordoned ({item['target']}) by {item['by']}{reason_suffix(item)}"
        for item in status["cordons"]
        if item["target"] in targets
    ]


def _cluster_table(status: Status, clusters: Sequence[ClusterRow]) -> Table:
    moved = {
        name: item for item in outages(status) if item.over and not item.application for name in item.clusters
    }
    rows = [
        [
            item["provider"],
            item["datacenter"],
            item["name"],
            item["region"],
            verdict_word(verdict_shown(item), moved=item["name"] in moved),
            age(item["since"] if is_current(status) else status["at"]),
            _cluster_ready(status, item),
            "-" if item["nodes_total"] is None else f"{item['nodes_ready']}/{item['nodes_total']}",
            age(item["inventory_at"]),
            item["fence"],
            "; ".join(_cluster_notes(status, item, moved.get(item["name"]))),
        ]
        for item in clusters
    ]
    headings = [
        "PROVIDER",
        "DATACENTER",
        "CLUSTER",
        "REGION",
        "VERDICT",
        "FOR" if is_current(status) else "AGE",
    ]
    return Table(headings=[*headings, "READY", "NODES", "INVENTORY", "FENCE", "NOTE"], rows=rows)


def verdict_word(word: str, *, moved: bool = False) -> Coloured:
    """A verdict in its colour: red for an outage whose applications are not `moved` away yet."""
    if word in ("HEALTHY", "SERVING"):
        return Coloured(word, Colour.GREEN)
    return Coloured(word, Colour.RED if word in NOT_SERVING and not moved else Colour.YELLOW)


def _cluster_ready(status: Status, item: ClusterRow) -> str:
    """Ready replicas, with the age of the inventory where it is older than it should be."""
    counts = (item["replicas_ready"], item["replicas_wanted"], item["replicas_last_seen"])
    word = replicas(*counts, serves=item["serves"])
    word += UNKNOWN_PART if item.get("unread") else ""
    old = is_current(status) and not item["inventory_fresh"] and item["serves"] and word != "-"
    return f"{word}, {age(item['inventory_at'])} ago" if old else word


WITNESS_NOTE = "witness: it serves no clients, so it needs no verdict"


def is_unprobed_witness(cluster: ClusterRow) -> bool:
    """Whether the cluster is a witness without an endpoint. Its verdict is always UNKNOWN, which is no fault."""
    return bool(cluster.get("witness")) and not reachable(cluster)


def _cluster_notes(status: Status, item: ClusterRow, moved: OutagePlace | None) -> list[str]:
    """Return the notes for a cluster's row. `moved`: the cluster's outage, if its applications have been moved away."""
    found = [describe_outage_end(moved, clock.now())] if moved else []
    found += cordons_of(status, domains_of(item))
    if item["hold_down_until"]:
        found.append(
            f"flapped: gets no replicas until {item['hold_down_until'][11:19]} UTC or `failover ack {item['name']}`"
        )
    if is_unprobed_witness(item):
        found.append(WITNESS_NOTE)
    elif not reachable(item):
        found.append("no endpoint")
    if item["verdict"] != "HEALTHY" and not is_unprobed_witness(item):
        found.append(item["sentence"])
    if item["inventory_error"]:
        found.append(without_name(item["inventory_error"], item["name"]))
        found += [if_rebuilt(item["name"])] if moved else []
    return found


def service_word(word: str) -> str:
    """Colour a service state. `unverified` and `empty` are not problems, and stay uncoloured."""
    colours: dict[str, Colour] = {ServiceState.SERVING: Colour.GREEN, ServiceState.FAILING: Colour.RED}
    return Coloured(word, colours[word]) if word in colours else word


def _application_table(status: Status, applications: Sequence[ApplicationRow]) -> Table:
    rows = []
    old = [] if is_current(status) else [age(inspected_at(status))]
    for item in applications:
        whole = item["ready"] >= item["wanted"] and not item.get("unread")
        counts = f"{item['ready']}/{item['wanted']}{UNKNOWN_PART if item.get('unread') else ''}"
        beside = format_ready_and_target(status, item)
        ready = Coloured(f"{counts}: {beside}" if beside else counts, Colour.GREEN if whole else Colour.RED)
        service = [service_word(service_of(item)), clusters_text(item)]
        for record in item["records"] or (None,):
            name = label_of(record["name"], record["type"]) if record else "-"
            values = (
                (", ".join(answers_of(record)) if record["known"] else "unknown")
                if record
                else "not moved by failover"
            )
            lacks = ", ".join(suspended_answers(item, record)) if record else ""
            values += f" ({lacks})" if lacks else ""
            fences = ", ".join(f"{one['zone']} epoch {one['epoch']}" for one in item["fences"])
            rows.append(
                [item["name"], item["mode"], *old, ready, *service, name, item["on_shortage"], fences, values]
            )
    headings = ["APPLICATION", "MODE", *(["AGE"] if old else []), "READY", "SERVICE", "CLUSTERS", "RECORD"]
    return Table(headings=[*headings, "ON SHORTAGE", "FENCE", "ANSWERS"], rows=rows)


# -- runs, vantages, zones, schedules ----------------------------------------------------------------------------------


def _other_tables(status: Status) -> list[Table]:
    runs = [item for item in status["runs"] if item["state"] in UNFINISHED_STATES] or status["runs"][-3:]
    found = [run_table(runs)] if runs else []
    found += [*_drill_tables(status), _vantage_table(status), _zone_table(status)]
    found += [_schedule_table(status)] if status["schedules"] else []
    found += [_notifier_table(status)] if status.get("notifiers") else []
    return found


def _drill_tables(status: Status) -> list[Table]:
    if (drills := status.get("drills")) is None:
        return []
    now = clock.now()
    played = [
        [
            one["name"],
            drill_texts.next_text(one),
            drill_texts.success_text(one, now),
            drill_texts.last_text(one, now),
        ]
        for one in drills["schedule"]
    ]
    promised = [
        [
            one["name"],
            drill_texts.objective_text(one),
            *(drill_texts.measured_text(one, by) for by in ("drill", "incident")),
        ]
        for one in drills["promises"]
    ]
    tables = (
        Table(headings=["DRILL", "NEXT", "LAST SUCCESS", "LAST"], rows=played),
        Table(headings=["RECOVERY OF", "OBJECTIVE", "LAST DRILL", "LAST INCIDENT"], rows=promised),
    )
    return [one for one in tables if one.rows]


def run_table(runs: Sequence[RunRow]) -> Table:
    """Build the table of runs for `status` and `history`."""
    rows = [
        [
            item["id"],
            run_kind_text(item["run_kind"]),
            item["domain"],
            state_of_run(item),
            f"{item['changes_done']}/{item['changes']}",
            item["actor"],
            _minute(item["opened_at"]),
            age(item["opened_at"]),
            _note_on_run(item),
        ]
        for item in runs
    ]
    headings = ["RUN", "KIND", "DOMAIN", "STATE", "CHANGES", "BY", "OPENED (UTC)", "AGE", "NOTE"]
    return Table(headings=headings, rows=rows, optional=("KIND", "BY", "AGE", "CHANGES"))


def state_of_run(run: Mapping[str, Any]) -> str:
    """Return the state to display. A run that finished its steps but left changes missing shows its outcome instead of `done`."""
    return str(run.get("outcome", "done") if run["state"] == "done" else run["state"])


def _note_on_run(run: RunRow) -> str:
    missing = run.get("missing") if run["state"] == "done" else ""
    if run["run_kind"] in ADDRESS_RUN_KINDS and state_of_run(run) == "done" and run["reason"]:
        return run["reason"]
    note = (run["halted"] and run["halted"]["sentence"]) or missing or run["sentence"] or run["waits_for"]
    return "; ".join(filter(None, (note, f"steps: {run['steps']}" if "steps" in run else "")))


def _vantage_table(status: Status) -> Table:
    rows = [
        [
            item["name"] + (" (controller)" if item["controller"] else ""),
            item["region"] or "outside",
            item["state"],
            age(item["seen_at"]),
            "; ".join(cordons_of(status, [f"vantage/{item['name']}"])),
        ]
        for item in status["vantages"]
    ]
    return Table(headings=["VANTAGE", "REGION", "STATE", "SEEN", "NOTE"], rows=rows)


def _zone_table(status: Status) -> Table:
    rows = []
    for zone in status["zones"]:
        agree = sum(1 for item in zone["servers"] if item["matches"])
        servers = f"{agree}/{len(zone['servers'])} agree" if zone["servers"] else "-"
        error = without_name(zone["error"], zone["name"])
        rows.append([zone["name"], "yes" if zone["readable"] else "NO", zone["serial"], servers, error])
    return Table(headings=["ZONE", "READABLE", "SERIAL", "SERVERS", "NOTE"], rows=rows)


def _schedule_table(status: Status) -> Table:
    rows = [
        [item["name"], item["job"], _minute(item["next"]), _last_run(item), item["sentence"]]
        for item in status["schedules"]
    ]
    return Table(headings=["SCHEDULE", "JOB", "NEXT (UTC)", "LAST (UTC)", "NOTE"], rows=rows)


def _notifier_table(status: Status) -> Table:
    rows = [[one["name"], one["type"], one["waiting"], one["trouble"]] for one in status.get("notifiers", ())]
    return Table(headings=["NOTIFIER", "TYPE", "WAITING", "NOTE"], rows=rows)


def _last_run(item: ScheduleRow) -> str:
    """How and when a schedule last ended."""
    return f"{item['result']} {_minute(item['at'])}".strip() if item["result"] else "never ran"


def _minute(text: str | None) -> str:
    """Format a timestamp to the minute, such as `2026-12-18 17:26`."""
    return text[:16].replace("T", " ") if text else ""
