"""Implements `failover lab run` and `failover lab up`. A lab is a fleet of fake clusters and name servers on this machine.

`play` runs a scenario (scripted faults with expected results) and prints its report. `up` keeps a lab running, and switches
faults on and off when `failover lab fault` asks. The callback `line` prints results, and `talk` prints remarks and errors for
the person.
"""

import json
import signal
import socket
import tempfile
import textwrap
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any

from failover.execution.runs.phase_names import PHASES, early_dns_note
from failover.lab.database.truth import clock, describe_lost_writes, describe_writers, truth_of
from failover.lab.director import Director
from failover.lab.fault_requests import ANSWER_FILE, LAB_FILE, REQUEST_FILE
from failover.lab.faults import switch
from failover.lab.presets import make_lab
from failover.lab.processes import LAB_ADMIN, LabError, LabProcesses
from failover.lab.scenario import Scenario, ScenarioError, load_scenario
from failover.model.codec import to_plain
from failover.model.records import CAPABILITIES
from failover.model.text import run_kind_text

WriteLine = Callable[[str], None]
DRILL = {"domains": ["region/north", "region/south"], "how": "region", "hold": "30s"}


def play(
    name: str,
    *,
    machine: bool,
    write: Callable[[Any], object],
    talk: WriteLine,
    line: WriteLine,
    keep: Path | None = None,
) -> int:
    """Play a scenario by name or file. Returns the exit code, 0 if all expectations are met.

    With `machine`, the report goes to `write` as data instead of being printed. `keep` is a directory in which the lab's files
    stay afterwards.
    """
    try:
        scenario = load_scenario(name)
        if keep is not None:
            _start_afresh(keep.resolve(), talk)
    except ScenarioError as error:
        talk(str(error))
        return 64
    with tempfile.TemporaryDirectory(prefix="failover-lab-") as temporary:
        folder = keep.resolve() if keep is not None else Path(temporary)
        director = Director(
            scenario,
            LabProcesses(make_lab(**scenario.lab), folder),
            talk if machine else line,
            kept=keep is not None,
        )
        if not machine:
            for text in (*textwrap.wrap(scenario.story, 80), ""):
                line(text)
        try:
            found = director.play()
        except LabError as error:
            talk(f"the lab failed: {error}")
            return 1
        finally:
            director.lab.stop()
    if machine:
        write(found)
    else:
        _print_report(scenario, found, line)
    return 0 if found["holds"] else 1


def _start_afresh(folder: Path, talk: WriteLine) -> None:
    if (aside := set_earlier_state_aside(folder)) is not None:
        talk(f"this lab starts from scratch; the state of the earlier one is now in {aside}")


def _print_report(scenario: Scenario, found: dict[str, Any], line: WriteLine) -> None:
    line("")
    line(f"scenario {scenario.name}: {'as expected' if found['holds'] else 'NOT as expected'}")
    for row in found.get("clients", ()):
        line(
            f"  when {row['fault']} broke, {row['failed']} requests failed, none after {row['failed_for_s']} s"
        )
    line(f"  verdict of {scenario.victim}: {found['verdict']}")
    for key, text in PHASES.items():
        if (value := found["phases"][key]) is not None:
            line(f"  {key[:-2].replace('_', '-'):<14} {value:7.2f} s   {text}")
    if found.get("suspensions"):
        line(f"  {early_dns_note(found['suspended_before_s'])}")
    replicas, records = found["replicas"], found["records"]
    line(
        f"  replicas: {replicas['lost']} lost, {replicas['replaced']} requested elsewhere, {replicas['ready']} ready"
    )
    line(f"  record sets: {records['changed']} changed, {records['verified']} verified")
    if database := found.get("database"):
        line(f"  database: {describe_writers(database)}")
        if database["safe_until"]:
            line(f"  reported recovery point: writes after {clock(database['safe_until'])} may be lost")
        line(f"  actual data loss: {describe_lost_writes(database)}")
    for run in found["runs"]:
        line(f"  {run_kind_text(run['run_kind'])} of {run['domain']}: {run['outcome']}")
    if page := found.get("drill_report"):
        line(f"  the drill's report: {page}")
    for sentence in found["violations"]:
        line(f"  ! {sentence}")
    line(f"  DNS answers checked: {found['answers_checked']}, none empty" if not found["violations"] else "")


def up(
    directory: Path,
    *,
    controller: bool,
    dns: Sequence[str] = (),
    weights: bool = False,
    steer: bool = False,
    etcd: bool = False,
    database: bool = False,
    drill: bool = False,
    regions: int = 3,
    vantages: int = 5,
    distance_s: float = 0.0,
    line: WriteLine,
    talk: WriteLine,
) -> None:
    """Start a lab in a directory and keep it running until Ctrl-C.

    `dns`: its providers, which all serve the same zone. Raises ScenarioError for an unknown provider, or one without a
    feature that is asked for.
    """
    if database and (steer or weights):
        raise ScenarioError(
            "a lab with a database supports only plain DNS records; leave out --steer and --weights"
        )
    lab = LabProcesses(
        make_lab(
            database=database,
            drill=DRILL if drill else {},
            dashboard=True,
            remote=True,
            etcd=etcd,
            regions=regions,
            vantages=vantages,
            distance_s=distance_s,
            **dns_lab_options(dns, weights=weights, steer=steer),
        ),
        directory.resolve(),
    )
    _start_afresh(lab.folder, talk)
    try:
        lab.prepare()
        for name in (REQUEST_FILE, ANSWER_FILE):  # requests to an earlier lab
            (lab.folder / name).unlink(missing_ok=True)
        (lab.folder / LAB_FILE).write_text(json.dumps(to_plain(lab.lab), indent=1))
        lab.start_world()
        if controller:
            lab.start_controller()
        elif etcd:
            lab.start_sites(controllers=False)
        lab.start_vantages()
        page = lab.start_dashboard()
        line(f"export KUBECONFIG={lab.folder}/kubeconfig.yaml")
        where = f"FAILOVER_CONFIG={lab.folder}/{LAB_ADMIN}.config" if etcd else f"FAILOVER_STATE={lab.state}"
        line(f"export {where} FAILOVER_POLICIES={lab.policies}")
        talk(
            "the lab runs; copy the two lines above into another terminal, then try `failover status`. Ctrl-C ends it."
        )
        for witness in lab.lab.witnesses:
            talk(f"north and south run the applications; {witness} is the witness, and runs none")
        talk(f"the lab's live page is at {page}")
        for site in lab.lab.sites:
            talk(
                f"the controller of region {site.region} runs with the options --state "
                f"{lab.state_of(site.region)} --store {site.store()}"
            )
        if not etcd:
            talk(
                "to connect as a remote user instead, as from a laptop, use the lab's client file: "
                f"export FAILOVER_CONFIG={lab.folder}/{LAB_ADMIN}.config"
            )
        _serve_fault_requests(lab, talk)
    finally:
        (lab.folder / LAB_FILE).unlink(missing_ok=True)
        lab.stop()


