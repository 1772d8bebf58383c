"""Rebalances an application when one of its time windows begins or ends.

A time window is a recurring period in the policy, such as business hours, with its own distribution of replicas. An ordinary
plan moves the replicas, under the usual safety rules. The applied window is saved, so that neither a restart nor another leader
applies it twice. A window that begins during an outage, a run or a pause waits until that is over.
"""

import json
from collections.abc import Sequence

from failover.controller.schedule.jobs import Execute, JobRefused, require_idle
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.execution.guards.admission import SCHEDULE_PREFIX
from failover.model import api
from failover.model.codec import canonical_json, from_newer, to_plain
from failover.model.errors import Conflict, FailoverError, Refused
from failover.model.ids import ApplicationName, RunId
from failover.model.journal import AUTOMATION, JobFinished, RunState
from failover.model.policy import Application
from failover.model.values import value_type
from failover.policy.cron import CronError, first_due
from failover.policy.windows import active_window
from failover.status import document

WINDOWS_KEY = "windows"
CHECK_EVERY_S = 1.0
RETRY_S = 30.0


@value_type
class AppliedWindow:
    """The time window that was last applied to an application.

    `window` is "" if none was active. `run` is the run that moved the replicas, or "" if nothing had to move.
    """

    application: str
    window: str
    run: str = ""


@value_type
class SavedWindow:
    """The stored form of the applied windows."""

    applied: tuple[AppliedWindow, ...] = ()


