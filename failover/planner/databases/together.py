"""Keeps a plan from separating a database's writer (primary) from the applications that must be in its region (`beside`).

A plan has one part for the changes of each application and database. If the database's part is refused, so is that of `shop`
beside it. In a planned switchover, the reverse holds too. Two helpers then tidy the dependencies (`needs`) between steps.
"""

from collections.abc import Collection, Iterable, Sequence

from failover.model.database_steps import PromotionMethod
from failover.model.ids import StepId
from failover.model.plan import ApplicationPlan
from failover.model.reasons import Refusal
from failover.model.steps import Step
from failover.model.values import replace


def propagate_refusals(parts: Sequence[ApplicationPlan]) -> tuple[ApplicationPlan, ...]:
    """Return the parts with refusals propagated between each database and its `beside` applications.

    A switchover moves all of them or none. A database without a writer waits for no application.
    """
    found = {part.application: part for part in parts}
    for own in parts:
        if (move := own.database) is None or move.way is None:
            continue
        beside = [found[name] for name in move.beside if name in found]
        causes = [
            own,
            *(beside if move.way is PromotionMethod.PLANNED and move.source != move.target else ()),
        ]
        cause = next((one for one in causes if one.left_out is not None), None)
        for part in (own, *beside) if cause is not None else ():
            if part.left_out is None and cause is not None and cause.left_out is not None:
                found[part.application] = replace(
                    part, left_out=_inherited_refusal(part, cause, cause.left_out)
                )
    return tuple(found.values())


def _inherited_refusal(part: ApplicationPlan, cause: ApplicationPlan, refusal: Refusal) -> Refusal:
    sentence = (
        f"application {part.application} moves only together with "
        f"{cause.application}, whose move is blocked: {refusal.sentence}"
    )
    return replace(refusal, application=part.application, sentence=sentence)


def with_known_needs(steps: Iterable[Step], known: Collection[StepId]) -> tuple[Step, ...]:
    """Return the steps without their dependencies on steps that were left out of the plan."""
    return tuple(
        step
        if all(one in known for one in step.needs)
        else replace(step, needs=tuple(one for one in step.needs if one in known))
        for step in steps
    )


def sort_by_dependencies(steps: Sequence[Step]) -> tuple[Step, ...]:
    """Sort the steps so that each follows its dependencies, and otherwise keep their order."""
    by_id, found = {step.id: step for step in steps}, dict[StepId, Step]()

    def add(step: Step) -> None:
        if step.id not in found:
            for name in step.needs:
                add(by_id[name])
            found[step.id] = step

    for step in steps:
        add(step)
    return tuple(found.values())
