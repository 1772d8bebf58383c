"""Derives the conditions (findings) that `failover status` reports about the controller, its notifiers and its runs.

A run is the execution of one plan, such as the evacuation of `east`. It is reported while it runs, awaits approval or is
halted, and for a while after it ends incomplete. The controller is reported when automation cannot act, for example without a
leader or during a pause.
"""

from collections.abc import Iterable, Iterator

from failover.model.reasons import NEVER_OFFERED, OPEN_CONNECTIONS
from failover.model.text import capitalised, counted, run_kind_text
from failover.status.condition import DEFAULT, Condition, Rank, Severity
from failover.status.document import ApplicationRow, ClusterRow, PauseRow, RunRow, Status
from failover.status.of_etcd import local_copy_problem
from failover.status.of_volumes import RUNBOOK as VOLUMES_RUNBOOK
from failover.status.outages import MOVES_AWAY, UNFINISHED_STATES, domains_of
from failover.status.suspension_rows import (
    ADDRESS_RUN_KINDS,
)
from failover.status.table import UNLISTED_NOTICE
from failover.status.times import ago, is_current, seconds_of

PAGE, WARN, INFO = Severity.PAGE, Severity.WARN, Severity.INFO
PARTIAL_S = 900.0
"""How long a run that ended incomplete is reported, unless a later run covers its applications."""
INVENTORY_DELAY_S = 30.0
MANUAL_RUN_GRACE_S = 60.0
RESTORING_RUN_KINDS = ("evacuation", "steering", "sync", "deploy", "rebalance", "repair")
"""The kinds of run whose incomplete work shows up as missing replicas or drift."""
HARMLESS_IF_INCOMPLETE = ("failback", "prune", "deletion")
"""After an incomplete failback, clients are still served where they are. A prune or deletion only leaves objects behind."""
AWAITS_PROBES = ("warm-up", "stale-evidence", "still-serving")
"""A run halted by these rules needs no operator. If its cluster fails or has no verdict meanwhile, that pages separately."""
RESUME = ("failover resume",)


def paused_by(pause: PauseRow) -> str:
    """Describes a pause, for example `by ada@desk since 2026-01-01 16:49:03 UTC: drill`."""
    return f"by {pause['by']} since {pause['at'][:19].replace('T', ' ')} UTC{reason_suffix(pause)}"


def reason_suffix(said: PauseRow) -> str:
    """Returns a suffix such as `: maintenance` with the reason that the user gave, or "" if there is none."""
    return f": {said['reason']}" if said["reason"] else ""


def progress_of(run: RunRow) -> str:
    return f"{run['changes_done']} of {run['changes']} changes done"


def stale_sentence(status: Status, now: float) -> str:
    """Explains why the status is out of date, for example because no controller leads."""
    if local_copy_problem(status, now):
        return (
            "this controller cannot use etcd, so it cannot make changes. The status "
            f"below is from {ago(status['at'], now)} ago."
        )
    old = f"this status is {ago(status['at'], now)} old"
    if status.get("controller", "").startswith("acting"):
        return f"{old}. {status['leader'].get('holder')} is the leader, but is not updating the status."
    if pod := status["leader"].get("pod"):
        return f"{old} and no leader is known; inspect the pod {pod}."
    return f"{old} and no leader is known; start a controller with `failover run`."


def controller_conditions(status: Status, now: float) -> Iterator[Condition]:
    """Yields the conditions that hold automation back, such as a missing leader, a freeze or a pause."""
    if not is_current(status):
        sentence = stale_sentence(status, now)
        command = "failover runbook controller-dead" if status["leader"].get("pod") else "failover run"
        yield Condition.of(
            "no-controller",
            sentence=sentence,
            since=status["at"],
            commands=() if local_copy_problem(status, now) else (command,),
        )
    if status["doubt"]:
        yield Condition.of("doubt", sentence=f"JOURNAL UNVERIFIED: {status['doubt']}", commands=RESUME)
    if freeze := status["freeze"]:
        sentence = f"FROZEN: {freeze['sentence']}. Automation has stopped, and will resume by itself. To end the freeze now:"
        brief = "Automation is frozen, because several regions appear to fail at once. It resumes by itself."
        yield Condition.of(
            "frozen", sentence=sentence, brief=brief, since=freeze.get("since"), commands=RESUME
        )
    if pause := status["pause"]:
        yield Condition.of(
            "paused", sentence=f"PAUSED {paused_by(pause)}", since=pause["at"], commands=RESUME
        )
    if warm := status["warm_up"]:
        yield Condition.of(
            "warm-up", since=warm.get("since"), ready=warm["vantages_ready"], quorum=warm["quorum"]
        )
    if not local_copy_problem(status, now):
        yield from _store_and_policy_conditions(status)


