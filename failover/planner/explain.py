"""Explains a plan in sentences: how much of the fleet it touches, and its totals."""

from collections.abc import Collection, Sequence

from failover.model.ids import ClusterName
from failover.model.objects import ObjectAction
from failover.model.plan import ApplicationPlan, Plan, RunKind
from failover.model.policy import Policy
from failover.model.records import RecordSet
from failover.model.steps import ChangeRecordsStep, ObjectStep, Phase, ScaleStep
from failover.model.text import counted, run_kind_text
from failover.model.values import replace
from failover.planner.fleet_view import published_values
from failover.planner.moves.connections import connection_sentences


def blast_radius(plan: Plan, policy: Policy) -> tuple[str, ...]:
    """How much the plan touches: clusters, regions, applications, replicas, DNS names and open connections."""
    return (*_describe_scope(plan, policy), *connection_sentences(plan))


def _describe_scope(plan: Plan, policy: Policy) -> tuple[str, ...]:
    if plan.run_kind.about_applications:
        return _describe_removal(plan) if plan.run_kind.removes_objects else _describe_deploy(plan)
    if plan.run_kind.about_database or plan.run_kind in (RunKind.SUSPENSION, RunKind.OWED_STEPS):
        return _describe_deploy(plan)
    entries = {entry.name: entry for entry in policy.fleet.clusters}
    affected = {step.cluster for step in plan.scales} if plan.run_kind is RunKind.REBALANCE else plan.sources
    sources = [entries[name] for name in sorted(affected) if name in entries]
    regions = sorted({entry.region for entry in sources})
    parts = [part for part in plan.applications if part.database is None]
    acting = [part for part in parts if part.left_out is None]
    scales = [step for step in plan.steps if isinstance(step, ScaleStep)]
    grown = sum(step.after - step.before for step in scales if step.after > step.before)
    shrunk = sum(step.before - step.after for step in scales if step.after < step.before)
    moving = {part.application for part in acting} & {step.application for step in plan.steps}
    touched = {step.cluster for step in scales}
    names = {
        change.after.name
        for step in plan.steps
        if isinstance(step, ChangeRecordsStep)
        for change in step.changes
    }
    share = round(100 * len(sources) / max(1, len(entries)))
    if plan.run_kind.about_names:
        verb = "are adopted unchanged" if plan.run_kind is RunKind.ADOPTION else "change"
        listed = ", ".join(sorted(names)) or "none"
        return (
            f"{run_kind_text(plan.run_kind)} of {plan.domain}: {len(names)} DNS names {verb} ({listed}); no replica moves",
            *_single_cluster_warnings(plan, policy),
        )
    sentences = [
        (
            f"{run_kind_text(plan.run_kind)} of {plan.domain}: affects {len(sources)} of {len(entries)} clusters ({share} % of the fleet) in "
            f"{len(regions)} of {len(policy.fleet.regions())} regions ({', '.join(regions) or 'none'})"
        ),
        (
            f"{len(moving)} of {len(policy.applications)} applications move; "
            f"{len(parts) - len(acting)} left out"
        ),
        (
            f"{grown} replicas are added and {shrunk} removed, in {counted(len(touched), 'cluster')} "
            f"({', '.join(sorted(touched)) or 'none'})"
        ),
        f"{len(names)} name{'s change' if len(names) != 1 else ' changes'} in DNS ({', '.join(sorted(names)) or 'none'})",
    ]
    emptied = sorted({step.cluster for step in scales if step.phase is Phase.RELEASE and step.after == 0})
    if emptied:
        sentences.append(f"workloads stop in {', '.join(emptied)}")
    sentences += _single_cluster_warnings(plan, policy)
    return tuple(sentences)


