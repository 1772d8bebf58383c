"""Checks the expectations of a scripted simulation scenario, for example "the DNS name of `shop` points only to `west`".

They are compared with the actual state of the simulated fleet (`world`), the leader's `status` document, and the log. Nothing
is changed.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from failover.status.document import AlertRow, RefusalRow, RunRow, Status

from . import trace
from .fleet import BOOKS, MAIN_WORKLOADS, WRITER_CLUSTERS, ZONE
from .scenario_file import Expect
from .world import SimulatedWorld


@dataclass(slots=True)
class ChangeRecorder:
    """Collects the changes that clusters and DNS zones accepted; `see` receives each simulation event.

    A new leader's fence markers do not count, because clients do not notice them. `lost` is the share of requests that fail
    now, by application.
    """

    changes: list[trace.Applied] = field(default_factory=list)
    lost: Mapping[str, float] = field(default_factory=dict)

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.Applied) and event.kind != "fence":
            self.changes.append(event)


def unmet_expectations(expect: Expect, world: SimulatedWorld, recorder: ChangeRecorder) -> Iterator[str]:
    """Yield a sentence for each expectation that is not met: expected value and actual value."""
    status = _status(world)
    yield from _unmet_in_world(expect, world, recorder)
    if status is None:
        yield "there is no leader, so `status` is unavailable"
        return
    yield from _unmet_in_status(expect, world, status)
    log = "\n".join(world.lines)
    yield from (
        f"the log does not contain the expected text {words!r}" for words in expect.said if words not in log
    )
    yield from (f"the log contains {words!r}" for words in expect.unsaid if words in log)


def _status(world: SimulatedWorld) -> Status | None:
    process = world.acting
    return None if process is None or process.controller is None else process.controller.status()


def _unmet_in_world(expect: Expect, world: SimulatedWorld, recorder: ChangeRecorder) -> Iterator[str]:
    zone = world.zones[ZONE]
    for application, clusters in expect.records.items():
        wanted = sorted(clusters)
        key = (f"{application}.example.test.", "A")
        for server in zone.servers:
            if server.stopped or server.faults.silent or server.faults.servfail:
                continue
            found = zone.seen_by(server).record_sets.get(key)
            values = found.values if found is not None else ()
            names = sorted(str(world.cluster_at(value) or value) for value in values)
            if names != wanted:
                yield f"{key[0]} points to {_list(names)} on name server {server.name}; expected {_list(wanted)}"
    if expect.changes_max is not None and len(recorder.changes) > expect.changes_max:
        last = recorder.changes[-1]
        yield (
            f"{len(recorder.changes)} changes were made, more than "
            f"{expect.changes_max} allowed; the last change was in {last.target}"
        )
    for application, minimum in expect.ready_min.items():
        ready = sum(
            world.ready(name, MAIN_WORKLOADS[application])
            for name in world.clusters
            if world.serves(name, application)
        )
        if ready < minimum:
            yield f"{application} has {ready} replicas ready in serving clusters; expected at least {minimum}"
    for name, lost in recorder.lost.items():
        if expect.lost_max is not None and lost > expect.lost_max:
            yield f"application {name} loses {lost:.0%} of its requests, but the scenario allows at most {expect.lost_max:.0%}"
    if expect.single_writer is not None:
        there = [name for name in WRITER_CLUSTERS if world.clusters[name].workloads[BOOKS].wanted]  # type: ignore[index]
        if there != [expect.single_writer]:
            yield (
                "the single-writer workload should run only in cluster "
                f"{expect.single_writer}, but has desired replicas in {_list(there)}"
            )


def _unmet_in_status(expect: Expect, world: SimulatedWorld, status: Status) -> Iterator[str]:
    clusters = {str(item["name"]): item for item in status["clusters"]}
    for place, allowed in expect.verdicts.items():
        kinds = [allowed] if isinstance(allowed, str) else allowed
        names = [name for name in clusters if place in (name, world.region_of(name))]
        for name in names:
            if clusters[name]["verdict"] not in kinds:
                yield f"{name} is {clusters[name]['verdict']}, not {' or '.join(kinds)}"
        if not names:
            yield f"cannot check the health verdict of {place}: the active policy has no cluster or region of that name"
    runs = [f"{row['run_kind']} {row['state']}" for row in status["runs"]]
    if expect.runs is not None and not any("preparation" in run for run in expect.runs):
        runs = [run for run in runs if "preparation" not in run]
    if expect.runs is not None and runs != expect.runs:
        yield f"the runs are {_list(runs)}, but the scenario expects {_list(expect.runs)}"
    for what, wanted, found in (
        ("duplicate replicas run in", expect.duplicates, [name for name, item in clusters.items() if item["duplicates"]]),
        ("the clusters in hold-down are", expect.held_down, [name for name, item in clusters.items() if item["hold_down_until"]]),
    ):  # fmt: skip
        if wanted is not None and sorted(wanted) != sorted(found):
            yield f"{what} {_list(sorted(found))}, not {_list(sorted(wanted))}"
    yield from _missing_codes("refusal", expect.refusals, status["refusals"])
    yield from _missing_codes("alert", expect.alerts, status["alerts"])
    if expect.frozen is not None and expect.frozen is not bool(status["freeze"]):
        yield f"automation is {'' if status['freeze'] else 'not '}frozen"
    waits = "; ".join(_describe_wait(row) for row in status["runs"] if row["halted"] or row["waits_for"])
    for what, words, there in (
        ("doubt", expect.doubt, status["doubt"]),
        ("runs wait for", expect.waits, waits),
        ("policy problems", expect.problems, "; ".join(status["policy_problems"])),
    ):
        as_expected = words is None or (words in there if words else not there)
        if not as_expected:
            yield f"{what}: got {there!r}, expected {words!r}"
    if expect.acts is not None and status["leader"]["holder"] != expect.acts:
        yield f"{status['leader']['holder']} is the leader, but the scenario expects {expect.acts} to lead"


def _describe_wait(row: RunRow) -> str:
    return f"halted: {row['halted']['sentence']}" if row["halted"] else str(row["waits_for"])


def _missing_codes(what: str, wanted: list[str], standing: Sequence[AlertRow | RefusalRow]) -> Iterator[str]:
    """Yield a sentence for each `wanted` code that is missing from `standing`, the alerts or refusals that `status` shows."""
    codes = {str(item["code"]) for item in standing}
    for code in wanted:
        if code not in codes:
            yield f"status does not show the expected {what} {code!r}; it shows {_list(sorted(codes))}"


def _list(items: list[str]) -> str:
    return ", ".join(items) or "nothing"