def _store_and_policy_conditions(status: Status) -> Iterator[Condition]:
    if trouble := status["leader"].get("trouble"):
        sentence = f"The journal cannot be written, so failover cannot make any changes: {trouble}"
        yield Condition.of("journal", sentence=sentence)
    elif disk := status["leader"].get("disk"):
        sentence = f"{capitalised(disk)}. The controller works normally until the disk space reserved for its journal is used up."
        yield Condition.of("disk-full", sentence=sentence)
    for number, problem in enumerate(status["policy_problems"]):
        yield Condition.of(
            "policy-refused",
            str(number + 1) if number else "",
            severity=INFO if number else DEFAULT,
            sentence=f"Invalid policy; the last valid one stays in force: {problem}",
            commands=("failover validate",),
            rank=Rank.NONE if number else DEFAULT,
        )


def notice_conditions(status: Status) -> Iterator[Condition]:
    """Yields notices, which describe past events and never page.

    `run.gives-way` is reported until its run ends, and `run.widened` until later runs have moved its applications.
    """
    ended = {run["id"] for run in status["runs"] if run["state"] not in UNFINISHED_STATES}
    outdated = {"run.gives-way": ended, "run.widened": ended & _overtaken_runs(status)}
    for notice in status.get("notices", ()):
        if notice["subject"] not in outdated.get(notice["code"], ()):
            yield Condition.of(
                notice["code"],
                notice["subject"],
                sentence=notice["sentence"],
                since=notice["at"],
                fallback=UNLISTED_NOTICE,
            )


def _overtaken_runs(status: Status) -> set[str]:
    """The runs after which other runs have completed a move of all their applications."""
    overtaken, moved_later = set[str](), set[str]()
    for run in reversed(status["runs"]):
        if moved_later.issuperset(run["applications"]):
            overtaken.add(run["id"])
        if run["state"] == "done" and run["run_kind"] in ("drain", "evacuation", "failback"):
            moved_later.update(run["applications"])
    return overtaken


def notifier_conditions(status: Status) -> Iterator[Condition]:
    """Notifiers whose messages do not arrive, and secret files that others may read."""
    for one in status.get("notifiers", ()):
        name = one["name"]
        if one["trouble"]:
            instead = (
                f"Its messages go to {one['otherwise']}"
                if one["otherwise"]
                else "This notifier has no fallback notifier (`otherwise`)"
            )
            waiting = f"; {counted(one['waiting'], 'message')} not delivered" if one["waiting"] else ""
            yield Condition.of(
                "notifier",
                name,
                sentence=f"Notifier {name} fails: {one['trouble']}. {instead}{waiting}. Fix the notifier, then test it:",
                since=one["since"],
                commands=(f"failover notify test {name}",),
            )
        if one["warning"]:
            sentence = f"notifier {name}: {one['warning']}"
            yield Condition.of("notifier-file", name, sentence=sentence)


def run_conditions(status: Status, now: float) -> Iterator[Condition]:
    """Approvals, halted runs, runs under way, and those that ended incomplete."""
    for number, run in enumerate(status["runs"]):
        if run["state"] in ("awaiting-approval", "halted"):
            yield _waiting_run_condition(run)
        elif run["state"] == "running":
            if run["run_kind"] not in ADDRESS_RUN_KINDS or not is_current(status):  # `suspended` shows it
                yield _running_run_condition(run, carried_on=is_current(status))
        elif (
            _is_incomplete(run)
            and now - seconds_of(run["closed_at"]) < PARTIAL_S
            and not _is_obsolete_address_run(status, run)
            and not _are_writers_moved(run, status["runs"][number + 1 :])
            and not any(_supersedes(one, run) for one in status["runs"][number + 1 :])
        ):
            needs_a_person = _should_page(status, run, now)
            # After a drain, OK would invite the maintenance of a cluster that is not empty.
            is_not_empty = run["run_kind"] == "drain" and (needs_a_person or _spares_connections(run))
            leads = _awaits_inventory(run, now) or is_not_empty
            yield Condition.of(
                "run-partial",
                run["id"],
                severity=DEFAULT if needs_a_person else WARN,
                sentence=f"The {_title(run)} ended incomplete: {why_incomplete(run)} (`failover report {run['id']}`)",
                since=run["closed_at"],
                commands=_next_commands(status, run),
                rank=Rank.DIFFERENCE if leads else DEFAULT,
                own_runbook="dns-refuses"
                if run.get("refused_by")
                else "volumes"
                if run.get("volume_job_failure")
                else "",
                run=_title(run),
            )


