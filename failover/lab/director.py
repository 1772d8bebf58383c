"""Plays a scenario in the lab: executes its steps, prints a timeline, and checks the expected end state.

A scenario is a list of steps such as "kill a region" and "wait until the evacuation is done". Replicas and DNS answers are
checked at the lab's own servers, not taken from the controller's word.
"""

import signal
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from failover.execution.runs.fold import fold
from failover.execution.runs.outcome import outcome_of
from failover.execution.runs.story import RunStory
from failover.lab.clients import LabClients, describe_if_expected, failures_by_fault
from failover.lab.commands import LabCommand, write_page
from failover.lab.database.truth import (
    check_recovery_point,
    describe_lost_writes,
    describe_writers,
    report_of,
    truth_of,
)
from failover.lab.expectations import failed_expectations
from failover.lab.faults import switch
from failover.lab.outage_runs import combined_report, counted_runs, runs_to_report
from failover.lab.processes import LabError, LabProcesses
from failover.lab.scenario import Scenario
from failover.lab.truth import AnswerWatch, check_placed, check_removed_from_dns
from failover.model.codec import from_plain, to_plain
from failover.model.drills import DrillBegan, DrillEnded, DrillTurned
from failover.model.journal import JournalEntry, LeaderChanged, Run, RunOpened
from failover.model.ports import StoreReader
from failover.store.reader import NoStore, open_reader
from failover.store.status_reading import page_in

POLL_S = 0.1
ASK_CLUSTERS_EVERY_S = 0.5
HEALTHY_WITHIN_S = 180.0
EMPTY_REPORT: dict[str, Any] = {
    "phases": dict.fromkeys(
        ("detect_s", "decide_s", "approval_s", "capacity_s", "dns_change_s", "dns_effective_s")
    ),
    "replicas": {"lost": 0, "replaced": 0, "ready": 0},
    "records": {"changed": 0, "verified": 0},
}


