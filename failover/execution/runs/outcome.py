"""Decides whether a command reached the state that it was asked for, and names what is missing and the next command.

The journal calls a run `done` when all its steps are. The outcome also counts what the plan could not include: applications
that are left out or held back, objects that are not applied, replicas that fit nowhere, clusters that do not answer. Each is a
"shortfall". For example, an evacuation that finds capacity for only 3 of 4 replicas is `partial`, although every step
succeeded. A `part` is one application's share of the plan, and an object's `standing` says how it compares with its manifest.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence

from failover.execution.runs.interrupted_deploys import UNREACHABLE_CODES
from failover.execution.runs.next_command import (
    command_line,
    connection_options,
    override_options,
    volume_options,
)
from failover.execution.runs.open_connections import waits_given_up
from failover.execution.runs.step_gate import TARGET_ERROR
from failover.model.codec import later
from failover.model.ids import StepId
from failover.model.inventory import describe_unknown_capacity
from failover.model.journal import AUTOMATION, Run, RunState, StepState
from failover.model.objects import ObjectSyncStatus
from failover.model.plan import ApplicationPlan, ObjectRow, Plan, RunKind
from failover.model.reasons import (
    ACCEPT_LOSS,
    BACKUP_UNPROVEN,
    DELETES_CLAIMS,
    DISCARD,
    FAILING_CHECK,
    KEEPS_WRITER,
    NEVER_OFFERED,
    NO_BACKUP,
    OPEN_CONNECTIONS,
    RESTORE_RUNS,
    RUNS_TWICE,
    SHORTAGES,
    STARTS_EMPTY,
    STEP_FAILED,
    STEP_UNKNOWN,
    STEP_WAITS,
    STEPS_FIRST,
    SUGGEST_COMMAND,
    VOLUME_JOB_FAILED,
    WORKLOAD_MISSING,
    Refusal,
)
from failover.model.step_names import steps_name
from failover.model.steps import ChangeRecordsStep, Step, WaitObjectStep, is_change
from failover.model.team_steps import StepResult
from failover.model.text import counted, join_abbreviated, one_line
from failover.model.values import replace, value_type

PENDING_CODE, UNPLACED = "owed", "unplaced"
"""Shortfall codes that belong to no guard: pending in a cluster, and replicas that fit nowhere."""
NEEDS_DNS_FIRST = "certificate=awaited"
"""The evidence of a deploy's wait that failed for the certificate of a cluster without clients."""
ENDS_UNSERVED = f"[{FAILING_CHECK}]"
"""Ends the note of a deploy's last wait in a cluster whose check still fails. The version counts as rolled out.
This mark is stored, so it never changes. It is no field, because 0.5.0 must be able to read the step.
"""
BEST_EFFORT = (RunKind.REBALANCE, RunKind.PREPARATION)
"""These runs move what they can, and guarantee no final state."""
NOT_ASKED_OF_AUTOMATION = ("mode", "busy", "no-writer", STEP_WAITS)
"""Automation leaves such applications to a person or to another run."""
WITHOUT_WAIT = ("--connection-drain", "0s")
LISTED_MAX = 2
"""A summary names this many shortfalls, and counts the rest."""
SENTENCE_MAX = 400

NOT_APPLIED = {
    ObjectSyncStatus.MISSING: "is not created in",
    ObjectSyncStatus.DIFFERS: "differs from its manifest in",
    ObjectSyncStatus.CONFLICT: "has fields owned by another field manager in",
    ObjectSyncStatus.NOT_OURS: "is not managed by failover in",
    ObjectSyncStatus.REFUSED: "is refused by",
    ObjectSyncStatus.FAILED: "has failed in",
}
"""The wording for each state in which an unapplied object does not match its manifest."""
BLOCKING_STATES = (ObjectSyncStatus.CONFLICT, ObjectSyncStatus.NOT_OURS, ObjectSyncStatus.REFUSED)
"""Objects in these states block other objects."""

