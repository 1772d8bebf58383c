"""Follows a run: shows its progress until it ends, halts, or loses its controller."""

import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from failover.cli import clock, exit_codes
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.render import print_message
from failover.cli.views.journal_text import JournalFormatter
from failover.cli.views.outcome import OUTCOME_PREFIXES, Row, print_outcome
from failover.model.reasons import STEP_WAITS
from failover.model.text import one_line

if TYPE_CHECKING:
    from failover.model.journal import Run
    from failover.model.ports import StoreReader

POLL_EVERY_S = 0.1
QUIET_S = 10.0
"""Seconds without output after which the follower repeats what the run is waiting for."""
HALTED_S = 2.0
"""Seconds after which the follower leaves a halted run. Automation resumes shorter halts by itself."""
LEADER_WAIT_S = 5.0
"""Seconds that a standby controller, or a restart, may take to continue a run."""
REMOTE_LEADER_WAIT_S, REMOTE_EVERY_S = 40.0, 0.3
"""A remote client cannot go on without a controller, so it waits for the next one."""


class RunFollower:
    """Prints the new journal entries of one run. `waits_for`: returns what the run waits for now."""

    def __init__(self, reader: StoreReader, run: str, *, after: int, waits_for: Callable[[], str]) -> None:
        self._reader, self.run, self._seen, self._waits_for = reader, run, after, waits_for
        self._formatter = JournalFormatter(lambda name: reader.entries(run=name))
        self._news_at = self._wrote_at = time.monotonic()
        self._waited = ""
        self.closed = ""
        self.halted = ""
        self.rest = ""
        """The run in which this one's waiting applications continue."""
        self.needs_decision = False
        """Nothing more happens until a person decides about a step."""

    @property
    def quiet_s(self) -> float:
        """Seconds without a new entry."""
        return time.monotonic() - self._news_at

    def poll(self) -> None:
        """Write the new entries."""
        from failover.execution.runs.outcome import changes_made

        rows = self._reader.entries(after=self._seen, run=self.run)
        for row in rows:
            self._seen = row["sequence"]
            self._news_at = time.monotonic()
            event = row["entry"]
            # Whether the command is done is for its last line to say.
            if event["kind"] != "run-closed" or event["state"] == "aborted":
                sentence = self._formatter.progress(row)
            else:
                sentence = changes_made(_run_named(self._reader, self.run))
            if sentence:
                self._wrote_at = time.monotonic()
                print_message(f"{row['at'][11:19]}  {sentence}")
            if event["kind"] == "run-halted":
                self.halted = event["refusal"]["sentence"]
            elif event["kind"] in ("run-resumed", "abort-requested", "run-approved"):
                self.halted = ""
            elif event["kind"] == "run-closed":
                self.closed = event["state"]
            elif event["kind"] == "run-narrowed":
                self.rest = event["rest"]
        if rows and self._formatter.has_team_steps(self.run):
            self._announce_waiting_steps()
        if time.monotonic() - self._wrote_at > QUIET_S and not self.closed:
            self._wrote_at = time.monotonic()
            waits_for = self._waits_for()
            if waits_for:
                waits_for, self._waited = (
                    "still waiting" if waits_for == self._waited else waits_for,
                    waits_for,
                )
                print_message(f"          {waits_for}")

    def _announce_waiting_steps(self) -> None:
        from failover.execution.runs.run_splits import only_waits_for_person
        from failover.execution.runs.step_rows import step_rows
        from failover.status.of_steps import request_to_person

        run = _run_named(self._reader, self.run)
        steps = step_rows(run)
        requests = [request_to_person(steps, step) for step in steps if step["needs_person"]]
        self.needs_decision = only_waits_for_person(run)
        if (
            not self.needs_decision
        ):  # cleanups or other applications go on, and `waits_for` names the step meanwhile
            return
        for request in requests:
            print_message(one_line(request.sentence))
            for command in request.commands:
                print_message(f"  `{command}`")
        print_message(
            f"run {self.run} stays open, and goes on with your decision. Details: `failover step list`"
        )