def _next_commands(status: Status, run: RunRow) -> tuple[str, ...]:
    """The command that completes the run. A `sync` is not repeated for drift that it cannot correct."""
    causes = {code for _, code in run.get("shortfalls", ())}
    if run["run_kind"] == "drain" and causes and causes.issubset(NEVER_OFFERED):
        return (VOLUMES_RUNBOOK,)  # the same drain would again leave these workloads with their data
    offered = [
        one["command"].split()[1:2]
        for one in status.get("differences", ())
        if one["application"] in run["applications"]
    ]
    futile = run["run_kind"] == "sync" and ["explain"] in offered and ["sync"] not in offered
    return (command,) if (command := run.get("next_command")) and not futile else ()


def why_incomplete(run: RunRow) -> str:
    """What the run has left undone. The condition `zone-refuses` quotes a zone's error."""
    if zones := run.get("refused_by"):
        return f"DNS zone {', '.join(zones)} refused its changes"
    return run.get("missing") or run["sentence"]


def _is_obsolete_address_run(status: Status, run: RunRow) -> bool:
    """Whether a suspension or restore has lost its purpose: none of its addresses fails or is suspended any more."""
    if run["run_kind"] not in ADDRESS_RUN_KINDS:
        return False
    clusters = {one["name"] for one in status["clusters"] if run["domain"] in domains_of(one)}
    return not any(
        "suspension" in place or "failure" in place
        for one in status["applications"]
        if one["name"] in run["applications"]
        for place in one["clusters"]
        if place["cluster"] in clusters or not clusters
    )


def _should_page(status: Status, run: RunRow, now: float) -> bool:
    """Whether an incomplete run pages.

    The user of a manual command has just seen its result, so the run pages only once clients fail or the clusters have had time
    to show what is missing. An incomplete deploy only warns while all replicas are ready and no client fails. A `sync` or a
    rebalance adds before it removes, so it only warns while every cluster has the replicas for its clients.
    """
    if run["run_kind"] in ADDRESS_RUN_KINDS:  # automation repeats it, and failing clients page by themselves
        return False
    typed = run["actor"] != "automation" and run["run_kind"] in RESTORING_RUN_KINDS
    applications = [one for one in status["applications"] if one["name"] in run["applications"]]
    failing = any(one.get("failures") for one in applications)
    if run["run_kind"] == "deploy" and not failing and all(map(_has_its_replicas, applications)):
        return False
    # No client fails, and the command has said so. Only a scheduled drain has told nobody that its clusters are not empty.
    if _spares_connections(run) and not (run["run_kind"] == "drain" and run["actor"].startswith("schedule/")):
        return False
    starved = any((desired := one.get("intended")) and desired.get("starved") for one in applications)
    if run["run_kind"] in ("sync", "rebalance") and not failing and not starved:
        return False
    just_told = typed and not failing and now - seconds_of(run["closed_at"]) < MANUAL_RUN_GRACE_S
    return not (run["run_kind"] in HARMLESS_IF_INCOMPLETE or just_told or _is_resolved(status, run))


def _spares_connections(run: RunRow) -> bool:
    """Whether the run is incomplete only because it has left replicas running for open connections."""
    return {code for _, code in run.get("shortfalls", ())} == {OPEN_CONNECTIONS}


def _has_its_replicas(application: ApplicationRow) -> bool:
    desired = application.get("intended")
    wanted = max(application["wanted"], desired["replicas"] if desired else 0)
    return application["ready"] >= wanted and not application.get("unread")


def _are_writers_moved(run: RunRow, later: Iterable[RunRow]) -> bool:
    """Whether the run has only left out single writers, whose volumes later runs have restored."""
    restores = (other for other in later if other.get("restores") and other["state"] == "done")
    moved = {name for other in restores for name in other["applications"]}
    return "left_writers" in run and moved.issuperset(run["left_writers"])


def _supersedes(later: RunRow, run: RunRow) -> bool:
    """Whether a later run covers an application of the incomplete run, or has completed its failback."""
    if (run["run_kind"], later["run_kind"], later["state"]) == ("failback", "failback", "done") and later[
        "domain"
    ] == run["domain"]:
        return True
    if later["run_kind"] in ADDRESS_RUN_KINDS and run["run_kind"] not in ADDRESS_RUN_KINDS:
        return False
    return later["run_kind"] != "preparation" and not set(later["applications"]).isdisjoint(
        run["applications"]
    )


def _title(run: RunRow) -> str:
    """Names a run for messages, for example `evacuation of region/north`."""
    return f"{run_kind_text(run['run_kind'])} of {run['domain']}"


def _is_source_cluster(cluster: ClusterRow, run: RunRow) -> bool:
    """Whether the run moved away from this cluster. When it answers again, it has no fresh inventory at first."""
    return run["run_kind"] in MOVES_AWAY and run["domain"] in domains_of(cluster)