REMEDIES = {
    "refused": "correct the manifests or the cluster",
    "target-rejects": "correct the manifests or the cluster",
    "conflict": "confirm that the manifests should overwrite the conflicting fields",
    "not-ours": "confirm that failover should adopt the existing object",
    "single-writer": "make sure that the workload's old pods have stopped",
    RUNS_TWICE: "make sure that the unreachable cluster starts no Jobs",
    STARTS_EMPTY: "wait for the cluster with the data, or bring the data to the target cluster and declare `volumes`",
    DELETES_CLAIMS: "set the StatefulSet's `whenScaled` to `Retain`",
    ACCEPT_LOSS: "accept that the writes after the backup are lost",
    DISCARD: "save the files that you need from the target's volumes",
    NO_BACKUP: "repair the backups or their report",
    BACKUP_UNPROVEN: "repair the backups or their report",
    RESTORE_RUNS: "let the earlier restore end",
    VOLUME_JOB_FAILED: "repair the Job",
    OPEN_CONNECTIONS: "accept that requests on open connections fail",
    "workload-deleted": "create the workload again in the cluster where it was deleted",
    "fewer-replicas": "say in the policy or the manifest how many replicas should run",
    "no-writer": "",
    "host-missing": "make the database member's host name resolve",
    "manual": "",
    STEPS_FIRST: "let the application's steps run",
    "missing-rights": "",
    "terminating": "wait until the terminating object is gone",
    "busy": "wait for the other run to end",
    FAILING_CHECK: "repair the cluster that fails the check",
    "no-target": "add or free up capacity",
    "capacity-floor": "add or free up capacity",
    UNPLACED: "add or free up capacity",
    PENDING_CODE: "wait until the cluster is reachable",
}
"""The step that a person takes before the next command, by the code of a shortfall."""
TO_OVERRIDE = ("conflict", "not-ours", "single-writer", RUNS_TWICE)
"""Rules that hold until a person overrides them. The causes of all others can be removed."""
ONE_TIME_OVERRIDES = ("busy", "job-unknown", "job-unproven")
"""Overrides about one run or Job, which the next command must not repeat."""


@value_type
class Shortfall:
    """One thing that a command did not achieve. `code` is the safety rule or object status that caused it. `application` is empty
    if it concerns all.
    """

    application: str
    code: str
    sentence: str
    to_replace: str = later("")
    """The `KIND/NAME` with which `--replace` would end it."""


@value_type
class RunOutcome:
    """The result of a command.

    `state`: `done` if nothing is missing; else `partial`, or `refused` if nothing was changed either. A run that failed for
    another reason, was aborted, or has not ended keeps its own state. `warnings` leave the state `done`.
    """

    state: RunState
    missing: tuple[Shortfall, ...] = ()
    warnings: tuple[Shortfall, ...] = ()
    remedy: str = ""
    next_command: str = ""

    @property
    def summary(self) -> str:
        """The first shortfalls on one line; "" if nothing is missing."""
        more = len(self.sentences) - LISTED_MAX
        listed = (one_line(one, SENTENCE_MAX) for one in self.sentences[:LISTED_MAX])
        return "; ".join([*listed, *([f"and {more} more"] * (more > 0))])

    @property
    def sentences(self) -> tuple[str, ...]:
        """The missing changes, each once: steps that failed for one reason share their sentence."""
        return tuple(dict.fromkeys(one.sentence for one in self.missing))


def outcome_of(plan: Plan, run: Run | None = None, *, strict: bool = False) -> RunOutcome:
    """The outcome of a plan's run. Without a run: the outcome if every step succeeds, which is final for an empty plan.

    `strict`: a cluster that does not answer counts as missing even if other clusters got the change.
    """
    automatic = run is not None and run.actor == AUTOMATION
    missing = [
        *(_refusal_shortfall(one) for one in plan.refusals),
        *(_failed_steps(run) if run is not None else ()),
        *(_failing_checks(run) if run is not None and run.plan.run_kind is RunKind.DEPLOY else ()),
    ]
    warnings: list[Shortfall] = []
    for part in plan.applications if plan.run_kind not in BEST_EFFORT else ():
        if part.left_out is not None:
            asked = not (automatic and part.left_out.code in NOT_ASKED_OF_AUTOMATION)
            missing += [_refusal_shortfall(part.left_out, part, "is left out")] if asked else []
        elif not plan.run_kind.about_applications or plan.run_kind is RunKind.SYNC:
            missing += (one for one in _move_shortfalls(part) if not (automatic and one.code == "no-writer"))
        elif not automatic:  # automation only applies one cluster's pending changes
            missing += (
                _deploy_shortfalls(plan, part) if plan.run_kind is RunKind.DEPLOY else _unknown_outcomes(part)
            )
            (missing if strict or not _reaches_a_cluster(plan, part) else warnings).extend(
                _pending_shortfalls(plan, part)
            )
            warnings += (*_promotion_warnings(part), *_kept_object_warnings(plan, part))
    # After a failed backup or restore, the writer's replicas stay in the source. No capacity is lacking.
    failed = {shortfall.application for shortfall in missing if shortfall.code == VOLUME_JOB_FAILED}
    missing = [gap for gap in missing if not (gap.code == UNPLACED and gap.application in failed)]
    state = _state(plan, run, complete=not missing)
    if run is not None and state is RunState.ABORTED:
        missing.insert(0, Shortfall(application="", code="aborted", sentence=run.sentence))
    remedy, command = _next_step(plan, run, missing) if missing else ("", "")
    return RunOutcome(
        state=state, missing=tuple(missing), warnings=tuple(warnings), remedy=remedy, next_command=command
    )