class Windows:
    """Follows the time windows while this controller leads."""

    def __init__(self, context: Context, command: Execute) -> None:
        self._context, self._command = context, command
        self._version = 0
        self._applied: dict[str, AppliedWindow] | None = None
        self._checked = float("-inf")
        self._waiting: dict[str, str] = {}
        self._tried: dict[str, float] = {}

    def clear_cache(self) -> None:
        """Drops the cached windows when leadership ends, so that they are reloaded before the next use."""
        self._applied = None

    async def follow(self) -> None:
        """Apply windows that are in force and not applied yet. Raises StoreError."""
        context = self._context
        now = context.now()
        if now.mono - self._checked < CHECK_EVERY_S:
            return
        self._checked = now.mono
        if self._applied is None:
            await self._load()
        due = [one for one in context.policy.applications if self._is_due(one)]
        names = {one.name for one in due}
        self._waiting = {name: why for name, why in self._waiting.items() if name in names}
        self._tried = {
            name: at for name, at in self._tried.items() if name in names or now.mono - at < RETRY_S
        }
        if context.judgement.warm_up:
            # A new leader may not have read the clusters' copies of the baseline yet, and would take a surplus for it.
            self._waiting = dict.fromkeys(names, "the controller is warming up") | self._waiting
        elif (following := self._next_to_apply(due, now.mono)) is not None:
            self._tried[following.name] = now.mono
            await self._apply(following)

    def _next_to_apply(self, due: Sequence[Application], mono: float) -> Application | None:
        """The window to try next. New ones go at once. Refused ones take turns, one every RETRY_S, because each attempt plans
        for the whole fleet.
        """
        fresh = next((one for one in due if one.name not in self._tried), None)
        if fresh is not None or not due:
            return fresh
        if mono - max(self._tried[one.name] for one in due) < RETRY_S:
            return None
        return min(due, key=lambda one: self._tried[one.name])

    def _is_due(self, application: Application) -> bool:
        applied = (self._applied or {}).get(
            application.name, AppliedWindow(application=application.name, window="")
        )
        if not application.windows and not applied.window:
            return False
        return self._active_window(application) != applied.window or self._needs_retry(applied)

    def _active_window(self, application: Application) -> str:
        window = active_window(application, self._context.now().wall)
        return window.name if window is not None else ""

    def _needs_retry(self, applied: AppliedWindow) -> bool:
        """Whether the run of a window was aborted or failed, so that it must be tried again."""
        run = self._context.runs.get(RunId(applied.run))
        if run is None or not run.state.final:
            return False
        made_way = run.state is RunState.ABORTED and run.abort is not None and run.abort.actor == AUTOMATION
        return made_way or run.state is RunState.FAILED

    async def _apply(self, application: Application) -> None:
        """Starts the rebalance for the application's active window and records it, or notes why it cannot start."""
        name = self._active_window(application)
        what = (
            f"window {name} of {application.name}"
            if name
            else f"the end of the time window of application {application.name}"
        )
        try:
            run = await self._start(application, name)
        except (JobRefused, Refused) as error:
            if self._waiting.get(application.name) != str(error):
                self._waiting[application.name] = str(error)
                self._context.emit_event(
                    "window.waits", f"{what} is postponed: {error}", application=application.name
                )
            return
        except FailoverError as error:
            self._waiting[application.name] = str(error)
            self._context.notice(
                "window.failed", f"{what}: {error}", about=application.name, application=application.name
            )
            return
        self._waiting.pop(application.name, None)
        await self._keep(AppliedWindow(application=application.name, window=name, run=run))
        sentence = f"{what}: " + (f"run {run} moves the replicas" if run else "no replica moves")
        finished = JobFinished(schedule=schedule_of(application.name, name), result="done", sentence=sentence)
        await self._context.append([("", finished)])
        self._context.emit_event("window.applied", sentence, application=application.name)

    async def _start(self, application: Application, window: str) -> str:
        """Open the run; returns "" if nothing has to move."""
        require_idle(self._context)
        reason = f"window {window}" if window else "the time window has ended or left the policy"
        request = api.Starting(kind="rebalance", applications=[application.name], reason=reason, hash="")
        caller = Caller(actor=f"{SCHEDULE_PREFIX}{schedule_of(application.name, window)}")
        answer = await self._command(api.START, request, caller)
        return str(answer["run"] or "")

    # -- what is kept --------------------------------------------------------------------------------------------------

    async def _load(self) -> None:
        found = await self._context.ports.store.get(WINDOWS_KEY)
        self._version = found[0] if found else 0
        kept: SavedWindow = from_newer(SavedWindow, json.loads(found[1])) if found else SavedWindow()
        self._applied = {item.application: item for item in kept.applied}

    async def _keep(self, applied: AppliedWindow) -> None:
        """Saves an applied window in the store."""
        known = {**(self._applied or {}), applied.application: applied}
        text = canonical_json(SavedWindow(applied=tuple(known[name] for name in sorted(known))))
        try:
            self._version = await self._context.ports.store.cas(
                WINDOWS_KEY, self._version, text, epoch=self._context.leadership.epoch
            )
        except Conflict:
            self._applied = None
            raise
        self._applied = known

    # -- telling -------------------------------------------------------------------------------------------------------

    def rows(self) -> list[document.ScheduleRow]:
        """One row for each window in `status`."""
        return [
            self._row(application, window.name, window.cron, window.timezone)
            for application in self._context.policy.applications
            for window in application.windows
        ]

    def _row(self, application: Application, name: str, cron: str, timezone: str) -> document.ScheduleRow:
        holds = self._active_window(application) == name
        applied = (self._applied or {}).get(application.name)
        done = applied is not None and applied.window == name
        try:
            due = first_due(cron, timezone, self._context.now().wall)
        except CronError:
            due = None
        result = None
        if holds:
            result = "applied" if done else document.UnknownJobResult.WAITS.value
        return {
            "name": schedule_of(application.name, name),
            "job": "window",
            "next": "now" if holds else to_plain(due) if due else None,
            "result": result,
            "sentence": self._waiting.get(application.name, "") if holds or done else "",
            "at": None,
        }


def schedule_of(application: ApplicationName, window: str) -> str:
    """The name of a window in the journal and in `status`."""
    return f"window/{application}/{window}" if window else f"window/{application}"
