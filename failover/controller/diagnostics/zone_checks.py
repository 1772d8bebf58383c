"""Collects the data for `failover dns status` and `failover dns verify`.

`dns status` reads each zone at its provider, and `dns verify` also asks each name server. Both report drift: records that
differ from what `failover` last wrote according to its journal, for example after an edit by hand.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from failover.controller.clock import SystemClock
from failover.controller.diagnostics.name_checks import as_served_by, name_problems
from failover.controller.state.observed import zone_names
from failover.controller.state.quotas import quota_row
from failover.controller.watches.drift import find_dns_drift
from failover.dnszones import open_zones
from failover.dnszones.readback.delegation import Delegation, servers_of
from failover.dnszones.switches.baselines import Documents
from failover.dnszones.switches.zone import SwitchZone
from failover.model.codec import to_plain
from failover.model.errors import TargetError, UsageError
from failover.model.ids import ZoneName
from failover.model.journal import Run
from failover.model.policy import Policy
from failover.model.ports import DNSZone
from failover.model.records import RecordSet, ZoneState, label_of
from failover.model.served_records import with_served_records
from failover.model.values import value_type
from failover.model.zones import Zone

Drift = dict[ZoneName, tuple[str, ...]]


@value_type
class JournaledRuns:
    """Every run in the journal. `unknown`: why the journal could not be read, "" if it was; drift is then unknown, not absent."""

    runs: tuple[Run, ...] = ()
    unknown: str = ""


async def zone_status(
    policy: Policy, zones: Sequence[str], read_runs: Callable[[], JournaledRuns], documents: Documents
) -> list[dict[str, Any]]:
    """Return a `dns status` row for each zone, with its records, problems, quotas and drift."""
    decided = read_runs()
    found = await _query_zones(policy, chosen_zones(policy, zones), _status, documents)
    differing, drift = (
        _provider_mismatches(policy, found),
        drift_since(policy, _zone_states(found), decided, read_runs),
    )
    for row in found:
        row.pop("state")
        row |= {
            "differs": differing.get(row["zone"], []),
            "drift": list(drift.get(row["zone"], ())),
            "drift_unknown": decided.unknown,
        }
    return found


async def zone_verification(
    policy: Policy, zones: Sequence[str], read_runs: Callable[[], JournaledRuns], documents: Documents
) -> list[dict[str, Any]]:
    """Return a `dns verify` row for each zone, with its drift and the answers of its name servers and resolvers."""
    decided = read_runs()
    found = await _query_zones(policy, chosen_zones(policy, zones), _verify, documents)
    drift, lags = drift_since(policy, _zone_states(found), decided, read_runs), lags_of(decided.runs)
    for row in found:
        row.pop("state")
        row |= {"drift": list(drift.get(row["zone"], ())), "drift_unknown": decided.unknown}
        for item in (*row["servers"], *row["resolvers"]):
            item["lag_s"] = lags.get((row["zone"], item["server"]))
    return found


def _zone_states(found: Sequence[dict[str, Any]]) -> dict[ZoneName, ZoneState]:
    return {ZoneName(row["zone"]): row["state"] for row in found if row["state"] is not None}


async def _status(policy: Policy, entry: Zone, zone: DNSZone) -> dict[str, Any]:
    """Check and read one zone, and return its `dns status` row."""
    policy = await as_served_by(policy, zone)
    names, applications = zone_names(policy.applications, entry.name)
    problems = list(await zone.check(names))
    state: ZoneState | None = None
    try:
        state = await zone.read(names, applications)
    except TargetError as error:
        if not any(not item.warning for item in problems):
            problems = [*problems, *await zone.check(names)]
        said = f"could not be read: {error}"
        return _row(entry, zone, problems, state, applications) | {"unread": said}
    problems += name_problems(policy, state, private=zone.private)
    return _row(entry, zone, problems, state, applications) | {"quotas": await _quotas(zone)}


async def _quotas(zone: DNSZone) -> list[dict[str, Any]] | None:
    """The provider's quotas with their use; empty if it reports none. None if it does not answer: `zone.check` has reported that."""
    try:
        return [quota_row(item) for item in await zone.quotas()]
    except TargetError:
        return None


def _row(
    entry: Zone, zone: DNSZone, problems: Sequence[Any], state: ZoneState | None, applications: Sequence[str]
) -> dict[str, Any]:
    able = zone.capabilities
    can = ["weights"] if able.weights else ["shares by subset"]
    can += ["health checks"] if able.health_checked and entry.prepare else []
    return {
        "zone": str(entry.name),
        "provider": entry.provider,
        "apex": entry.apex,
        "can": "traffic on or off, best-effort fencing"
        if able.switch
        else ", ".join([*can, f"{able.atomic_names} DNS names per change"]),
        "applications": len(applications),
        "names": [to_plain(item) for item in state.record_sets] if state else [],
        "fences": [item.text for item in state.fences] if state else [],
        "switched": _describe_switched(state) if state and able.switch else [],
        "resting_unknown": zone.memory.unknown if isinstance(zone, SwitchZone) else "",
        "problems": [to_plain(item) for item in problems],
        "credentials_expire": entry.credentials_expire or None,
        "quotas": None if able.http_api else [],
        "state": state,
        "unread": "",
    }