def differs(plan: Plan, unread: Collection[str] = ()) -> bool:
    """Whether a cluster differs from the manifests of a deploy plan, even where the plan cannot change that.

    `unread`: clusters in which failover lacks permissions. Their refusal of an object says nothing about that object.
    """
    rows = (row for part in plan.applications for row in part.objects)
    return (
        _has_changes(plan)
        or any(part.unplaced and not unread for part in plan.applications)
        or any(
            _row_differs(row)
            for row in rows
            if row.standing is not ObjectSyncStatus.REFUSED or row.cluster not in unread
        )
    )


def _has_changes(plan: Plan) -> bool:
    return any(map(is_change, plan.steps))


def is_refused_everywhere(plan: Plan, part: ApplicationPlan) -> bool:
    """Whether a deploy's version is refused, no cluster has it, and the plan does nothing for it."""
    refused = bool(part.held_back or _unapplied_objects(plan, part))
    idle = not any(step.application == part.application for step in plan.steps)
    return refused and idle and not _reaches_a_cluster(plan, part)


def _row_differs(row: ObjectRow) -> bool:
    return row.applied or not (row.standing in (ObjectSyncStatus.SAME, ObjectSyncStatus.UNKNOWN) or row.equal)


def _state(plan: Plan, run: Run | None, *, complete: bool) -> RunState:
    if run is not None and run.state is RunState.FAILED and _only_refusals(run):
        return RunState.REFUSED
    if run is not None and run.state is not RunState.DONE:
        return run.state
    if complete:
        return RunState.DONE
    stays = any(
        one.code in (STARTS_EMPTY, DELETES_CLAIMS, "workload-deleted", WORKLOAD_MISSING)
        for part in plan.applications
        for one in part.held_back
    )
    return RunState.PARTIAL if (_has_changes(plan) or stays) and not plan.refusals else RunState.REFUSED


# -- what is missing ---------------------------------------------------------------------------------------------------


def _shortfall(application: str, code: str, sentence: str) -> Shortfall:
    return Shortfall(application=application, code=code, sentence=one_line(sentence))


def _refusal_shortfall(refusal: Refusal, part: ApplicationPlan | None = None, verb: str = "") -> Shortfall:
    if part is None:
        return _shortfall("", refusal.code, str(refusal))
    return _shortfall(part.application, refusal.code, f"{part.application} {verb}: {refusal.sentence}")


def _root_failures(run: Run) -> Iterator[tuple[StepId, Refusal]]:
    """Failed steps, without those that failed only because they needed another one."""
    for step in run.plan.steps:
        refusal = run.steps[step.id].refusal
        if refusal is not None and refusal.code != "needed-step-failed":
            yield step.id, refusal


def steps_by_error(run: Run) -> dict[str, list[Step]]:
    """The steps that failed by themselves, by the sentence of their error."""
    found: dict[str, list[Step]] = {}
    for step, refusal in _root_failures(run):
        found.setdefault(refusal.sentence, []).append(run.plan.by_id[step])
    return found


def failure_sentences(run: Run) -> dict[str, str]:
    """For each error, a sentence that also names its steps. A wait that spares open connections says itself what stays."""
    sentences, spared = {}, waits_given_up(run)
    for error, steps in steps_by_error(run).items():
        sentences[error] = error if steps[0] in spared else f"{steps_name(steps)} failed: {error}"
    return sentences


def is_short_only_of_stops(run: Run) -> bool:
    """Whether a run did everything except stop the replicas that open connections may still use."""
    outcome = outcome_of(run.plan, run)
    return outcome.state is RunState.PARTIAL and {gap.code for gap in outcome.missing} == {OPEN_CONNECTIONS}


