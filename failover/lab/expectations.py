"""Checks the end state of a lab scenario against its `expect` section, such as the number of runs and where replicas are.

The `victim` is the failure domain that the scenario breaks. An "epoch" is the number of a leader, which rises with each
takeover.
"""

from collections import Counter
from collections.abc import Callable
from typing import Any

from failover.lab.outage_runs import group_by_outage
from failover.lab.processes import LabProcesses
from failover.lab.scenario import Scenario
from failover.lab.truth import check_failed_back, check_fenced_off, check_moved, check_placed, fence_epoch
from failover.model.drills import DrillEnded
from failover.model.journal import JournalEntry, Run, RunOpened
from failover.model.steps import ChangeRecordsStep


def failed_expectations(
    scenario: Scenario,
    lab: LabProcesses,
    runs: list[Run],
    *,
    status: dict[str, Any],
    worst: dict[str, str],
    read_journal: Callable[[], list[JournalEntry]],
) -> list[str]:
    """One sentence for each expectation that is not met. `worst`: the most severe verdict that each cluster had."""
    expect, wrong = scenario.expect, []
    victims = [one.name for one in lab.lab.in_domain(scenario.victim)]
    if "verdict" in expect and not any(worst.get(name, "HEALTHY") == expect["verdict"] for name in victims):
        wrong.append(
            f"the verdict was {[worst.get(name, 'HEALTHY') for name in victims]}, expected {expect['verdict']}"
        )
    if "runs" in expect and (count := len(group_by_outage(runs))) != expect["runs"]:
        wrong.append(f"{count} runs were opened, expected {expect['runs']}")
    if "state" in expect and [run.state.value for run in runs if run.state.value != expect["state"]]:
        wrong.append(f"the runs ended as {[run.state.value for run in runs]}, expected {expect['state']}")
    if "moved" in expect:
        plans = (row.entry.plan for row in read_journal() if isinstance(row.entry, RunOpened))
        risen = Counter[str]()
        for step in (step for plan in plans if plan.risen_places for step in plan.scales):
            risen[f"{step.workload.namespace}/{step.workload.name}"] += step.after - step.before
        wrong += check_moved(lab, list(expect["moved"]), risen)
    if expect.get("home"):
        wrong += check_failed_back(lab)
    wrong += check_placed(lab, expect.get("placed", {}))
    if "frozen" in expect and bool(status.get("freeze")) != expect["frozen"]:
        wrong.append("automation is not frozen" if expect["frozen"] else "automation is frozen")
    if "held-down" in expect and not any(
        item["name"] == expect["held-down"] and item["hold_down_until"] for item in status.get("clusters", [])
    ):
        wrong.append(f"{expect['held-down']} is not held down")
    if "shares" in expect:
        wrong += _wrong_traffic_shares(runs[-1], list(expect["shares"]))
    if expect.get("resumed") and len({int(entry.epoch) for entry in read_journal() if entry.run}) < 2:
        wrong.append("a new leader was expected to resume the run, but no second leader worked on it")
    if "drill" in expect:
        outcomes = [one.entry.outcome.value for one in read_journal() if isinstance(one.entry, DrillEnded)]
        if outcomes != [expect["drill"]]:
            wrong.append(f"the drills ended as {outcomes}, expected {expect['drill']}")
    if expect.get("fenced"):
        wrong += _stale_writes(scenario, lab, read_journal())
    if expect.get("paused") and not status.get("pause"):
        wrong.append("automation is not paused")
    return wrong


def _stale_writes(scenario: Scenario, lab: LabProcesses, entries: list[JournalEntry]) -> list[str]:
    """Reports signs that a former leader still wrote to the journal or to DNS after its successor took over."""
    epochs = _epochs(entries)
    wrong = []
    if epochs != sorted(epochs):
        wrong.append(
            f"a former leader wrote to the journal after a newer leader; epochs of the entries: {epochs}"
        )
    if len(set(epochs)) < 2:
        wrong.append("no second controller ever became active")
    for application in lab.lab.applications:
        for server in range(len(lab.lab.dns_ports)):
            found = fence_epoch(lab, application.name, server)
            if found is not None and found < max(epochs):
                wrong.append(
                    f"on name server {server}, the fence TXT record of application {application.name} names a former "
                    f"leader (epoch {found}) instead of the latest leader (epoch {max(epochs)})"
                )
    if scenario.sleeps:
        wrong += check_fenced_off(lab)
    return wrong


def _wrong_traffic_shares(run: Run, wanted: list[int]) -> list[str]:
    """Problems if the changes of a run did not give the returning domain these shares of the answers, in percent and in
    this order.
    """
    shares: dict[str, list[int | None]] = {}
    for step in run.plan.steps:
        if isinstance(step, ChangeRecordsStep) and run.steps[step.id].verification is not None:
            shares.setdefault(f"{step.application} at {step.zone}", []).append(step.traffic_percent)
    wrong = [
        f"the failback of application {name} returned traffic in stages of {found} %, but the scenario expects {wanted} %"
        for name, found in shares.items()
        if found != wanted
    ]
    return wrong or (
        []
        if shares
        else [
            "the failback's traffic percentages cannot be checked, because the run has no verified DNS change"
        ]
    )


def _epochs(entries: list[JournalEntry]) -> list[int]:
    """The epoch of each journal entry, in order."""
    return [int(entry.epoch) for entry in entries]
