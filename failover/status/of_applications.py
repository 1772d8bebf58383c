"""Derives the conditions (findings) that `failover status` reports about applications and scheduled jobs.

They cover replica problems, missed `survives` objectives, and drift from the desired state, which the status calls
`differences`. A "dead address" is drift in which DNS sends clients to a cluster that does not serve them. In all functions,
`found` lists the current outages.
"""

import re
from collections.abc import Iterator

from failover.model.autoscaler_names import IDLING_REMEDY, KEDA
from failover.model.owned_names import no_dns_warning
from failover.model.schedule import CHECKS
from failover.model.text import counted
from failover.model.values import replace
from failover.status.condition import DEFAULT, Condition, Rank, Severity, Shown
from failover.status.document import (
    ApplicationRow,
    DifferenceRow,
    ScheduleRow,
    StarvedRow,
    Status,
    UnknownJobResult,
    ZoneRow,
)
from failover.status.of_controllers import grant_commands
from failover.status.older_statuses import is_dropped
from failover.status.outages import UNFINISHED_STATES, OutagePlace
from failover.status.shortage_remedies import FIXED_BY_SYNC, is_changing_replicas, shed_note, shortage_remedy
from failover.status.times import seconds_of
from failover.status.waiting import waiting_notes

PAGE, WARN, INFO = Severity.PAGE, Severity.WARN, Severity.INFO
FAILING_S = 20.0
"""How long a cluster in DNS may have no ready replica before a page. A normal restart takes less time."""
PAGE_WHEN_LASTING = ("no-replicas", "workload-not-started", "writer-runs-twice")
"""Drift codes that page only after `FAILING_S`. Clusters are read at different moments, so a manual change can briefly look like
them.
"""
OUTAGE_RUN_KINDS = frozenset({"preparation", "steering", "evacuation"})
MISSED_JOB_PAGES_S = 900.0
"""How long a scheduled drain, failback, rebalancing or deploy pages after it failed or was missed. Then it warns."""
DRIFT_SHOWN_MAX = 5
STOP_REVERTS = "First stop the tool from resetting replica counts; `failover validate --live` says how."
_FIRST_CLAUSE_ENDS = re.compile(r"; |(?<=steered): |(?<=be changed): |\. (?![a-z]|(?:A|AAAA|CNAME) )")
"""Finds the end of a message's first clause, ignoring the trailing dot of a DNS name."""


def drift_conditions(status: Status, found: list[OutagePlace]) -> Iterator[Condition]:
    """Yields the drift conditions. Dead addresses give one condition per cluster, however many DNS names contain them.

    For a lost cluster, the outage condition reports the rest.
    """
    differences, lost = (
        status.get("differences", ()),
        {name: one for one in found if not one.application for name in one.clusters},
    )
    yield from (
        _delayed_page_condition(status, one) for one in differences if one["code"] in PAGE_WHEN_LASTING
    )
    differences = [one for one in differences if one["code"] not in PAGE_WHEN_LASTING]
    dead: dict[str, list[DifferenceRow]] = {}
    for one in sorted(differences, key=lambda one: not is_dropped(one)):
        for cluster in one["failing"]:
            dead.setdefault(cluster, []).append(one)
    failures = (one for row in status["applications"] for one in row.get("failures", ()))
    long_empty = {one["cluster"] for one in failures if one["cause"] == "no-replica" and one["lasting"]}
    new = {one["name"] for one in status["applications"] if one.get("first_deploy")}
    for cluster, (first, *others) in dead.items():
        outage = lost.get(cluster)
        lasting = outage is not None or seconds_of(status["at"]) - seconds_of(first["since"]) >= FAILING_S
        lasting |= cluster in long_empty
        lasting &= not new.issuperset(one["application"] for one in (first, *others))
        moving = outage is not None and outage.run is not None and outage.run["state"] in UNFINISHED_STATES
        own = outage is None or (outage.run is not None and not moving and not status["refusals"])
        sentence = first["sentence"] + (
            f"; clients are also sent to cluster {cluster} by {counted(len(others), 'more DNS name')}"
            if others
            else ""
        )
        yield Condition.of(
            "dead-address",
            cluster,
            severity=DEFAULT if lasting and not moving else WARN,
            sentence=f"{sentence}.",
            since=first["since"],
            commands=tuple(dict.fromkeys(one["command"] for one in (first, *others)))[:DRIFT_SHOWN_MAX],
            shown=DEFAULT if own or is_dropped(first) else Shown.NOWHERE,
            rank=Rank.NONE if outage is not None else DEFAULT,
            summary=sentence,
        )
    rest = [one for one in differences if not one["failing"]]
    for number, one in enumerate(rest, 1):
        last = number == DRIFT_SHOWN_MAX < len(rest)
        more = (
            f" Run `failover sync --dry-run` to see the remaining drift ({len(rest) - number} more)."
            if last
            else ""
        )
        yield Condition.of(
            one["code"],
            one["subject"],
            severity=WARN if one["code"] == "member-on" and _only_awaits_failback(status, one) else DEFAULT,
            sentence=f"{one['sentence']}.{more}",
            since=one["since"],
            commands=(_drift_command(status, one),),
            shown=DEFAULT if number <= DRIFT_SHOWN_MAX else Shown.NOWHERE,
            summary=_FIRST_CLAUSE_ENDS.split(one["sentence"])[0],
        )