def _failed_steps(run: Run) -> Iterator[Shortfall]:
    failures = list(_root_failures(run)) if run.state is not RunState.ABORTED else []
    sentences = failure_sentences(run) if failures else {}
    for step, refusal in failures:
        code = refusal.code if refusal.code != "single-writer" else "step-failed"
        sentence = sentences[refusal.sentence]
        yield replace(
            _shortfall(run.plan.by_id[step].application, code, sentence), to_replace=refusal.to_replace
        )


def _failing_checks(run: Run) -> Iterator[Shortfall]:
    for step in run.plan.steps:
        if (note := run.steps[step.id].note).endswith(ENDS_UNSERVED):
            yield _shortfall(step.application, FAILING_CHECK, note)


def changing_steps(run: Run) -> list[Step]:
    """The steps that count as changes. A question changes nothing, nor does a skipped or pending step."""
    idle = {
        step.id
        for step in run.plan.team_steps
        if step.question or run.steps[step.id].team_result not in (None, StepResult.SUCCEEDED)
    }
    return [step for step in run.plan.steps if is_change(step) and step.id not in idle]


def changes_made(run: Run) -> str:
    """How many of the run's changes are done, such as `3 of 5 changes were made and verified`."""
    states = [run.steps[step.id].state for step in changing_steps(run)]
    done = states.count(StepState.DONE)
    if not states:
        return "no change was needed"
    if done < len(states):
        landed = any(one.attempts and one.result and one.result.landed for one in run.steps.values())
        how = "found in place" if done and not landed else "made and verified"
        return f"{done} of {counted(len(states), 'change')} {'was' if done == 1 else 'were'} {how}"
    return f"all {done} changes were made and verified" if done > 1 else "the change was made and verified"


def _only_refusals(run: Run) -> bool:
    """Whether each failed step is a change that a guard or its target refused, and not a target's silence or a timeout."""
    return all(
        is_change(run.plan.by_id[step])
        and refusal.code not in (*UNREACHABLE_CODES, TARGET_ERROR, STEP_FAILED, STEP_UNKNOWN)
        for step, refusal in _root_failures(run)
    )


def _move_shortfalls(part: ApplicationPlan) -> Iterator[Shortfall]:
    """The shortfalls of a move. Workloads with `replicas: each` are never `unplaced`, because no other cluster needs their
    replicas.
    """
    for refusal in part.held_back:
        if refusal.code == WORKLOAD_MISSING:
            yield _shortfall(part.application, refusal.code, refusal.sentence)
        else:
            yield _refusal_shortfall(refusal, part, "is held back")
    if part.unplaced:
        sentence = f"{part.application}: {part.unplaced} of {counted(part.lost, 'replica')} cannot be placed in any cluster"
        yield _shortfall(
            part.application, UNPLACED, sentence + describe_unknown_capacity(part.unknown_capacity)
        )


def _deploy_shortfalls(plan: Plan, part: ApplicationPlan) -> Iterator[Shortfall]:
    """The objects that hold a version back, or else the reasons that the plan gives; then the replicas."""
    rows = [row for row in _unapplied_objects(plan, part) if row.cluster not in part.awaits_promotion]
    causes = [row for row in rows if row.standing in BLOCKING_STATES and row.standing not in plan.overrides]
    explained = bool(causes or part.held_back)
    for row, clusters in _by_object(causes if explained else rows):
        detail = f": {row.detail}" if row.detail else ""
        sentence = f"{row.object} {NOT_APPLIED[row.standing]} {join_abbreviated(clusters, 3)}{detail}"
        found = _shortfall(part.application, row.standing.value, sentence)
        replaceable = row.replaceable and row.standing is ObjectSyncStatus.REFUSED
        yield replace(found, to_replace=f"{row.object.kind}/{row.object.name}") if replaceable else found
    told = {f"cluster={row.cluster}" for row in causes}
    others = [one for one in part.held_back if told.isdisjoint(one.evidence)]
    others.sort(key=lambda one: one.code == "earlier-cluster")  # causes before their consequences
    yield from _move_shortfalls(replace(part, held_back=tuple(others)))


def _unapplied_objects(plan: Plan, part: ApplicationPlan) -> list[ObjectRow]:
    """The objects that will still differ from their manifests, except Jobs that a person declared successful."""
    rows = [
        row
        for row in part.objects
        if not row.applied and row.standing in NOT_APPLIED and not _is_usable_unmanaged(row)
    ]
    waits = (step for step in plan.steps if isinstance(step, WaitObjectStep)) if rows else ()
    assumed = {(step.cluster, step.object) for step in waits if step.assumed}
    return [row for row in rows if (row.cluster, row.object) not in assumed]