def follow(place: Place, run: str, *, after: int = 0, verb: str = "", strict: bool = False) -> int:
    """Show a run's progress until it ends, halts, needs a decision or loses its controller. Returns the exit code.

    `after`: skip journal entries up to this number. `verb`: the user's command, such as `abort`. `strict`: fail if a change
    stays pending because a cluster does not answer.
    """
    dead_s, every_s = (
        (LEADER_WAIT_S, POLL_EVERY_S) if place.remote is None else (REMOTE_LEADER_WAIT_S, REMOTE_EVERY_S)
    )
    with place.reader(patient=True) as reader:
        follower = RunFollower(reader, run, after=after, waits_for=lambda: _waits_for(reader, run))
        alive_at = time.monotonic()
        try:
            while True:
                follower.poll()
                if follower.closed and follower.rest:
                    code = end_of_first_part(reader, run, strict=strict)
                    return follow(place, follower.rest, verb=verb, strict=strict) or code
                if follower.closed:
                    return end_of_run(reader, run, verb=verb, strict=strict)
                if follower.needs_decision:
                    return exit_codes.PARTIAL
                if follower.halted and follower.quiet_s > HALTED_S:
                    print_message(halted_run_advice(run, follower.halted))
                    return exit_codes.PARTIAL
                leader = reader.leader()
                if is_leading(leader):
                    alive_at = time.monotonic()
                elif time.monotonic() - alive_at > dead_s and follower.quiet_s > dead_s:
                    print_message(_describe_lost_leader(run, leader))
                    return exit_codes.PARTIAL
                time.sleep(every_s)
        except Stop as stop:
            raise Stop(
                exit_codes.PARTIAL,
                f"run {run} was started, but its progress cannot be shown: {stop.reason}",
            ) from None
        except KeyboardInterrupt:
            print_message(
                f"\nrun {run} continues. Watch it: `failover status -w`. Stop it for good: `failover abort {run}`."
            )
            return exit_codes.INTERRUPTED


def is_leading(leader: dict[str, Any] | None) -> bool:
    return leader is not None and not leader["gone"] and leader["expires_wall"] > clock.now()


def _waits_for(reader: StoreReader, run: str) -> str:
    """Return what the run waits for, with the cause if one of its database members is not ready."""
    document = reader.document("status") or {}
    row: dict[str, Any] = next((item for item in document.get("runs", []) if item["id"] == run), {})
    databases = (
        one
        for one in document.get("databases", ())
        if f"database/{one['name']}" in row.get("applications", ())
    )
    causes = (
        one["sentence"] for each in databases for one in each["findings"] if one["code"] == "member-not-ready"
    )
    return ". ".join(filter(None, (row.get("waits_for", ""), *causes)))


def halted_run_advice(run: str, why: str) -> str:
    """The commands that resume or abort a halted run."""
    return (
        f"run {run} is halted: {why}\n"
        f"  continue it: `failover resume-run {run}`\n"
        f"  stop it for good: `failover abort {run}` (changes that were made stay)"
    )


def orphaned_run_advice(run: str) -> str:
    """The commands for a run that has no controller."""
    return (
        f"run {run} has stopped half-way; changes that were made stay. The next controller that "
        "starts will continue the run. Without a controller:\n"
        f"  continue it: `failover resume-run {run}`\n"
        f"  stop it for good: `failover abort {run}`"
    )


def _describe_lost_leader(run: str, leader: dict[str, Any] | None) -> str:
    if leader is None:
        return f"no controller is active: {orphaned_run_advice(run)}"
    word = "is dead" if leader["gone"] else "has stopped renewing its lease"
    return f"the leader, controller {leader['holder']} (process {leader['process']}), {word}: {orphaned_run_advice(run)}"


def _run_named(reader: StoreReader, name: str) -> Run:
    from failover.execution.runs.fold import fold
    from failover.store.status_reading import entries_in

    (run,) = fold(entries_in(reader, run=name)).values()
    return run


def outcome_of_run(reader: StoreReader, name: str, *, strict: bool) -> Row:
    """Compute a run's outcome from its journal entries, as plain data."""
    from failover.controller.status.run_rows import outcome_row
    from failover.execution.runs.outcome import outcome_of

    run = _run_named(reader, name)
    return outcome_row(outcome_of(run.plan, run, strict=strict))


def end_of_first_part(reader: StoreReader, name: str, *, strict: bool) -> int:
    """Like `end_of_run`, for a run that another one continues. What that run does is not missing."""
    missing = outcome_of_run(reader, name, strict=strict)["missing"]
    if all(shortfall["code"] == STEP_WAITS for shortfall in missing):
        return exit_codes.DONE
    return end_of_run(reader, name, verb="", strict=strict)


def end_of_run(reader: StoreReader, name: str, *, verb: str, strict: bool) -> int:
    """Say how a run ended. Returns the exit code; an aborted run is a success for `failover abort`."""
    outcome = outcome_of_run(reader, name, strict=strict)
    if verb == "abort" and outcome["state"] == "aborted":
        print_message(f"run {name}: aborted")
        return exit_codes.DONE
    if outcome["state"] in ("halted", "running"):  # the follower has said how to go on
        return exit_codes.PARTIAL
    code = print_outcome(
        outcome, head=f"run {name}: {OUTCOME_PREFIXES.get(outcome['state'], outcome['state'])}"
    )
    if not outcome["summary"]:
        print_message(f"run {name}: {outcome['state']}")
    return code