def _drift_command(status: Status, difference: DifferenceRow) -> str:
    """Returns the command that ends the drift. A first deploy gets `--grant` if permissions are known to be missing."""
    lacks = (lack for one in status.get("controllers", ()) for lack in one.get("lacks", ()))
    grants = grant_commands(lacks) if difference["code"] == "not-deployed" else {}
    return grants.get(difference["application"], difference["command"])


def _only_awaits_failback(status: Status, difference: DifferenceRow) -> bool:
    """Whether all clusters that the application left serve again. A drained cluster does not count before its failback."""
    serving = {one["name"] for one in status["clusters"] if one["serves"]}
    moves = [one for one in status.get("moves", ()) if difference["application"] in one["applications"]]
    returning = len(serving) == len(status["clusters"]) and any(
        (run["run_kind"], run["state"]) == ("failback", "running")
        and difference["application"] in run["applications"]
        for run in status["runs"]
    )
    return returning or (
        bool(moves)
        and all(one["run_kind"] != "drain" and serving.issuperset(one["clusters"]) for one in moves)
    )


def _delayed_page_condition(status: Status, difference: DifferenceRow) -> Condition:
    """Returns a drift condition that pages only after `FAILING_S`, and only once newer inventories have confirmed the drift."""
    since = seconds_of(difference["since"])
    confirmed = all(
        seconds_of(one["inventory_at"]) > since for one in status["clusters"] if one["inventory_fresh"]
    )
    lasting = confirmed and seconds_of(status["at"]) - since >= FAILING_S
    return Condition.of(
        difference["code"],
        difference["subject"],
        severity=DEFAULT if lasting else WARN,
        sentence=f"{difference['sentence']}.",
        since=difference["since"],
        commands=(difference["command"],),
        summary=_FIRST_CLAUSE_ENDS.split(difference["sentence"])[0],
    )


def _withheld_conditions(zone: ZoneRow, serving: set[tuple[str, str]]) -> Iterator[Condition]:
    """Reports where the provider's health checks disagree with the vantages. `serving`: pairs of a DNS name and a cluster."""
    found = serving.intersection((one["name"], one["cluster"]) for one in zone["withheld"])
    explained = {one["name"] for one in zone.get("fallbacks", ())}
    for name in sorted({name for name, _ in found} - explained):
        clusters = ", ".join(sorted(cluster for of, cluster in found if of == name))
        yield Condition.of(
            "withheld",
            f"{zone['name']}/{name}",
            sentence=f"DNS answers for {name} leave out {clusters}, where probes pass, so the other clusters get more "
            "clients. Inspect the DNS provider's health checks and load balancers for the missing routing records.",
            name=name,
            clusters=clusters,
        )


