"""Verifies the result of `failover install`, and lists what `mode: auto` still needs.

It checks that the components can reach each other, and that the leader sees every controller, etcd member and vantage working.
A `Site` is a cluster into which failover is installed, and the `Layout` holds all sites.
"""

import time
from collections.abc import Collection, Iterator
from contextlib import suppress

from failover.cli.actions.status import read_status
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.install import files
from failover.cli.install.pods import run_inside
from failover.cli.install.rollout import member_ports
from failover.cli.install.site import Data, Site
from failover.cli.install.survey import Layout
from failover.model.codec import to_plain
from failover.model.endpoints import is_reachable
from failover.model.policy import Mode, Policy
from failover.model.text import join_abbreviated
from failover.policy.confinement import with_files_in
from failover.policy.lint.fleet import REFERENCES_NEEDED, VANTAGES_FOR_AUTO
from failover.status.times import is_current, leader_text

VERDICTS_WITHIN_S = 45.0


def lost_clusters(layout: Layout, remote: Place, replaced: str) -> set[str]:
    """Return the clusters whose network paths are not checked: those outside this installation that are DOWN or named by
    `--replace`.
    """
    found = {replaced} if replaced else set()
    with suppress(Stop):
        found |= {one["name"] for one in read_status(remote)["clusters"] if one["verdict"] == "DOWN"}
    return found - {one.name for one in layout.sites}


def is_etcd_member_healthy(remote: Place, name: str) -> bool:
    with suppress(Stop):
        status = read_status(remote)
        return is_current(status) and any(
            one["name"] == name and not one["trouble"] for one in status.get("members", ())
        )
    return False


def blocked_paths(layout: Layout, policy: Policy, lost: Collection[str], timeout_s: float) -> list[str]:
    """Return the blocked network paths. A pod in each cluster tests them with its component's credentials."""
    clusters = [
        (one.name, to_plain(one.access))
        for one in with_files_in(policy, files.FOLDER).fleet.clusters
        if one.name not in lost
    ]
    orders: dict[Site, Data] = {}
    for site in layout.sites:
        others = [(one, one.address or {}) for one in layout.controllers if one is not site]
        if site.controller:
            orders[site] = {
                "reach": [port for one, _ in others for port in member_ports(one)],
                "read": clusters,
            }
        elif site.vantage:
            orders[site] = {
                "reach": [(f"the controller in {one.name}", at["host"], at["port"]) for one, at in others]
            }
    return run_inside(orders, timeout_s)


def component_problems(layout: Layout, remote: Place) -> Iterator[str]:
    """Yield a message for each component that the leader does not see working."""
    try:
        status = read_status(remote)
    except Stop as stop:
        yield stop.sentence
        return
    if not is_current(status):
        yield f"no leader is updating the status ({leader_text(status)})"
        return
    states = {one["vantage"]: one["state"] for one in status.get("controllers", ())}
    for site in layout.controllers if len(layout.controllers) > 1 else ():
        if states.get(site.name) not in ("acts", "stands by"):
            yield f"{site.name}: its controller is {states.get(site.name, 'silent')}"
    yield from (
        f"the etcd member at {one['address']} {one['trouble']}"
        for one in status.get("members", ())
        if one["trouble"]
    )
    votes = {one["name"]: one["state"] for one in status["vantages"]}
    for site in layout.sites:
        if (site.controller or site.vantage) and votes.get(site.name) != "ok":
            why = (
                ": the vantage failed its own network check, because it reaches fewer than two "
                "reference addresses; set other addresses with --reference"
                if votes.get(site.name) == "suspects itself"
                else ""
            )
            yield f"{site.name}: its vantage is not voting{why}"


def await_verdicts(remote: Place) -> None:
    """Wait until new controllers have enough probe results for their first verdicts. Raises Stop."""
    ends = time.monotonic() + VERDICTS_WITHIN_S
    while time.monotonic() < ends:
        status = read_status(remote)
        signals = (
            signal for one in status["clusters"] if one["verdict"] == "UNKNOWN" for signal in one["signals"]
        )
        if not status["warm_up"] and not any(vote.get("rising") for one in signals for vote in one["votes"]):
            return
        time.sleep(0.5)


def needed_for_auto(policy: Policy) -> Iterator[str]:
    fleet = policy.fleet
    short = [region for region in fleet.regions() if len(fleet.outside_vantages(region)) < fleet.quorum]
    if len(fleet.vantages) < VANTAGES_FOR_AUTO or short:
        yield (
            f"more vantages{f' outside {join_abbreviated(short)}' if short else ''}: `failover "
            "install --vantage NAME` adds a vantage on an external machine"
        )
    if any(
        sum(not one.region for one in vantage.references) < REFERENCES_NEEDED for vantage in fleet.vantages
    ):
        yield (
            "two addresses outside your regions, which vantages use to check their "
            "own network: pass --reference ADDRESS twice"
        )
    if silent := [
        one.name for one in fleet.clusters if not is_reachable(one) and one.name not in fleet.witnesses
    ]:
        yield f"an endpoint for {join_abbreviated(silent)}: `failover join CONTEXT --endpoint …`"
    if not policy.zones:
        yield "a DNSZone, and `dns` in each application, so that traffic moves with the replicas"
    if not policy.notifiers:
        yield "a Notifier, so that you receive alerts"
    if manual := [one.name for one in policy.applications if one.mode not in (Mode.AUTO, Mode.APPROVE)]:
        yield f"`mode: auto` in the Application of {join_abbreviated(manual)}: set it, then run `failover policy push`"