def _is_usable_unmanaged(row: ObjectRow) -> bool:
    """Whether an unmanaged object is usable as it is: it equals its manifest, or is a namespace that was not adopted."""
    namespace = row.object.kind == "Namespace" and row.standing in (
        ObjectSyncStatus.DIFFERS,
        ObjectSyncStatus.NOT_OURS,
    )
    return not row.applied and (namespace or row.equal)


def _by_object(rows: Iterable[ObjectRow]) -> Iterable[tuple[ObjectRow, list[str]]]:
    """The first row of each object and standing, with all clusters in which that holds."""
    found: dict[object, tuple[ObjectRow, list[str]]] = {}
    for row in rows:
        found.setdefault((row.object, row.standing), (row, []))[1].append(row.cluster)
    return found.values()


def _unknown_outcomes(part: ApplicationPlan) -> Iterator[Shortfall]:
    """The objects that a removal may have left, because it is unknown whether they were created."""
    for one in part.held_back:
        if one.code == "outcome-unknown":
            yield _shortfall(part.application, one.code, one.sentence)


def _pending_shortfalls(plan: Plan, part: ApplicationPlan) -> Iterator[Shortfall]:
    obstacles = {row.cluster: row.detail for row in part.objects if row.standing is ObjectSyncStatus.OWED}
    for why in sorted(set(obstacles.values()), reverse=True):
        clusters = sorted(name for name in obstacles if obstacles[name] == why)
        what = "the removal" if plan.run_kind.removes_objects else f"version {part.release}"
        verb = "is unreachable" if len(clusters) == 1 else "are unreachable"
        sentence = (
            f"{what} of application {part.application} is still pending in {join_abbreviated(clusters)}"
        )
        sentence += f": {why}" if why else f", which {verb}"
        yield _shortfall(part.application, PENDING_CODE, sentence)


def _promotion_warnings(part: ApplicationPlan) -> Iterator[Shortfall]:
    if part.awaits_promotion:
        sentence = (
            f"version {part.release} of application {part.application} is pending in "
            f"{join_abbreviated(part.awaits_promotion)} until the other clusters have promoted it"
        )
        yield _shortfall(part.application, "unpromoted", sentence)


def _reaches_a_cluster(plan: Plan, part: ApplicationPlan) -> bool:
    """Whether some cluster has the version or the removal after the plan."""
    without = {row.cluster for row in part.objects if row.standing is ObjectSyncStatus.OWED}
    if plan.run_kind is RunKind.DEPLOY:
        without |= {row.cluster for row in _unapplied_objects(plan, part)}
    return any(row.cluster not in without for row in part.objects)


def _kept_object_warnings(plan: Plan, part: ApplicationPlan) -> Iterator[Shortfall]:
    """Objects that a removal keeps, and objects of others that a deploy only uses."""
    if plan.run_kind.removes_objects:
        rows = (row for row in part.objects if not row.applied and row.standing is not ObjectSyncStatus.OWED)
        verb = "stays in"
    else:
        rows, verb = (row for row in part.objects if _is_usable_unmanaged(row)), "is left unchanged in"
    for row, clusters in _by_object(rows):
        detail = f": {row.detail}" if row.detail else ""
        sentence = f"{row.object} {verb} {join_abbreviated(clusters, 3)}"
        counts = [
            (item.before, item.after) for item in part.placements if item.workload == row.object.workload
        ]
        if any(before != after for before, after in counts) and not plan.run_kind.removes_objects:
            before, after = map(sum, zip(*counts, strict=True))
            sentence = (
                f"{row.object} is scaled from {before} to {after} replicas over all clusters. Apart from its "
                f"replica count, the object {verb} {join_abbreviated(clusters, 3)}"
            )
        yield _shortfall(part.application, "stays", f"{sentence}{detail}")


# -- the next command --------------------------------------------------------------------------------------------------


def _database_command(plan: Plan, first: Shortfall) -> str | None:
    """The command of a database that waits for a person, or that the plan is about; None for other shortfalls."""
    for part in plan.applications:
        move = part.database
        concerned = move is not None and first.application in (part.application, *move.beside)
        if move is not None and (
            plan.run_kind.about_database or (concerned and first.code in ("no-writer", "manual"))
        ):
            return move.command
        if (
            move is not None
            and concerned
            and move.way is not None
            and part.left_out is None
            and first.application == part.application
        ):
            return f"failover database status {move.database}"
    return None