def dns_lab_options(dns: Sequence[str], *, weights: bool, steer: bool = False) -> dict[str, Any]:
    """Validate the DNS options of `lab up`, and turn them into arguments of `make_lab`. Raises ScenarioError.

    Weighted records at Route 53 are prepared for health checks.
    """
    chosen = list(dns) or ["rfc2136"]
    for name in chosen:
        if name not in CAPABILITIES:
            raise ScenarioError(f"there is no DNS provider {name!r}; there are {', '.join(CAPABILITIES)}")
        if CAPABILITIES[name].switch:
            raise ScenarioError(
                f"{name} is a global load balancer or routing control, which `lab up` does not support; "
                f"run its scenario instead: `failover lab run region-loss-{name}`"
            )
        if weights and not CAPABILITIES[name].weights:
            raise ScenarioError(
                f"{name} has no weighted records; leave out --weights, or choose another DNS provider"
            )
        if steer and not CAPABILITIES[name].weights:
            raise ScenarioError(
                f"--steer needs weighted routing records, which DNS provider {name} does "
                "not have; use --dns route53 or --dns clouddns"
            )
    if steer and weights:
        raise ScenarioError(
            "--weights cannot be combined with --steer, because with --steer another tool owns the DNS "
            "records and sets their weights; leave out --weights or --steer"
        )
    if len(set(chosen)) != len(chosen):
        raise ScenarioError("list each DNS provider only once; all listed providers serve the same zone")
    return {"dns": chosen, "weights": weights, "prepare": weights and "route53" in chosen, "steer": steer}


def _serve_fault_requests(lab: LabProcesses, talk: WriteLine) -> None:
    """Handle requests of `lab fault` until SIGINT or SIGTERM. Only this process can signal the lab's processes."""
    ended = False

    def end(number: int, frame: object) -> None:
        nonlocal ended
        ended = True

    signal.signal(signal.SIGTERM, end)
    signal.signal(signal.SIGINT, end)
    asked, told, next_look = lab.folder / REQUEST_FILE, "", 0.0
    while not ended:
        if lab.lab.database and time.monotonic() >= next_look:
            told, next_look = _print_database_state(lab, told, talk), time.monotonic() + 1.0
        if asked.exists():
            text = asked.read_text()
            asked.unlink(missing_ok=True)
            _answer_request(lab, text, talk)
        time.sleep(0.05)


def _print_database_state(lab: LabProcesses, told: str, talk: WriteLine) -> str:
    """Print the fake database's actual state if the members that accept writes have changed.

    Returns the text that names those members. `told` is the result of the previous call.
    """
    with suppress(LabError):  # Ctrl-C may have ended its process already
        truth = truth_of(lab)
        if describe_writers(truth) != told:
            talk(f"actual database state: {describe_writers(truth)}; {describe_lost_writes(truth)}")
        return describe_writers(truth)
    return told


def _answer_request(lab: LabProcesses, text: str, talk: WriteLine) -> None:
    """Carry out one request of `lab fault` and write the answer file. An error goes into that file, and does not end the lab."""
    answer = {"id": 0, "error": ""}
    try:
        request = json.loads(text)
        answer["id"] = request["id"]
        switch(lab, request["kind"], request["target"], on=request["on"], options=request.get("options"))
        talk(f"fault {request['kind']} {request['target']} {'begins' if request['on'] else 'ends'}")
    except LabError as error:
        answer["error"] = str(error)
    except (ValueError, TypeError, KeyError, OSError) as error:
        answer["error"] = f"the lab cannot carry out this fault request: {error!r}"
    draft = lab.folder / "fault.answering"
    draft.write_text(json.dumps(answer))
    draft.rename(lab.folder / ANSWER_FILE)


def set_earlier_state_aside(folder: Path) -> Path | None:
    """Renames an earlier lab's state directory, so that a new lab can use the folder. Returns the new path, or None if there was
    no state.

    A new lab has new clusters and zones, which would not match the old journal. Raises ScenarioError if the earlier lab still
    runs.
    """
    if not (folder / "names.json").exists():
        return None
    with socket.socket(socket.AF_UNIX) as control, suppress(OSError):  # no lab listens there
        control.settimeout(1.0)
        control.connect(str(folder / "names.sock"))
        raise ScenarioError(f"a lab already runs in {folder}: end it, or name another directory")
    if not (folder / "state").exists():
        return None
    aside = next(path for number in count(1) if not (path := folder / f"state.{number}").exists())
    return (folder / "state").rename(aside)