def unmanaged_traffic_conditions(status: Status) -> Iterator[Condition]:
    """Reports traffic outside failover's control: to a disabled routing record, or of a moved application without DNS names."""
    places = [
        (record["name"], place)
        for item in status["applications"]
        for record in item["records"]
        for place in item["clusters"]
    ]
    for zone in status["zones"]:
        if zone.get("withheld"):
            yield from _withheld_conditions(
                zone, {(name, one["cluster"]) for name, one in places if one["serves"] and one["ready"]}
            )
        for one in zone.get("fallbacks", ()):
            there = [
                place for name, place in places if (name, place["cluster"]) == (one["name"], one["cluster"])
            ]
            fails = any(not place["serves"] or place["ready"] == 0 for place in there)
            yield Condition.of(
                "still-answered",
                f"{zone['name']}/{one['name']}/{one['cluster']}",
                severity=DEFAULT if fails else WARN,
                sentence=f"{one['sentence']}. While DNS still sends clients to cluster {one['cluster']}, "
                "failover does not stop replicas in that cluster. Inspect the health checks and load "
                "balancers of the other clusters' routing records.",
                rank=DEFAULT if fails else Rank.DIFFERENCE,
                name=one["name"],
                cluster=one["cluster"],
            )
    unnamed = {item["name"] for item in status["applications"] if not item["records"]}
    for name in sorted(
        unnamed.intersection(one for move in status.get("moves", ()) for one in move["applications"])
    ):
        yield Condition.of("no-names", name, sentence=no_dns_warning(name))


def reverted_scale_conditions(status: Status, found: list[OutagePlace]) -> Iterator[Condition]:
    """Reports replica counts that a run set and somebody else reverted. Reverted replacement replicas need an operator."""
    lost = any(not one.idle for one in found)
    answers = list(_outage_response_runs(status)) if lost else []
    rows = [
        (cluster, number, text)
        for cluster in status["clusters"]
        for number, text in enumerate(cluster.get("taken_back", []), 1)
    ]
    needed = [
        text for cluster, _, text in rows if cluster["serves"] and any(name in text for name in answers)
    ]
    short = reverted_applications(status)
    remedy = (
        STOP_REVERTS
        if short
        else "If that was a mistake, correct the count where it was set, for example in Git or with `kubectl scale`."
    )
    for cluster, number, text in rows:
        sentence, task = text, bool(needed) and text is needed[0]
        if task:
            more = f" (and {len(needed) - 1} more like it)" if needed[1:] else ""
            advice = f"{IDLING_REMEDY}." if text.startswith(f"{KEDA} ") else remedy
            sentence += f"{more}. The removed replicas replaced those lost in the outage. {advice}"
        yield Condition.of(
            "set-back",
            f"{cluster['name']}/{number}",
            severity=DEFAULT if text in needed else INFO,
            sentence=sentence,
            commands=sync_after_revert(status, short) if task else (),
            shown=Shown.TASK if task else DEFAULT,
        )


def reverted_applications(status: Status) -> list[str]:
    """The applications that lack replacement replicas because a delivery tool has removed them."""
    rows = status["applications"]
    return [one["name"] for one in rows if (desired := one.get("intended")) and desired.get("reverted")]


def sync_after_revert(status: Status, names: list[str]) -> tuple[str, ...]:
    """The commands that restore reverted replicas. An application that was never moved needs its evacuation instead."""
    offered = {one["command"] for one in status.get("differences", ()) if one["code"] in FIXED_BY_SYNC}
    return tuple(one for name in names if (one := f"failover sync {name}") in offered)[:DRIFT_SHOWN_MAX]


def _outage_response_runs(status: Status) -> Iterator[str]:
    """Yields the ids of runs that responded to an outage, unless their domain has failed back since."""
    returned = set()
    for run in reversed(status["runs"]):
        if (run["run_kind"], run["state"]) == ("failback", "done"):
            returned.add(run["domain"])
        elif run["run_kind"] in OUTAGE_RUN_KINDS and run["domain"] not in returned:
            yield run["id"]