def _is_resolved(status: Status, run: RunRow) -> bool:
    """Whether later inventories show that the applications of an incomplete run lack nothing any more.

    An incomplete drain or deletion leaves too much rather than too little, so it never counts as resolved.
    """
    if run["run_kind"] == "fencing":
        return _has_one_writer(status, run["domain"].removeprefix("database/"))
    if run["run_kind"] == "rejoin":
        return _has_all_standbys(status, run["domain"].removeprefix("database/"))
    names, ended = _parts_to_check(status, run), seconds_of(run["closed_at"])
    applications = [one for one in status["applications"] if one["name"] in names]
    if run["run_kind"] not in RESTORING_RUN_KINDS or len(applications) < len(names):
        return False
    places = {place["cluster"] for one in applications for place in one["clusters"]}
    read = all(
        one["inventory_fresh"] and seconds_of(one["inventory_at"]) > ended + INVENTORY_DELAY_S
        for one in status["clusters"]
        if one["serves"] and one["name"] in places and not _is_source_cluster(one, run)
    )
    complete = all(
        one["ready"] >= one["wanted"]
        and not (one.get("owed") or one.get("unread"))
        and not ((desired := one.get("intended")) and desired.get("starved"))
        for one in applications
    )
    dns_is_known = all(
        zone["readable"] and all(one["matches"] for one in zone["servers"]) for zone in status["zones"]
    )
    differs = any(one["application"] in names for one in status.get("differences", ()))
    return read and complete and dns_is_known and not differs


def _parts_to_check(status: Status, run: RunRow) -> set[str]:
    """The run's parts. Once a database takes writes and has no findings, all applications take its place: the run does not
    list those that it has left out.
    """
    parts = set(run["applications"])
    databases = status.get("databases", ())
    sound = parts & {f"database/{one['name']}" for one in databases if one["writes"] and not one["findings"]}
    return (parts - sound) | {one["name"] for one in status["applications"]} if sound else parts


def _has_one_writer(status: Status, name: str) -> bool:
    """Whether every old writer of the database has been stopped since, or has become a standby database."""
    return any(
        one["name"] == name
        and all(found["code"] not in ("unfenced", "two-writers") for found in one["findings"])
        for one in status.get("databases", ())
    )


def _has_all_standbys(status: Status, name: str) -> bool:
    """Whether every other member of the database replicates from its writer."""
    return any(
        one["name"] == name
        and all(member["follows"] for member in one["members"] if member["cluster"] != one["writer"])
        for one in status.get("databases", ())
    )


def _awaits_inventory(run: RunRow, now: float) -> bool:
    """Whether a deploy or sync ended so recently that its remaining drift may not have been detected yet."""
    return run["run_kind"] in ("deploy", "sync") and now - seconds_of(run["closed_at"]) < INVENTORY_DELAY_S


def _is_incomplete(run: RunRow) -> bool:
    """Whether a run ended partial, or failed under automation. A manual run that changed nothing was reported to its user."""
    failed = run["state"] == "failed" and run["actor"] == "automation"
    if run.get("handed_over"):
        return False
    return run["run_kind"] != "preparation" and (failed or "partial" in (run["state"], run.get("outcome")))


def _waiting_run_condition(run: RunRow) -> Condition:
    what, name, why = _title(run), run["id"], run["halted"]
    passes = why is not None and why["code"] in AWAITS_PROBES
    if run["state"] == "halted":
        code = "run-halted"
        by_itself = " The run resumes or ends automatically once the probe results are conclusive." * passes
        sentence = (
            f"The {what} is halted: {why['sentence'] if why else ''}.{by_itself} Resume the run, or abort it:"
        )
        commands = (f"failover resume-run {name}", f"failover abort {name}")
    else:
        code = "approval"
        sentence = f"The {what} waits for approval. Look at its plan, then approve it:"
        commands = (f"failover plan --run {name}", f"failover approve {name}")
    severity = WARN if passes else DEFAULT
    return Condition.of(
        code, name, severity=severity, sentence=sentence, since=run["opened_at"], commands=commands, run=what
    )


def _running_run_condition(run: RunRow, *, carried_on: bool) -> Condition:
    """Reports a run in the state `running`. `carried_on` is false if no leader is known to be executing it."""
    what, progress = _title(run), progress_of(run)
    if not carried_on:
        sentence = (
            f"The {what} was last seen at {run['changes_done']} of {run['changes']} changes. The next "
            "leader resumes the run. To resume it without a controller:"
        )
        commands = (f"failover resume-run {run['id']}",)
        return Condition.of(
            "run-stopped", run["id"], sentence=sentence, commands=commands, run=what, progress=progress
        )
    moves = run["actor"] == "automation" and run["run_kind"] in ("evacuation", "steering")
    return Condition.of(
        "moving" if moves else "running",
        run["id"],
        sentence=f"The {what} is running.",
        since=run["opened_at"],
        run=what,
        progress=progress,
    )
