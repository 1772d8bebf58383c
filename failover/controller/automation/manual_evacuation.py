"""When automation leaves an outage to a person, suggests the `evacuate` command and counts the changes it would make."""

from collections.abc import Iterable

from failover.model.plan import Plan
from failover.model.reasons import Refusal
from failover.model.values import replace
from failover.status.of_outages import OVERRIDES

MANUAL_DECISION_RULES = ("frozen", "regions-at-once", "rate", "overloaded")
"""Rules that hold automation back although the loss is certain."""


def with_evacuate_command(refusals: Iterable[Refusal], plan: Plan) -> tuple[Refusal, ...]:
    """Return the refusals, adding the manual command and its effect to the first one that leaves the decision to a person."""
    found = list(dict.fromkeys(refusals))
    codes = [item.code for item in found]
    first = next((number for number, code in enumerate(codes) if code in MANUAL_DECISION_RULES), None)
    if first is not None and (effect := _describe_effect(plan)):
        named = "".join(f" --override {code}" for code in OVERRIDES if code in codes)
        command = f"`failover evacuate {plan.domain}{named}` {effect}"
        found[first] = replace(found[first], sentence=f"{found[first].sentence}; {command}")
    return tuple(found)


def _describe_effect(plan: Plan) -> str:
    """Summarise a plan, such as `replaces 12 of 20 lost replicas and changes 3 DNS records`. Empty if it changes nothing."""
    parts = [
        part
        for part in plan.applications
        if part.left_out is None or part.left_out.code in (*MANUAL_DECISION_RULES, *OVERRIDES)
    ]
    lost, replaced = sum(part.lost for part in parts), sum(part.replaced for part in parts)
    records = sum(len(part.records) for part in parts)
    changes = f"changes {records} DNS record{'' if records == 1 else 's'}" if records else ""
    replaces = f"replaces {replaced} of {lost} lost replicas" if lost else ""
    return " and ".join(filter(None, (replaces, changes)))