def _describe_deploy(plan: Plan) -> tuple[str, ...]:
    """What a deploy does: objects, then replicas. Nothing for an empty plan."""
    objects = [step for step in plan.steps if isinstance(step, ObjectStep)]
    scales = [step for step in plan.steps if isinstance(step, ScaleStep)]
    created = sum(not step.uid for step in objects)
    grown = sum(max(0, step.after - step.before) for step in scales)
    shrunk = sum(max(0, step.before - step.after) for step in scales)
    found = [
        _count_sentence("object", created, "created", {step.cluster for step in objects if not step.uid}),
        _count_sentence(
            "object", len(objects) - created, "changed", {step.cluster for step in objects if step.uid}
        ),
        _count_sentence(
            "replica", grown, "added", {step.cluster for step in scales if step.after > step.before}
        ),
        _count_sentence(
            "replica", shrunk, "removed", {step.cluster for step in scales if step.after < step.before}
        ),
    ]
    names = sorted({one.name for one in _changed_records(plan)})
    found += (
        [f"{len(names)} name{'s change' if len(names) != 1 else ' changes'} in DNS ({', '.join(names)})"]
        if names
        else []
    )
    return tuple(filter(None, found))


def _describe_removal(plan: Plan) -> tuple[str, ...]:
    """Return sentences that count the objects that are deleted, and those that failover stops managing."""
    steps = [step for step in plan.steps if isinstance(step, ObjectStep)]
    words = {ObjectAction.DELETE: "deleted", ObjectAction.RELEASE: "released from management"}
    found = [
        _count_sentence("object", len(some), word, {step.cluster for step in some})
        for action, word in words.items()
        if (some := [step for step in steps if step.action is action])
    ]
    return tuple(found)


def _count_sentence(what: str, number: int, done: str, clusters: Collection[ClusterName]) -> str:
    """`9 objects are created in 3 clusters`, "" for none."""
    if not number:
        return ""
    subject = f"1 {what} is" if number == 1 else f"{number} {what}s are"
    return f"{subject} {done} in {f'{len(clusters)} clusters' if len(clusters) > 1 else min(clusters)}"


def _changed_records(plan: Plan) -> tuple[RecordSet, ...]:
    """Return the final record sets of the applications that are not left out."""
    acting = tuple(part for part in plan.applications if part.left_out is None)
    return replace(plan, applications=acting).after_records()


def _single_cluster_warnings(plan: Plan, policy: Policy) -> list[str]:
    """Warn of DNS names that only one cluster serves afterwards, because losing that cluster would be an outage."""
    owner = {
        (record_type, value): cluster
        for (record_type, cluster), values in published_values(policy.fleet.clusters).items()
        for value in values
    }
    sentences = []
    for record in _changed_records(plan):
        clusters = {
            owner[(record.record_type, value)]
            for value in record.answered
            if (record.record_type, value) in owner
        }
        if len(clusters) == 1:
            sentences.append(
                f"after this plan, DNS record {record.label} points to only one cluster, {min(clusters)}"
            )
    return sentences


def totals(kind: RunKind, parts: Sequence[ApplicationPlan]) -> str:
    """Return a sentence with the plan's totals of replicas, record sets and applications."""
    parts = [part for part in parts if part.database is None]
    acting = [part for part in parts if part.left_out is None]
    lost, replaced = sum(part.lost for part in acting), sum(part.replaced for part in acting)
    records = sum(len(part.records) for part in acting)
    verbs = {RunKind.FAILBACK: "return", RunKind.REBALANCE: "move", RunKind.PREPARATION: "are pre-scaled"}
    moved = (
        f"{replaced} of {lost} replicas {verbs.get(kind, 'are replaced')}"
        if lost
        else "no replicas to replace"
    )
    return (
        f"{moved} and {records} record set{'s change' if records != 1 else ' changes'}, "
        f"for {len(acting)} of {len(parts)} applications"
    )


def with_parts(plan: Plan, parts: tuple[ApplicationPlan, ...]) -> Plan:
    """Return the plan with new per-application `parts`, of which more were refused, and update its sentence of totals.

    If every application was refused, the old totals stay as a conditional, to show what was refused.
    """
    if parts == plan.applications:
        return plan
    before = totals(plan.run_kind, plan.applications)
    after = (
        totals(plan.run_kind, parts)
        if any(part.left_out is None for part in parts)
        else f"if the plan is allowed, {before}"
    )
    return replace(
        plan, applications=parts, reasons=tuple(after if one == before else one for one in plan.reasons)
    )
