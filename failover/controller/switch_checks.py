"""`dns discover` and `dns selftest` at a switch. Both only read: a switch has no scratch members."""

import time
from typing import Any

from failover.controller.name_checks import name_problems
from failover.controller.state.observed import zone_names
from failover.dnszones.switches.memory import Memory
from failover.dnszones.switches.port import ANY_NAME
from failover.dnszones.switches.zone import SwitchZone
from failover.model.policy import Policy
from failover.model.records import RecordSet
from failover.model.text import counted, without_name
from failover.model.zones import Zone

Row = dict[str, Any]

UNTRIED = "a switch has no scratch members, so this and the right to do it are tried only by `failover drill`"


async def discover_switch(policy: Policy, zone: SwitchZone) -> Row:
    """As `zone_discovery.discover`. A board that knows no name, and has none in the policy, stands under the apex."""
    boards, entry = await zone.boards(Memory()), zone.entry
    written = {
        one.name: item.name for item in policy.applications for one in item.dns if one.zone == zone.name
    }
    names = {*written, *boards} - {ANY_NAME} or ({entry.apex} if boards else set())
    rows = [
        _row(policy, zone, name, zone.record_set(name, boards, Memory()), written.get(name, ""))
        for name in sorted(names)
    ]
    notes = []
    if zone.vendor.by_name:
        controls = ", ".join(
            f"{one.name} ({'on' if one.on else 'off'})" for one in boards[ANY_NAME].positions
        )
        notes.append(
            f"routing controls: {controls or 'none'}. Name those that are not called as their clusters by "
            "`steer: {CLUSTER: CONTROL}`"
        )
    if ANY_NAME in boards and not written:
        notes.append(
            f"{entry.provider} does not know the name that clients ask for: write it in the place of {entry.apex}"
        )
    return {"zone": zone.name, "provider": entry.provider, "names": rows, "others": [], "notes": notes}


def _row(policy: Policy, zone: SwitchZone, name: str, held: RecordSet | None, application: str) -> Row:
    why = held.unwritable if held is not None else f"{name} has no members at {zone.entry.provider}"
    members = held.members if held is not None else ()
    clusters = [one.value for one in members if not one.foreign]
    line: Row = {
        "name": name.rstrip("."),
        "zone": zone.name,
        "steer": True if clusters else {"CLUSTER": "MEMBER"},
    }
    line |= {"clusters": clusters} if 0 < len(clusters) < len(policy.fleet.clusters) else {}
    resource, attributes = zone.vendor.terraform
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
                "role": "off"
                if not held.weight_of(one.value)
                else "standby"
                if held.is_standby(one.value)
                else "",
            }
            for one in members
            if held is not None
        ],
        "policy": None if why or application else line,
        "reason": why,
        "next": [],
        "terraform": {"resource": resource, "line": f"lifecycle {{ ignore_changes = [{attributes}] }}"}
        if resource and not why
        else None,
    }


async def selftest_switch(policy: Policy, entry: Zone) -> Row:
    """As `zone_selftest.selftest`. Raises TargetError if the members cannot be listed."""
    zone = SwitchZone(entry, mono=time.monotonic)
    zone.follow(policy)
    try:
        state = await zone.read(zone_names(policy.applications, entry.name)[0], ())
        ways = await zone.spare_ways()
    finally:
        await zone.close()
    problems = "; ".join(
        one.sentence for one in name_problems(policy, state, private=True) if not one.warning
    )
    results = [
        (
            "the members are listed",
            "holds",
            counted(sum(len(one.values) for one in state.record_sets), "member"),
        ),
        ("each name can be steered", "fails" if problems else "holds", problems),
        *((f"endpoint {way} answers", "fails" if why else "holds", why) for way, why in ways.items()),
        ("a member goes off and on", "skipped", UNTRIED),
    ]
    return {
        "zone": entry.name,
        "scratch": "",
        "left_over": 0,
        "passed": all(result != "fails" for _, result, _ in results),
        "results": [
            {"assumption": what, "result": result, "seconds": None, "detail": without_name(said, entry.name)}
            for what, result, said in results
        ],
    }
