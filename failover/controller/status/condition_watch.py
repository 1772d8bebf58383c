"""Watches the status for changes, and turns them into telemetry events.

A *condition* is one finding, such as "region `us-east-1` is down". An event is emitted when a condition begins, changes
severity or ends, and the event says whether to page. The fleet's metric values (`figures`) are emitted when they change.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence

from failover.controller.state.context import Context
from failover.controller.status.incident_log import IncidentLog
from failover.controller.status.unserved import has_never_answered
from failover.execution.runs.step_gate import steps_awaiting_person
from failover.model.reasons import Refusal
from failover.model.telemetry import BEGAN, ENDED, FIGURES, TelemetryEvent
from failover.model.traffic_history import SharePlace, SharePoint
from failover.paging.page_gauge import PageGauge
from failover.status.causes import IncidentCause, causes_by_region
from failover.status.condition import Condition, Severity
from failover.status.conditions import conditions_of
from failover.status.database_rows import DatabaseRow
from failover.status.document import ApplicationRow, Status
from failover.status.drill_rows import Drills
from failover.status.of_space import quotas_of, volumes_of
from failover.status.service_texts import service_of
from failover.status.table import BLIND_SPOT, NOTICES
from failover.status.times import seconds_of
from failover.status.volume_rows import VolumeRow

REPAGE_AFTER_S = 60.0
"""A condition that recurs within this time does not page again. Neither does another monitoring gap of the same kind."""
PAUSE_FACTOR, PAUSE_MAX_S = 5.0, 5.0
STANDBY_CONDITIONS = frozenset({"journal", *NOTICES})
"""A standby controller reports only its own problems. The leader reports on the fleet."""


class ConditionWatch:
    """Evaluates the conditions.

    `status`: builds the status. `every_s`: the longest time between two evaluations. `observe`: receives each result.
    `knows_leader`: whether this controller leads, or knows of a leader. `try_offers`: finds the refused commands.
    """

    def __init__(
        self,
        context: Context,
        status: Callable[[], Status],
        every_s: float,
        observe: Callable[[Status, Sequence[Condition], Sequence[IncidentCause]], None],
        knows_leader: Callable[[], bool],
        try_offers: Callable[[Status, Sequence[Condition]], dict[str, Refusal]],
    ) -> None:
        self.incidents = IncidentLog(context)
        self._try_offers = try_offers
        self.pages = PageGauge()
        self._knows_leader = knows_leader
        self._context, self._status, self._every_s, self._observe = context, status, every_s, observe
        self.conditions: dict[tuple[str, str], Condition] = {}
        self._paged: dict[tuple[str, str], float] = {}
        self.figures: tuple[tuple[str, str], ...] = ()
        self._seen: object = None
        self._checked_at = self._rests_until = float("-inf")

    def check(self) -> None:
        """Checks the status if something has changed that may page, or if none was built lately."""
        now = self._context.now().mono
        if now >= self._rests_until and (
            now - self._checked_at >= self._every_s or self._seen != self._change_fingerprint()
        ):
            self.fresh_status()

    def _change_fingerprint(self) -> object:
        context, judgement = self._context, self._context.judgement
        return (
            context.leadership.acting(context.now()),
            [(one.subject, one.confirmed) for one in judgement.verdicts if one.kind.no_longer_serves],
            [one.subject for one in judgement.verdicts if has_never_answered(one)],
            [(one.code, one.subject) for one in judgement.alerts if one.page],
            [(run.id, run.state) for run in context.open_runs()],
            [step for run in context.open_runs() for step in steps_awaiting_person(run)],
            [one.undone_at for one in context.journal.suspensions.values() if one.undone_at],
            (context.doubt, context.journal_trouble, context.disk_full, context.notices.added),
            (context.checks.changes, context.services.due(), sorted(context.observed.zone_errors)),
        )

    def fresh_status(self) -> Status:
        """Builds the status, and emits what has changed since the last one."""
        context = self._context
        began, self._seen = context.now(), self._change_fingerprint()
        status, acting = self._status(), context.leadership.acting(began)
        found = conditions_of(status, began.wall.timestamp())
        if refused := self._try_offers(status, found):
            status["refused_commands"] = {command: str(why) for command, why in refused.items()}
            status["refusing_rules"] = {command: why.code for command, why in refused.items()}
            status["needed_overrides"] = {command: list(why.to_override) for command, why in refused.items()}
            found = conditions_of(status, began.wall.timestamp())
        causes = causes_by_region(status, [condition for condition in found if not condition.kind.forecast])
        self.incidents.advance(status, causes)
        self.pages = self.pages if acting else PageGauge()
        if acting:
            context.shares.observe(status, context.policy, began)
            self.pages.follow(status, found, causes, began.mono)
        self._observe(status, found, causes)
        before, self.conditions = (
            self.conditions,
            {one.key: one for one in found if acting or one.code in STANDBY_CONDITIONS},
        )
        for key, old in before.items():
            if key not in self.conditions:
                self._emit(ENDED, old, f"condition {' of '.join(filter(None, key))} is over")
        for key, new in self.conditions.items():
            if key not in before or before[key].severity is not new.severity:
                commands = "".join(f" `{command}`" for command in new.commands if command not in new.sentence)
                self._emit(BEGAN, new, f"{new.sentence}{commands}", page=self._should_page(new, began.mono))
        self._emit_metrics(status, acting=acting)
        self._checked_at = context.now().mono
        self._rests_until = self._checked_at + min(
            PAUSE_MAX_S, PAUSE_FACTOR * (self._checked_at - began.mono)
        )
        return status

    def _should_page(self, condition: Condition, now: float) -> bool:
        self._paged = {key: at for key, at in self._paged.items() if now - at < REPAGE_AFTER_S}
        key = (condition.code, "") if condition.kind.counts_as == BLIND_SPOT else condition.key
        if condition.severity is not Severity.PAGE or key in self._paged:
            return False
        self._paged[key] = now
        return True

    def _emit(self, name: str, condition: Condition, sentence: str, *, page: bool = False) -> None:
        fields = (
            ("code", condition.code),
            ("severity", condition.severity.value),
            ("subject", condition.subject),
        )
        more = (("runbook", condition.row()["runbook"]),) if page else ()
        event = TelemetryEvent(
            name=name,
            at=self._context.now().wall,
            sentence=sentence,
            fields=(*fields, *more),
            page=page,
            counts_as=condition.kind.counts_as,
        )
        self._context.ports.telemetry.emit(event)

    def _emit_metrics(self, status: Status, *, acting: bool) -> None:
        applications = status["applications"] if acting else []
        figures = (
            ("acting:", str(int(acting))),
            ("leader_known:", str(int(self._knows_leader()))),
            *((f"page:{code}/{subject}", "1") for code, subject in self.pages.labels()),
            *((f"verdict:{one['name']}", one["verdict"]) for one in status["clusters"]),
            *((f"volume:{name}", f"{one.share:.3f}") for name, one in volumes_of(status).items()),
            *((f"quota:{name}", f"{one.share:.3f}") for name, one in quotas_of(status).items()),
            *((f"ready:{one['name']}", str(one["ready"])) for one in applications),
            *((f"wanted:{one['name']}", str(one["wanted"])) for one in applications),
            *(figure for one in applications for figure in _service_metrics(one)),
            *(
                figure
                for one in (status.get("databases", ()) if acting else ())
                for figure in _database_metrics(one)
            ),
            *(_volume_metrics(status.get("restored_volumes", ())) if acting else ()),
            *(_share_metrics(self._context.shares.points) if acting else ()),
            *(_drill_metrics(status["drills"]) if acting and "drills" in status else ()),
        )
        if figures != self.figures:
            self.figures = figures
            self._context.ports.telemetry.emit(
                TelemetryEvent(name=FIGURES, at=self._context.now().wall, sentence="", fields=figures)
            )


def _service_metrics(application: ApplicationRow) -> Iterator[tuple[str, str]]:
    name = application["name"]
    yield f"service:{name}/{service_of(application)}", "1"
    for one in application["clusters"]:
        yield f"cluster_service:{name}/{one['cluster']}/{service_of(one)}", "1"
        if row := one.get("suspension"):
            yield f"suspension:{name}/{one['cluster']}/{row['state']}", "1"


def _share_metrics(points: Mapping[SharePlace, SharePoint]) -> Iterator[tuple[str, str]]:
    for (name, cluster), one in points.items():
        if one.traffic is not None:
            yield f"traffic:{name}/{cluster}/{'requests' if one.counted else 'dns'}", str(one.traffic)
        if one.failing is not None:
            yield f"failing:{name}/{cluster}", str(one.failing)


def _drill_metrics(drills: Drills) -> Iterator[tuple[str, str]]:
    """Yields drill metrics, omitting unknown times. A drill that never passed has the success time 0, so that an age alert fires."""
    for drill in drills["schedule"]:
        yield f"drill_success:{drill['name']}", str(int(seconds_of(drill["last_success_at"])))
        if drill["last"] is not None:
            yield f"drill_outcome:{drill['name']}/{drill['last']['outcome']}", "1"
    for objective in drills["promises"]:
        kind, name = objective["kind"], objective["name"]
        if objective["promised_s"] is not None:
            yield f"{kind}_promised:{name}", str(objective["promised_s"])
        for one in (one for one in objective["measured"] if one["seconds"] is not None):
            yield f"{kind}_measured:{name}/{one['source']}", str(one["seconds"])
            if kind == "rto":
                yield f"rto_predicted:{name}/{one['source']}", str(one["predicted_s"])


def _volume_metrics(volumes: Sequence[VolumeRow]) -> Iterator[tuple[str, str]]:
    for row in volumes:
        yield f"backup_rpo:{row['application']}/{row['workload']}", str(row["rpo_s"])
        for place in row["clusters"]:
            if place["safe_until"]:
                name = f"{row['application']}/{place['cluster']}/{row['workload']}"
                yield f"backup_safe_until:{name}", str(int(seconds_of(place["safe_until"])))


def _database_metrics(database: DatabaseRow) -> Iterator[tuple[str, str]]:
    """Yields each database member's role and recovery point as metrics, omitting unknown values."""
    for one in database["members"]:
        name = f"{database['name']}/{one['cluster']}"
        if one["role"] != "unknown":
            yield f"writer:{name}", str(int(one["role"] == "writer"))
        if one["safe_until"] is not None:
            yield f"safe_until:{name}", str(int(seconds_of(one["safe_until"])))