def _describe_switched(state: ZoneState) -> list[str]:
    """Returns a sentence for each pool or routing control that failover has switched on or off."""
    return [
        f"{held.name}: failover has switched {one.value} {'off' if one.weight else 'on'}"
        + (", and somebody has switched it back" if one.overwritten else "")
        for held in state.record_sets
        for one in held.resting
    ]


def _provider_mismatches(policy: Policy, found: Sequence[dict[str, Any]]) -> dict[str, list[str]]:
    """By zone, a sentence for each name whose values differ from those at another provider of the same domain."""
    states = _zone_states(found)
    differing: dict[str, list[str]] = {}
    for application in with_served_records(policy, states).applications:
        for name in application.dns:
            state = states.get(name.zone)
            held = state.find(name.name, name.record_type) if state else None
            for other in application.dns:
                if (other.name, other.record_type) != (
                    name.name,
                    name.record_type,
                ) or other.zone <= name.zone:
                    continue
                if other.zone not in states or state is None:
                    continue
                theirs = states[other.zone].find(other.name, other.record_type)
                if _format_answers(theirs) != _format_answers(held):
                    sentence = (
                        f"{name.label} points to {_format_answers(held)} in this zone, but to {_format_answers(theirs)} at "
                        f"{other.zone}; `failover dns plan {name.zone}` and `failover dns plan {other.zone}` "
                        "show which zone matches the desired state"
                    )
                    differing.setdefault(name.zone, []).append(sentence)
    return differing


def _format_answers(held: RecordSet | None) -> str:
    return ", ".join(held.answered) if held is not None else "nothing"


async def _verify(policy: Policy, entry: Zone, zone: DNSZone) -> dict[str, Any]:
    """Read one zone, and check that its name servers and resolvers give the same records."""
    policy = await as_served_by(policy, zone)
    names, applications = zone_names(policy.applications, entry.name)
    row: dict[str, Any] = {
        "zone": str(entry.name),
        "servers": [],
        "resolvers": [],
        "sentences": [],
        "serial": None,
        "state": None,
    }
    try:
        state = await zone.read(names, applications)
        servers = await zone.verify(state.record_sets)
    except TargetError as error:
        return row | {
            "sentences": [f"could not be read, so the primary's records are unknown: {error}"],
            "effective": False,
        }
    missing = [
        f"{label_of(name, kind)} does not exist"
        for name, kind in names
        if (name, kind) not in {i.key for i in state.record_sets}
    ]
    resolvers = await zone.ask_resolvers(state.record_sets)
    delegation = Delegation() if zone.private else await servers_of(entry)
    missing += [one.sentence for one in await zone.fallbacks(state.record_sets) if not one.unknown]
    answered = [item for item in servers if item.answered]
    return row | {
        "state": state,
        "serial": state.serial or None,
        "servers": [to_plain(item) for item in servers],
        "resolvers": [to_plain(item) for item in resolvers],
        "sentences": [*missing, *delegation.problems],
        "effective": bool(answered) and all(item.matches for item in answered),
    }


def chosen_zones(policy: Policy, zones: Sequence[str]) -> list[Zone]:
    """Returns the named zones, or all zones if none is named. Raises UsageError for an unknown zone."""
    known = {str(zone.name): zone for zone in policy.zones}
    for name in zones:
        if name not in known:
            raise UsageError(f"there is no zone {name!r}; available zones: {', '.join(known) or 'none'}")
    return [known[name] for name in zones] or list(known.values())


async def _query_zones(
    policy: Policy, entries: Sequence[Zone], ask: Any, documents: Documents
) -> list[dict[str, Any]]:
    """Ask every zone at once, and close them. One that hangs holds up no other for longer than its timeouts."""
    opened = open_zones(policy, SystemClock(), documents=documents)
    try:
        return list(await asyncio.gather(*(ask(policy, entry, opened[entry.name]) for entry in entries)))
    finally:
        await asyncio.gather(*(zone.close() for zone in opened.values()))


def lags_of(runs: Iterable[Run]) -> dict[tuple[ZoneName, str], float]:
    """By zone and server: how many seconds after a change was acknowledged the server first served it, in the last run that checked."""
    found: dict[tuple[ZoneName, str], float] = {}
    seen = (
        verification
        for run in runs
        for progress in run.steps.values()
        if (verification := progress.verification) is not None
    )
    for verification in sorted(seen, key=lambda item: item.checked_at):
        for answer in verification.servers:
            if answer.lag_s is not None:
                found[verification.zone, answer.server] = answer.lag_s
    return found


def drift_since(
    policy: Policy,
    zones: Mapping[ZoneName, ZoneState],
    decided: JournaledRuns,
    again: Callable[[], JournaledRuns],
) -> Drift:
    """Return, by zone, a sentence for each record that differs from what runs wrote, or from the policy's TTL.

    `decided` holds the runs from before the zones were read. A run that ended meanwhile may explain a difference, so `again`
    rereads the journal, and only the differences found both times count.
    """
    policy = with_served_records(policy, zones)
    found = find_dns_drift(policy, decided.runs, zones)
    if not found or decided.unknown:
        return found
    now = find_dns_drift(policy, again().runs, zones)
    both = {
        zone: tuple(sentence for sentence in sentences if sentence in now.get(zone, ()))
        for zone, sentences in found.items()
    }
    return {zone: sentences for zone, sentences in both.items() if sentences}
