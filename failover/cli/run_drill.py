"""`drill run` and `drill stop`: shows a drill's plan, starts or stops the drill, and prints its progress from the journal."""

import sys
import time
from contextlib import redirect_stdout

from failover.cli import exit_codes, render
from failover.cli.actions import follow_run
from failover.cli.actions.drills import find_report
from failover.cli.actions.history import journal_head
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.render import print_message
from failover.cli.run_plan import confirm
from failover.cli.views.drills import show_drill, show_drill_plan
from failover.cli.views.journal_text import JournalFormatter
from failover.model import api
from failover.model.drills import DRILL_PREFIX, DRILLS
from failover.model.ports import StoreReader

EXIT_CODES = {"passed": exit_codes.DONE, "failed": exit_codes.UNHEALTHY, "refused": exit_codes.REFUSED}
NEXT_STEPS = "To watch the drill: `failover drill list`. To stop it and fail back: `failover drill stop`."


def run_drill(place: Place, request: api.Drilling, *, yes: bool, dry_run: bool, output: render.Format) -> int:
    """Run a drill and return the exit code. JSON or YAML output is one document: the report, or the plan if nothing started."""
    planned = command(place, api.DRILL_PLAN, request, read_only=True)
    if dry_run or planned["refusals"]:
        show_drill_plan(planned, output)
        return exit_codes.REFUSED if planned["refusals"] else exit_codes.DONE
    if not render.is_machine_format(output):
        show_drill_plan(planned, output)
    elif not yes:
        with redirect_stdout(sys.stderr):
            show_drill_plan(planned, render.Format.TABLE)
    confirm(place, planned["domain"], yes=yes, what="run this drill")
    after = journal_head(place)
    confirmed = api.Drilling(name=planned["name"], domain=planned["domain"], reason=request.reason)
    try:
        answer = command(place, api.DRILL_RUN, confirmed)
    except KeyboardInterrupt:
        raise Stop(exit_codes.INTERRUPTED, f"\nthe drill may have started. {NEXT_STEPS}") from None
    if answer["outcome"] is None:
        _follow(place, answer["drill"], after)
    made = find_report(place, answer["drill"])
    if not render.is_machine_format(output):
        render.line()
    show_drill(made, output)
    print_message(f"to get this report as one file: `failover drill report {made.id} -o html`")
    return EXIT_CODES.get(made.outcome, exit_codes.PARTIAL)


def _follow(place: Place, drill: str, after: int) -> None:
    """Print progress until the drill ends. Raises Stop if the drill can no longer be followed."""
    dead_s = follow_run.LEADER_WAIT_S if place.remote is None else follow_run.REMOTE_LEADER_WAIT_S
    try:
        with place.reader(patient=True) as reader:
            follower, alive_at = DrillFollower(reader, drill, after), time.monotonic()
            while not follower.poll():
                if follow_run.is_leading(reader.leader()):
                    alive_at = time.monotonic()
                elif time.monotonic() - alive_at > dead_s:
                    raise Stop(
                        exit_codes.PARTIAL,
                        "there is no leader. The next leader will continue the drill or fail back",
                    )
                time.sleep(follow_run.REMOTE_EVERY_S)
    except Stop as stop:
        raise Stop(
            exit_codes.PARTIAL,
            f"drill {drill} was started, but its progress cannot be followed: {stop.reason}",
        ) from None
    except KeyboardInterrupt:
        raise Stop(exit_codes.INTERRUPTED, f"\ndrill {drill} continues. {NEXT_STEPS}") from None


class DrillFollower:
    """Prints new journal entries of one drill and its runs, and any pause or resume of automation."""

    def __init__(self, reader: StoreReader, drill: str, after: int) -> None:
        self._reader, self._drill, self._seen = reader, drill, after
        self._formatter = JournalFormatter(lambda name: reader.entries(run=name))
        self._runs = set[str]()

    def poll(self) -> bool:
        """Print the new entries, and return whether the drill has ended."""
        for row in self._reader.entries(after=self._seen):
            self._seen, event = row["sequence"], row["entry"]
            if event["kind"] == "run-opened" and event["actor"] == f"{DRILL_PREFIX}{self._drill}":
                self._runs.add(row["run"])
            own = row["run"] == DRILLS and event.get("id") == self._drill
            if own and event["kind"] == "drill-ended":
                return True
            pauses = event["kind"] == "person-said" and event["verb"] in ("pause", "resume")
            if (own or pauses or row["run"] in self._runs) and (sentence := self._formatter.progress(row)):
                print_message(f"{row['at'][11:19]}  {sentence}")
        return False


def stop_drill(place: Place, reason: str, output: render.Format) -> None:
    answer = command(place, api.DRILL_STOP, api.Said(reason=reason))
    if not render.data(answer, output):
        render.paragraph(f"drill {answer['drill']}: {answer['sentence']}")
    if answer.get("alone"):
        print_message("the drill cannot fail back until a controller is running: start one")