def _remedy(plan: Plan, first: Shortfall) -> str:
    for part in plan.applications if first.code in (UNPLACED, *SHORTAGES) else ():
        if part.application == first.application and part.unknown_capacity:
            return f"wait until the API server of {join_abbreviated(part.unknown_capacity, 3)} can be read"
    rows = (
        row for part in plan.applications if part.application == first.application for row in part.objects
    )
    if first.code == PENDING_CODE and any(
        row.detail for row in rows if row.standing is ObjectSyncStatus.OWED
    ):
        return "remove the cause"
    return REMEDIES.get(first.code, "" if first.code == "aborted" else "remove the cause")


def _next_step(plan: Plan, run: Run | None, missing: Sequence[Shortfall]) -> tuple[str, str]:
    """The remedy for the first shortfall, and the command that makes the remaining changes once the causes are fixed."""
    if run is not None and not run.state.final:
        return "", ""
    if run is not None and run.actor == AUTOMATION and plan.run_kind.about_addresses:
        return "", ""  # automation decides again, on newer evidence
    first = missing[0]
    remedy = _remedy(plan, first)
    if run is not None and first.code == "target-rejects":
        failed = next((plan.by_id[step] for step, _ in _root_failures(run)), None)
        remedy = (
            f"make zone {failed.zone} accept changes" if isinstance(failed, ChangeRecordsStep) else remedy
        )
    if first.code == KEEPS_WRITER:  # only a drain that stops replicas would move it, and none was asked for
        return "", ""
    if first.code in (STEP_WAITS, STEP_FAILED, STEP_UNKNOWN):
        return "", "failover step list"
    if first.code == WORKLOAD_MISSING:
        return "", SUGGEST_COMMAND
    if first.code == OPEN_CONNECTIONS and plan.run_kind.about_database:  # the switch itself is made
        return remedy, command_line(RunKind.SYNC, "", [first.application], WITHOUT_WAIT)
    if (command := _database_command(plan, first)) is not None:
        return remedy if command else "", command
    named = [first.code] if first.code in TO_OVERRIDE else []
    if (
        plan.run_kind is RunKind.FAILBACK and first.code == "single-writer"
    ):  # its refusal says where the writer has to stop
        remedy, named = "choose the one cluster in which the single-writer workload should run", []
    breaks_connections = first.code == OPEN_CONNECTIONS
    only_for_first_cause = bool(named) or breaks_connections
    concerned = [one.application for one in missing if not only_for_first_cause or one.code == first.code]
    failures = [refusal for _, refusal in _root_failures(run)] if run is not None else []
    if first.code == "not-ready" and failures and all(NEEDS_DNS_FIRST in one.evidence for one in failures):
        remedy, named = "accept that clients fail there until the certificate is issued", ["soak"]
    names = dict.fromkeys(concerned if all(concerned) else (part.application for part in plan.applications))
    repeated = (rule for rule in plan.overrides if rule not in (*ONE_TIME_OVERRIDES, *NEVER_OFFERED))
    rules = dict.fromkeys((*repeated, *named))
    options = [*override_options(plan.run_kind, rules), *(["--previous"] * (plan.previous and run is None))]
    options += WITHOUT_WAIT if breaks_connections else connection_options(plan)
    options += volume_options(plan, names, [first.code])
    if first.code == "missing-rights":
        options.append("--grant")
    objects = dict.fromkeys(one.to_replace for one in missing if one.to_replace)
    if objects and plan.run_kind is RunKind.DEPLOY:
        options += (word for name in objects for word in ("--replace", name))
        remedy = "accept that the object is deleted and created again" if first.to_replace else remedy
    if plan.previous and run is not None:  # this run has changed which version is the one before the last
        remedy = f"{remedy + ', ' if remedy else ''}put the earlier manifests back into the folder"
    if first.code == "unproven":
        return "", command_line(RunKind.DEPLOY, "", [first.application])
    if first.code == "workload-deleted":  # the failback closes the move
        return remedy, command_line(RunKind.SYNC, "", [first.application])
    closes_move = plan.run_kind is RunKind.FAILBACK and _has_changes(plan)
    if closes_move and all(one.code == UNPLACED for one in missing):
        return remedy, command_line(RunKind.SYNC, "", names)
    domain = plan.domain.name if plan.run_kind.about_names else str(plan.domain) if plan.sources else ""
    return remedy, command_line(plan.run_kind, domain, names, options)
