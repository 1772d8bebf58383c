"""Folds causes and failing clients into incidents. Pure: the status carries the time.

A cause that pages or hurts clients opens an incident, or joins a recent one about the same applications or regions.
Incidents never merge or split. `incident_ends.py` says when one is over.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from itertools import count
from math import inf

from failover.model.service import FailureCause
from failover.model.team_steps import application_of_part
from failover.status.causes import IncidentCause
from failover.status.condition import Severity
from failover.status.document import Status
from failover.status.incident_causes import recorded_causes
from failover.status.incident_ends import (
    CALM_MIN_S,
    OUTAGE_CODES,
    ClientFailure,
    as_ended,
    has_failed_back,
    with_end,
)
from failover.status.incident_rows import INCIDENT_PREFIX, HurtApplicationRow, IncidentRow
from failover.status.times import seconds_of

JOINS_WITHIN_S = 600.0
"""A region may stay lost for days. A fault this long after the last harm or new cause is another incident."""
ENDED_MAX = {True: 15, False: 5}
"""How many ended incidents are kept, by whether they hurt clients."""
RUNS_MAX, HURT_MAX = 100, 100


def fold_incidents(
    incidents: Sequence[IncidentRow], causes: Sequence[IncidentCause], status: Status
) -> list[IncidentRow]:
    """Returns the incidents as of this status, oldest first. The given rows stay unchanged."""
    rows = {one["id"]: one for one in incidents}
    current = {one["id"]: list[IncidentCause]() for one in incidents if not one["ended_at"]}
    if not causes and not current:
        return list(incidents)
    failures = _failures_by_cause(causes, status)
    serious = {one.key for one in causes if one.severity is Severity.PAGE or one.key in failures}
    faults = _new_faults(causes, serious, [rows[name] for name in current])
    for row in incidents:
        if not row["ended_at"] and _is_superseded(row, faults, status):
            rows[row["id"]] = as_ended(row, status["at"])
            del current[row["id"]]
    known = _incidents_by_cause([rows[name] for name in current], status["at"])
    for cause in sorted(causes, key=lambda one: (one.key not in known, one.key not in serious)):
        related = (name for name in reversed(current) if _joins(cause, rows[name], current[name], status))
        name = known.get(cause.key) or next(related, None)
        if cause.key in serious and name is None:
            name = _new_id(status, rows)
            rows[name], current[name] = _opened(name, cause, failures.get(cause.key, ()), status), []
        if name is not None and (
            cause.key in serious
            or cause.key in known
            or any(one.blocked_by == cause.key for one in current[name])
            or seconds_of(cause.since) >= seconds_of(rows[name]["began_at"])
        ):
            current[name].append(cause)
    for name, own in current.items():
        hurt = [one for cause in own for one in failures.get(cause.key, ())]
        hurt += (one for one in failures.get("", ()) if one.application["name"] in rows[name]["applications"])
        row = _with_causes(_with_clients(rows[name], hurt, status), own, serious, status)
        rows[name] = with_end(rows[name], _with_runs(row, status), own, hurt, status)
    return _without_oldest(list(rows.values()))


def _new_faults(
    causes: Sequence[IncidentCause], serious: set[str], incidents: Sequence[IncidentRow]
) -> list[IncidentCause]:
    lasting = {key for incident in incidents for key in _lasting_faults(incident)}
    faults = (cause for cause in causes if cause.key in serious or cause.lead.code in OUTAGE_CODES)
    return [fault for fault in faults if fault.key not in lasting]


def _lasting_faults(row: IncidentRow) -> list[str]:
    return [cause["key"] for cause in row["causes"] if not (cause["until"] or cause.get("minor"))]


def _is_superseded(row: IncidentRow, faults: Sequence[IncidentCause], status: Status) -> bool:
    """Whether a fault follows the incident's failback. Left open, the incident would share that fault's harm and runs."""
    # The first failed probes of the new fault interrupt the quiet, before any verdict names it.
    is_over = row["quiet_since"] or not (row["hurts"] or _lasting_faults(row) or status.get("moves"))
    if not is_over or not has_failed_back(row, status):
        return False
    keys, applications = {cause["key"] for cause in row["causes"]}, set(row["applications"])
    return any(fault.key in keys or applications.intersection(fault.applications) for fault in faults)


def _incidents_by_cause(incidents: Sequence[IncidentRow], at: str) -> dict[str, str]:
    """The incident of each cause that lasts, or has ended so recently that its return is a relapse."""
    ends = [
        (seconds_of(cause["until"]) if cause["until"] else inf, cause["key"], incident["id"])
        for incident in incidents
        for cause in incident["causes"]
    ]
    return {key: name for end_s, key, name in sorted(ends) if seconds_of(at) - end_s <= JOINS_WITHIN_S}


def _without_oldest(rows: Sequence[IncidentRow]) -> list[IncidentRow]:
    ended = sorted((one for one in rows if one["ended_at"]), key=lambda one: seconds_of(one["ended_at"]))
    dropped = set[str]()
    for hurt, kept in ENDED_MAX.items():
        dropped.update([one["id"] for one in ended if bool(one["failed_from"]) is hurt][:-kept])
    return [one for one in rows if one["id"] not in dropped]


def _failures_by_cause(causes: Sequence[IncidentCause], status: Status) -> dict[str, list[ClientFailure]]:
    """Gives each failure to the cause that explains it best, or to the key "" if none does."""
    found = defaultdict(list)
    failing = [one for one in status["applications"] if one.get("failures")]
    reported = {
        one.subject: cause.key
        for cause in (causes if failing else ())
        for one in (cause.lead, *cause.symptoms)
        if one.code == "clients-fail"
    }
    for application in failing:
        name = application["name"]
        for failure in application["failures"]:
            there = (
                one.key for one in causes if failure["cluster"] in one.clusters and name in one.applications
            )
            keys = (next(there, ""), reported.get(name, ""))
            first, second = keys if failure["cause"] in ("verdict", "no-replica") else keys[::-1]
            paging = (one.key for one in causes if one.severity is Severity.PAGE and name in one.applications)
            found[first or second or next(paging, "")].append(ClientFailure(application, failure))
    return dict(found)


def _joins(cause: IncidentCause, row: IncidentRow, own: Sequence[IncidentCause], status: Status) -> bool:
    times = (row["failed_until"], row["quiet_since"], *(one["since"] for one in row["causes"]))
    idle_s = seconds_of(status["at"]) - max(map(seconds_of, times))
    if row["causes"] and not row["hurts"] and idle_s > JOINS_WITHIN_S:
        return False
    if row["quiet_since"] and has_failed_back(row, status):
        return False  # a person has declared that trouble over
    if cause.regions and not own and _lasting_faults(row) == ["frozen"] and not row["regions"]:
        return True  # a freeze can precede the verdicts that explain it, and names no place
    applications = set(row["applications"]).union(*(one.applications for one in own))
    regions = set(row["regions"]).union(*(one.regions for one in own))
    if cause.applications and applications:  # two bad releases share their regions, and nothing else
        return not applications.isdisjoint(cause.applications)
    return not regions.isdisjoint(cause.regions)


def _new_id(status: Status, taken: Mapping[str, IncidentRow]) -> str:
    stamp = datetime.fromtimestamp(seconds_of(status["at"]), UTC).strftime(f"{INCIDENT_PREFIX}%m%d-%H%M%S")
    names = (f"{stamp}-{number}" if number > 1 else stamp for number in count(1))
    return next(name for name in names if name not in taken)


def _opened(name: str, cause: IncidentCause, hurt: Sequence[ClientFailure], status: Status) -> IncidentRow:
    return IncidentRow(
        id=name,
        began_at=status["at"] if hurt else _earliest(cause.since, status["at"]),
        failed_from=None,
        failed_until=None,
        ended_at=None,
        hurts=False,
        moved=False,
        lasting=False,
        quiet_since=None,
        calm_s=CALM_MIN_S,
        relapses=0,
        causes=[],
        applications=[],
        clients=[],
        regions=[],
        runs=[],
    )


def _earliest(*times: str | None) -> str:
    return min(filter(None, times), key=seconds_of)


def _with_causes(
    row: IncidentRow, causes: Sequence[IncidentCause], serious: set[str], status: Status
) -> IncidentRow:
    named = (one.applications for one in causes if one.severity is Severity.PAGE)
    return {
        **row,
        "causes": recorded_causes(row, causes, serious, status),
        "applications": sorted(set(row["applications"]).union(*named)),
    }


def _with_clients(row: IncidentRow, hurt: Sequence[ClientFailure], status: Status) -> IncidentRow:
    if not hurt:
        return without_harm(row, status["at"])
    clients = _client_rows(row, hurt, status)
    first = row["failed_from"] or _earliest(*(one["since"] for one in clients))
    clusters = {one.failure["cluster"] for one in hurt}
    regions = (one["region"] for one in status["clusters"] if one["name"] in clusters)
    return {
        **row,
        "began_at": _earliest(row["began_at"], first),
        "failed_from": first,
        "failed_until": None,
        "clients": clients[:HURT_MAX],
        "hurts": True,
        "moved": all(one.failure["cause"] == FailureCause.OLD_ANSWERS for one in hurt),
        "lasting": any(one.failure["lasting"] for one in hurt),
        "applications": sorted({*row["applications"], *(one.application["name"] for one in hurt)}),
        "regions": sorted({*row["regions"], *regions}),
    }


def _client_rows(row: IncidentRow, hurt: Sequence[ClientFailure], status: Status) -> list[HurtApplicationRow]:
    listed = {clients["application"]: clients for clients in _served_again(row, status["at"])}
    objectives = status["drills"]["promises"] if "drills" in status else ()
    rtos = {
        objective["name"]: objective["promised_s"] for objective in objectives if objective["kind"] == "rto"
    }
    for application, failure in hurt:
        name, start = application["name"], application.get("failing_since") or failure["since"]
        clients = listed.setdefault(name, HurtApplicationRow(application=name, since=start, until=None))
        clients["until"] = None
        if rto_s := rtos.get(name):
            failing_s = round(seconds_of(status["at"]) - seconds_of(start), 1)
            clients["rto_s"], clients["longest_s"] = rto_s, max(failing_s, clients.get("longest_s", 0.0))
    return list(listed.values())


def _served_again(row: IncidentRow, at: str) -> list[HurtApplicationRow]:
    return [{**clients, "until": clients["until"] or at} for clients in row["clients"]]


def without_harm(row: IncidentRow, at: str) -> IncidentRow:
    """The incident once no client is seen to fail after `at`."""
    if not row["hurts"]:
        return row
    return {
        **row,
        "hurts": False,
        "moved": False,
        "lasting": False,
        "failed_until": at,
        "clients": _served_again(row, at),
    }


def _with_runs(row: IncidentRow, status: Status) -> IncidentRow:
    """Adds the runs that have changed its applications since it began. Of too many, the first and the last stay."""
    began, applications = seconds_of(row["began_at"]), set(row["applications"])
    new = (
        one["id"]
        for one in status["runs"]
        if seconds_of(one["closed_at"] or status["at"]) >= began
        and not applications.isdisjoint(map(application_of_part, one["applications"]))
    )
    runs = list(dict.fromkeys((*row["runs"], *new)))
    del runs[RUNS_MAX // 2 : -RUNS_MAX // 2]
    return {**row, "runs": runs}
