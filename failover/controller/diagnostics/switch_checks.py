"""Implements `dns discover` and `dns selftest` for zones whose traffic is moved by a `switch` instead of DNS records.

A switch is a global load balancer or a set of routing controls. A `member` is one of its pools, endpoints or controls, which
turns one cluster's traffic on or off. `boards` holds the members that the provider lists, by DNS name. Neither command turns a
member on or off.
"""

import time
from collections.abc import Sequence
from typing import Any

from failover.controller.diagnostics.name_checks import name_problems
from failover.controller.state.observed import zone_names
from failover.dnszones.switches.baselines import Documents
from failover.dnszones.switches.port import ANY_NAME
from failover.dnszones.switches.zone import Boards, SwitchZone
from failover.model.errors import LocalFault, NotFound, Rejected, TargetError
from failover.model.policy import Policy
from failover.model.ports import DNSZone
from failover.model.records import FULL_WEIGHT, RecordSet
from failover.model.text import counted, without_name
from failover.model.zones import Zone

Row = dict[str, Any]

UNTRIED = "only `failover drill` tests a real routing change, and whether clients follow it"


async def discover_switch(policy: Policy, zone: SwitchZone) -> Row:
    """List the switch's DNS names with their members, and suggest policy entries, in the format of `zone_discovery.discover`.

    If neither the provider nor the policy gives a DNS name, the zone apex is shown.
    """
    (boards, memory), entry = await zone.look(), zone.entry
    written = {
        one.name: item.name for item in policy.applications for one in item.dns if one.zone == zone.name
    }
    names = {*written, *boards} - {ANY_NAME} or ({entry.apex} if boards else set())
    rows = [
        _discovery_row(
            policy, zone, name, zone.record_set(name, boards, memory), written.get(name, ""), boards
        )
        for name in sorted(names)
    ]
    notes = [zone.memory.unknown] if zone.memory.unknown else []
    if zone.vendor.by_name:
        controls = ", ".join(
            f"{one.name} ({'on' if one.on else 'off'})" for one in boards[ANY_NAME].positions
        )
        notes.append(
            f"routing controls: {controls or 'none'}. If a control is not named after its "
            f"cluster, map it with `steer: {{CLUSTER: CONTROL}}`"
        )
    if ANY_NAME in boards and not written:
        notes.append(
            f"{entry.provider} does not know which DNS name clients use, so {entry.apex} is "
            "shown as a placeholder: use the real DNS name in the policy"
        )
    return {"zone": zone.name, "provider": entry.provider, "names": rows, "others": [], "notes": notes}


def _discovery_row(
    policy: Policy, zone: SwitchZone, name: str, held: RecordSet | None, application: str, boards: Boards
) -> Row:
    why = (
        held.unwritable
        if held is not None
        else f"{name} has no pools, endpoints or routing controls at {zone.entry.provider}"
    )
    members = held.members if held is not None else ()
    clusters = [one.value for one in members if not one.foreign]
    line: Row = {
        "name": name.rstrip("."),
        "zone": zone.name,
        "steer": True if clusters else {"CLUSTER": "MEMBER"},
    }
    line |= {"clusters": clusters} if 0 < len(clusters) < len(policy.fleet.clusters) else {}
    resource, attributes = zone.vendor.terraform
    if not resource and held is not None:
        own = {one.records[0].identifier for one in members if not (one.foreign and clusters)}
        kinds = {one.resource for board in boards.values() for one in board.positions if one.name in own}
        resource = " and ".join(sorted(kinds))
    return {
        "name": name,
        "type": "steered",
        "application": application,
        "routing": "switched members",
        "members": [
            {
                "cluster": "" if one.foreign else one.value,
                "identifier": one.records[0].identifier,
                "targets": list(one.records[0].targets),
                "weight": None,
                "share": None,
                "role": _describe_state(held, one.value, known=one.foreign or not zone.memory.unknown),
            }
            for one in members
            if held is not None
        ],
        "policy": None if why or application else line,
        "reason": why,
        "next": zone.warnings(held, boards) if held is not None else [],
        "terraform": {"resource": resource, "line": f"lifecycle {{ ignore_changes = [{attributes}] }}"}
        if resource and not why
        else None,
    }


def _describe_state(held: RecordSet, value: str, *, known: bool) -> str:
    """Describes a pool's or control's state. `known`: the store's record of failover's changes is available."""
    now = "on" if held.weight_of(value) else "off"
    if held.has_dials and 0 < held.weight_of(value) < FULL_WEIGHT:
        now = f"on at {held.weight_of(value):g} %"
    if not known:
        return f"{now}, unknown by whom"
    if baseline := next((one for one in held.resting if one.value == value), None):
        return f"switched back {now} by somebody" if baseline.overwritten else f"switched {now} by failover"
    return now if now != "on" else "standby" if held.is_standby(value) else ""


async def selftest_switch(policy: Policy, entry: Zone, acting: DNSZone | None, documents: Documents) -> Row:
    """Test that the switch can be read and written, and return the results in the format of `zone_selftest.selftest`.

    `acting` is the running controller's client for the zone. Without it, a new client is opened, which reads the store through
    `documents`. Raises TargetError if the members cannot be listed.
    """
    if isinstance(acting, SwitchZone):
        results = await _test_assumptions(policy, acting)
    else:
        zone = SwitchZone(entry, mono=time.monotonic)
        zone.follow(policy)
        zone.memory.documents = documents
        try:
            results = await _test_assumptions(policy, zone)
        finally:
            await zone.close()
    return {
        "zone": entry.name,
        "scratch": "",
        "left_over": 0,
        "passed": all(result in ("holds", "skipped") for _, result, _ in results),
        "results": [
            {"assumption": what, "result": result, "seconds": None, "detail": without_name(said, entry.name)}
            for what, result, said in results
        ],
    }


async def _test_assumptions(policy: Policy, zone: SwitchZone) -> list[tuple[str, str, str]]:
    """Run the tests, and return (what was tested, result, detail) for each."""
    state = await zone.read(zone_names(policy.applications, zone.name)[0], ())
    members, ways = sum(len(one.values) for one in state.record_sets), await zone.check_api_endpoints()
    problems = "; ".join(
        one.sentence for one in name_problems(policy, state, private=True) if not one.warning
    )
    return [
        ("pools, endpoints or controls can be listed", "holds", counted(members, "member")),
        ("each DNS name's traffic can be moved", "fails" if problems else "holds", problems),
        *((f"endpoint {way} answers", "fails" if why else "holds", why) for way, why in ways.items()),
        ("a write is accepted", *await _test_write(zone, [one.name for one in state.record_sets])),
        ("traffic to a cluster can be turned off and on", "skipped", UNTRIED),
    ]


async def _test_write(zone: SwitchZone, names: Sequence[str]) -> tuple[str, str]:
    """Send a write that leaves the routing unchanged, and return (result, detail)."""
    try:
        touched = sum([await zone.touch(name) for name in names])
    except (LocalFault, Rejected, NotFound) as error:
        return "fails", str(error)
    except TargetError as error:
        return "unknown", str(error)
    if not touched:
        return (
            "unknown",
            (
                "no write was tested, because the policy does not let failover route any cluster's traffic "
                "in this zone yet: `failover dns discover` prints the line to add"
            ),
        )
    return "holds", f"wrote {zone.vendor.touched}; routing is unchanged"