def replica_conditions(status: Status) -> Iterator[Condition]:
    """Replicas that are not ready, cannot start, or are too few for the clients of their cluster."""
    running = is_changing_replicas(status)
    for item in status["applications"]:
        name = item["name"]
        if item["ready"] < item["wanted"] and not running:
            yield Condition.of(
                "not-ready",
                name,
                commands=(f"failover explain {name}",),
                doing=shed_note(item),
                ready=item["ready"],
                wanted=item["wanted"],
            )
        desired = item.get("intended")
        if starved := desired.get("starved") if desired else None:
            yield _shortage_condition(status, item, starved, running=running)
        elif (lopsided := desired.get("lopsided") if desired else None) and not running:
            places = ", ".join(f"{one['cluster']} ({one['ready']} of {one['needed']})" for one in lopsided)
            yield Condition.of(
                "uneven",
                name,
                severity=INFO,
                sentence=f"application {name} runs fewer replicas in {places} than the share of DNS traffic calls for; `failover "
                f"rebalance --application {name}` redistributes the replicas according to the placement",
                shown=Shown.NOTE,
                summary="",
                rank=Rank.NONE,
            )
        for number, text in enumerate(desired.get("unclear", ()) if desired else (), 1):
            yield Condition.of("unclear-replicas", f"{name}/{number}", sentence=text)
        for number, text in enumerate(waiting_notes([item]), 1):
            yield Condition.of("cannot-start", f"{name}/{number}", sentence=text)
    for row in status.get("owed", ()):
        yield Condition.of("owed", f"{row['application']}@{row['cluster']}", sentence=row["sentence"])


def _shortage_condition(
    status: Status, item: ApplicationRow, starved: list[StarvedRow], *, running: bool
) -> Condition:
    """Returns the condition for clusters with too few replicas."""
    name = item["name"]
    advice, command = shortage_remedy(status, item) or (
        " In each listed cluster, find out why replicas are not ready, or free up capacity:",
        f"failover explain {name}",
    )
    uneven = Condition.of(
        "uneven",
        name,
        severity=PAGE if any(one["stuck"] for one in starved) and not running else DEFAULT,
        commands=(command,),
        places=", ".join(f"{one['cluster']} ({one['ready']} of {one['needed']})" for one in starved),
    )
    return replace(uneven, sentence=f"{uneven.summary}.{advice}")


def _failed_back_since(status: Status, at: str | None) -> bool:
    ends = (run["closed_at"] for run in status["runs"] if run["run_kind"] == "failback")
    return any(seconds_of(end) > seconds_of(at) for end in ends)


def _is_result_outdated(status: Status, job: ScheduleRow) -> bool:
    """Whether a scheduled job's result is no longer relevant.

    The scheduler repeats a check until it passes, so a missed check needs no operator. Suspended jobs and jobs that change the
    fleet are not repeated.
    """
    if job["next"] == "suspended" or (job["job"] in CHECKS and job["result"] == UnknownJobResult.MISSED):
        return True
    changes = job["job"] not in CHECKS and job["result"] in (UnknownJobResult.FAILED, UnknownJobResult.MISSED)
    return changes and abs(seconds_of(status["at"]) - seconds_of(job.get("at"))) >= MISSED_JOB_PAGES_S


def survival_and_job_conditions(status: Status, found: list[OutagePlace]) -> Iterator[Condition]:
    """Reports `survives` objectives that the loss of a domain would miss, and scheduled jobs that did not succeed."""
    asked = status.get("survivability") or {}
    outdated = _failed_back_since(status, asked.get("at"))
    # Failing clients have a page of their own, which ends with its cause.
    only_checks = all(item.get("by_check") for item in asked.get("broken", ()))
    for key, verb, severity in (
        ("broken", "would not survive", INFO if outdated else WARN if only_checks else DEFAULT),
        ("unshown", "may not survive", INFO),
    ):
        told = [f"{item['application']} {verb} the loss of {item['domain']}" for item in asked.get(key, ())]
        more = f"; and {len(told) - 3} more" if len(told) > 3 else ""
        if told:
            when = "As checked before the failback: " if outdated else ""
            sentence = f"{when}{'; '.join(told[:3])}{more} (`failover survivability`)"
            yield Condition.of(
                "promise",
                key,
                severity=severity,
                sentence=sentence,
                since=asked.get("at"),
                commands=("failover survivability",),
            )
    for item in status["schedules"]:
        if (result := item["result"]) and result != "done":
            sentence = (
                f"schedule {item['name']}: {result}{': ' + item['sentence'] if item['sentence'] else ''}"
            )
            away = bool(found or status.get("moves")) or _failed_back_since(status, item.get("at"))
            # A guard has refused it, a time window tries again by itself, or a region was away.
            excused = result in (UnknownJobResult.REFUSED, UnknownJobResult.WAITS) or away
            excused |= _is_result_outdated(status, item)
            severity = INFO if not result.startswith("unknown") else WARN if excused else DEFAULT
            yield Condition.of(
                "schedule", item["name"], severity=severity, sentence=sentence, since=item.get("at")
            )