class Director:
    """Plays one scenario. Each step `name-of-step` has a method `_name_of_step`."""

    def __init__(
        self, scenario: Scenario, lab: LabProcesses, tell: Callable[[str], None], *, kept: bool = False
    ) -> None:
        """`kept`: the lab's folder is kept after the lab ends."""
        self._kept = kept
        self._commands: list[LabCommand] = []
        self._page: Path | None = None
        self.scenario, self.lab = scenario, lab
        self._write_line = tell
        self._began = time.monotonic()
        self._watch = AnswerWatch(lab)
        self._verdicts: dict[str, str] = {}
        self._worst: dict[str, str] = {}
        self._was_healthy = False
        self._shown_entries = 0
        self._story = RunStory({one.address: one.name for one in lab.lab.clusters})
        self._journal: list[JournalEntry] = []
        self._faults: list[tuple[float, str]] = []
        self._clients = LabClients(lab)
        self._reader: StoreReader | None = None

    # -- timeline ------------------------------------------------------------------------------------------------------

    def say(self, sentence: str) -> None:
        """Print a line of the timeline."""
        self._write_line(f"{time.monotonic() - self._began:7.2f} s  {sentence}")

    def _read_status(self) -> dict[str, Any] | None:
        """Read the status, and print what has changed since the last time. None if there is no status yet."""
        try:
            if self._reader is None:
                self._reader = open_reader(self.lab.state)
            status = self._reader.document("status")
            entries = page_in(self._reader, after=self._shown_entries)
        except NoStore:
            self._reader = None
            return None
        for item in (status or {}).get("clusters", []):
            name, verdict = item["name"], item["verdict"]
            if self._verdicts.get(name) != verdict:
                if self._faults or self._was_healthy:
                    self.say(f"{name} is {verdict}: {VERDICT_MEANINGS[verdict]}")
                self._verdicts[name] = verdict
                if self._faults:
                    self._worst[name] = _worse(self._worst.get(name), verdict)
        for entry in entries:
            self._shown_entries = entry.sequence
            self._show_entry(entry)
        return dict(status) if status else None

    def _show_entry(self, entry: JournalEntry) -> None:
        for sentence in self._story.tell(entry):
            self.say(sentence if isinstance(entry.entry, RunOpened) else f"  {sentence}")
        match event := entry.entry:
            case DrillBegan():
                self.say(f"drill {event.id} of {event.domain} begins")
            case DrillTurned():
                self.say(f"the drill starts to fail back: {event.reason}")
            case DrillEnded():
                self.say(f"drill {event.id} {event.outcome}: {event.sentence}")
            case LeaderChanged():
                self.say("a new leader takes over" if event.epoch > 1 else "the controller has started")

    # -- steps ---------------------------------------------------------------------------------------------------------

    def play(self) -> dict[str, Any]:
        """Start the lab, execute all steps, and return the report. Raises LabError if a step fails."""
        self.say(
            f"starting {len(self.lab.lab.regions)} regions, 2 name servers, and {len(self.lab.lab.vantages)} vantages that probe the clusters"
        )
        self.lab.prepare()
        self.lab.start_world()
        self.lab.start_controller(sleeps=self.scenario.sleeps)
        self.lab.start_vantages()
        self._watch.start()
        try:
            for name, argument in self.scenario.steps:
                getattr(self, "_" + name.replace("-", "_"))(argument)
            return self._build_report()
        finally:
            self._watch.stop()
            self._clients.stop()
            for command in self._commands:
                command.kill()
            if self._reader is not None:
                self._reader.close()

    def _poll_until(
        self, what: Callable[[dict[str, Any]], bool], within: float, sentence: str
    ) -> dict[str, Any]:
        deadline = time.monotonic() + within
        while time.monotonic() < deadline:
            status = self._read_status()
            if status is not None and what(status):
                return status
            controller = self.lab.running.get("controller")
            if controller is not None and controller.poll() is not None:
                raise LabError(f"the controller exited unexpectedly:\n{self.lab.log_tail('controller')}")
            time.sleep(POLL_S)
        raise LabError(
            f"timed out after {within:g} s waiting for: {sentence}\n{self.lab.log_tail('controller')[-1500:]}"
        )

    def _wait_healthy(self, _: Any) -> None:
        count = len(self.lab.lab.clusters)

        def healthy(status: dict[str, Any]) -> bool:
            clusters = status["clusters"]
            seen = sum(1 for item in clusters if item["verdict"] == "HEALTHY" and item["inventory_at"])
            ready = all(item["replicas_ready"] == item["replicas_wanted"] for item in clusters)
            vantages = all(item["state"] == "ok" for item in status["vantages"])
            return seen == count and ready and vantages and status["warm_up"] is None

        self._poll_until(healthy, HEALTHY_WITHIN_S, "every cluster HEALTHY, every vantage reporting")
        self._was_healthy = True
        self.say(f"{count} clusters are healthy, seen from {len(self.lab.lab.vantages)} vantages")

    def _fault(self, argument: dict[str, Any]) -> None:
        """Injects the fault `kind` into `target`."""
        options = {key: value for key, value in argument.items() if key not in ("kind", "target")}
        self._faults.append((time.monotonic(), _fault_name(argument)))
        self.say(f"FAULT: the lab breaks {_fault_name(argument)}")
        switch(self.lab, argument["kind"], str(argument["target"]), on=True, options=options)

    def _clear(self, argument: dict[str, Any]) -> None:
        options = {key: value for key, value in argument.items() if key not in ("kind", "target")}
        self.say(f"the lab repairs {_fault_name(argument)}")
        switch(self.lab, argument["kind"], str(argument["target"]), on=False, options=options)

    def _wait_run(self, argument: dict[str, Any]) -> None:
        """Waits until the latest run is in `state`. `runs`: minimum number of runs begun. `records`: minimum number of record sets
        changed for the outage.
        """
        wanted, within, count = argument["state"], float(argument["within"]), int(argument.get("runs", 1))
        records = int(argument.get("records", 0))

        def reached(status: dict[str, Any]) -> bool:
            del status
            entries = self._entries()
            runs = counted_runs(fold(entries).values())
            if len(runs) < count or runs[-1].state.value != wanted:
                return False
            return not records or combined_report(runs_to_report(runs), entries).records.changed >= records

        self._poll_until(reached, within, f"a run that is {wanted}")

    def _wait_verdict(self, argument: dict[str, Any]) -> None:
        def reached(status: dict[str, Any]) -> bool:
            return any(
                item["name"] == argument["cluster"] and item["verdict"] == argument["verdict"]
                for item in status["clusters"]
            )

        self._poll_until(reached, float(argument["within"]), f"{argument['cluster']} {argument['verdict']}")

    def _wait_frozen(self, argument: dict[str, Any]) -> None:
        """Waits until the controller has frozen all automation."""
        self._poll_until(
            lambda status: status["freeze"] is not None, float(argument["within"]), "automation frozen"
        )
        self.say("all automation is frozen")

    def _wait_placed(self, argument: dict[str, Any]) -> None:
        """Waits until the applications have the given numbers of ready replicas in the given places."""
        wanted = {name: rows for name, rows in argument.items() if name != "within"}
        deadline = time.monotonic() + float(argument["within"])
        while wrong := check_placed(self.lab, wanted):
            if time.monotonic() > deadline:
                raise LabError(
                    f"timed out after {argument['within']:g} s waiting for the expected replicas: {'; '.join(wrong)}"
                )
            self._sleep(ASK_CLUSTERS_EVERY_S)
        for name, rows in wanted.items():
            placed = ", ".join(f"{count} in {where}" for where, count in rows.items())
            self.say(f"{name} is ready: {placed}")

    def _wait_unnamed(self, argument: dict[str, Any]) -> None:
        """Waits until no name server returns an address of the failure domain `domain`."""
        deadline = time.monotonic() + float(argument["within"])
        while wrong := check_removed_from_dns(self.lab, str(argument["domain"])):
            if time.monotonic() > deadline:
                raise LabError(
                    f"timed out after {argument['within']:g} s waiting for the addresses to be removed from DNS: {'; '.join(wrong)}"
                )
            self._read_status()
            time.sleep(POLL_S)
        self.say(f"no name server returns addresses of {argument['domain']} any more")

    def _wait_copy(self, argument: dict[str, Any]) -> None:
        """Waits until the controller sees a standby database that replicates from the primary."""

        def follows(status: dict[str, Any]) -> bool:
            return any(
                one["safe_until"] and one["follows"] for row in status["databases"] for one in row["members"]
            )

        self._poll_until(
            follows, float(argument["within"]), "a standby database that replicates from the writer"
        )
        self.say(
            f"a standby database is replicating; actual database state: {describe_writers(truth_of(self.lab))}"
        )

    def _wait_finding(self, argument: dict[str, Any]) -> None:
        """Waits until the status reports a database problem with this `code`."""

        def sentences(status: dict[str, Any]) -> list[str]:
            found = (one for row in status["databases"] for one in row["findings"])
            return [one["sentence"] for one in found if one["code"] == argument["code"]]

        status = self._poll_until(
            lambda one: bool(sentences(one)), float(argument["within"]), argument["code"]
        )
        self.say(f"status says: {sentences(status)[0]}")

    def _wait_writers(self, argument: dict[str, Any]) -> None:
        """Waits until the database accepts writes in exactly the clusters listed in `are`."""
        wanted = list(argument["are"])
        self._poll_until(
            lambda _: truth_of(self.lab)["writers"] == wanted,
            float(argument["within"]),
            f"the writers {wanted}",
        )
        truth = truth_of(self.lab)
        self.say(f"actual database state: {describe_writers(truth)}; {describe_lost_writes(truth)}")

    def _wait_clients(self, argument: dict[str, Any]) -> None:
        """Waits until new requests are `served-by` these clusters, and fail only in those of `fail-in`."""
        self._clients.start()
        earlier = len(self._clients.requests)

        def seen(_: dict[str, Any]) -> bool:
            if sentence := describe_if_expected(self._clients.requests[earlier:], argument):
                self.say(f"CLIENTS: {sentence}")
            return sentence is not None

        self._poll_until(seen, float(argument["within"]), f"the clients' requests to match {argument}")

    def _heading(self, argument: str) -> None:
        self._write_line("")
        self._write_line(str(argument))

    def _sleep(self, argument: float) -> None:
        deadline = time.monotonic() + float(argument)
        while time.monotonic() < deadline:
            self._read_status()
            time.sleep(POLL_S)

    def _kill_controller(self, _: Any) -> None:
        self.say("the controller is killed (SIGKILL)")
        self.lab.kill("controller")

    def _start_controller(self, _: Any) -> None:
        self.say("a new controller starts")
        self.lab.start_controller()

    def _freeze_controller(self, _: Any) -> None:
        self.say("the controller is frozen (SIGSTOP)")
        self.lab.send_signal("controller", signal.SIGSTOP)

    def _wait_asleep(self, argument: dict[str, Any]) -> None:
        """Waits until the lab has suspended the controller just before its DNS change."""
        deadline = time.monotonic() + float(argument["within"])
        while not self.lab.asleep.exists():
            if time.monotonic() > deadline:
                raise LabError(
                    f"timed out after {argument['within']:g} s waiting for the controller to pause just before its DNS change"
                )
            self._read_status()
            time.sleep(POLL_S)
        self.say(
            "the lab has frozen the controller (SIGSTOP) after its last safety check, just before it sends its DNS changes"
        )

    def _thaw_controller(self, _: Any) -> None:
        self.say("the lab unfreezes the first controller, which continues with its old plan")
        self.lab.send_signal("controller", signal.SIGCONT)

    def _start_standby(self, _: Any) -> None:
        self.say("a second controller starts; it takes over when the first controller's leader lease expires")
        self.lab.start_controller("standby")

    def _command(self, argument: list[str]) -> None:
        self._start_command(argument)
        self._wait_command(None)

    def _wait_for_first_checks(self, drill_command: list[str]) -> None:
        """Waits until every vantage has requested an application by its DNS name, some seconds after the start. A drill is refused
        before that.
        """

        def are_done(_: dict[str, Any]) -> bool:
            try:
                LabCommand(self.lab, [*drill_command, "--dry-run"]).finish(self._read_status, 0)
            except LabError as error:
                return "older-vantage:" not in str(error) and "unmeasured:" not in str(error)
            return True

        self._poll_until(
            are_done, HEALTHY_WITHIN_S, "every vantage to send a test request to the application's DNS name"
        )

    def _start_command(self, argument: list[str]) -> None:
        if argument[:2] == ["drill", "run"]:
            self._wait_for_first_checks(argument)
        self.say(f"$ failover {' '.join(argument)}")
        self._commands.append(LabCommand(self.lab, argument))

    def _wait_command(self, argument: dict[str, Any] | None) -> str:
        """Waits for the command that started last, and returns its output. `exit`: the expected exit code, by default 0."""
        if not self._commands:
            raise LabError("the scenario step `wait-command` needs a `start-command` step before it")
        output = self._commands[-1].finish(self._read_status, int((argument or {}).get("exit", 0)))
        self._commands.pop()
        return output

    def _write_report(self, _: Any) -> None:
        self._start_command(["drill", "report", "last", "-o", "html"])
        self._page = write_page(self._wait_command(None), self.lab.folder if self._kept else None)

    # -- report --------------------------------------------------------------------------------------------------------

    def _entries(self) -> list[JournalEntry]:
        """The whole journal. Each entry is decoded once: waits ask ten times a second."""
        reader = open_reader(self.lab.state)
        try:
            rows = reader.entries(after=self._journal[-1].sequence if self._journal else 0)
        finally:
            reader.close()
        self._journal += [
            from_plain(JournalEntry, {key: item for key, item in row.items() if key != "text"})
            for row in rows
        ]
        return list(self._journal)

    def _runs(self) -> list[Run]:
        return counted_runs(fold(self._entries()).values())

    def _build_report(self) -> dict[str, Any]:
        """Build the report."""
        self._read_status()
        entries = self._entries()
        runs = counted_runs(fold(entries).values())
        made = to_plain(combined_report(runs_to_report(runs), entries)) if runs else EMPTY_REPORT
        violations = list(self._watch.violations)
        violations += failed_expectations(
            self.scenario,
            self.lab,
            runs,
            status=self._read_status() or {},
            worst=self._worst,
            read_journal=self._entries,
        )
        database = report_of(self.lab, runs) if self.lab.lab.database else None
        violations += check_recovery_point(database) if database else []
        phases = dict(made["phases"])
        victims = [one.name for one in self.lab.lab.in_domain(self.scenario.victim)]
        verdict = next((self._worst[name] for name in victims if name in self._worst), "HEALTHY")
        requests = self._clients.requests
        return {
            "scenario": self.scenario.name,
            "verdict": verdict,
            "phases": phases,
            "replicas": made["replicas"],
            "records": made["records"],
            "suspensions": made.get("suspensions", []),
            "suspended_before_s": made.get("suspended_before_s"),
            **({"database": database} if database else {}),
            **({"clients": failures_by_fault(requests, self._faults)} if requests else {}),
            **({"drill_report": str(self._page)} if self._page else {}),
            "violations": violations,
            "holds": not violations,
            "runs": [
                {
                    "id": run.id,
                    "run_kind": run.plan.run_kind.value,
                    "domain": run.plan.domain.name,
                    "state": run.state.value,
                    "outcome": outcome_of(run.plan, run).state.value,
                    "sentence": run.sentence,
                }
                for run in runs
            ],
            "answers_checked": self._watch.queries,
            "seconds": round(time.monotonic() - self._began, 1),
        }


VERDICT_MEANINGS = {
    "HEALTHY": "it serves clients, and its API server answers",
    "DEGRADED": "some probes fail or are slow",
    "UNKNOWN": "too few vantages have a result yet",
    "PATH_PROBLEM": "only some vantages reach it",
    "CONTROL_PLANE_UNKNOWN": "it still counts as serving; the state of its API server is unknown",
    "CONTROL_PLANE_DOWN": "it still counts as serving, but its API server is down",
    "DATA_PLANE_DOWN": "most vantages get no good answer from it",
    "ISOLATED": "it still runs, but clients cannot reach it",
    "DOWN": "neither its ingress nor its API server answers",
}
_VERDICTS_BY_SEVERITY = tuple(VERDICT_MEANINGS)


def _fault_name(argument: dict[str, Any]) -> str:
    kind, target = argument["kind"], argument["target"]
    if kind == "clients":
        return f"the application in {target}"
    return f"{kind} {target}" if kind in ("region", "datacenter") else f"{target} (fault `{kind}`)"


def _worse(one: str | None, other: str) -> str:
    """The more severe of two verdicts."""
    return (
        other if one is None or _VERDICTS_BY_SEVERITY.index(other) > _VERDICTS_BY_SEVERITY.index(one) else one
    )
