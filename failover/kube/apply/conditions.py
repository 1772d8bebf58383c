"""Helpers that read a Kubernetes object's status and conditions, and build the `Readiness` results by which a deploy decides
whether an applied object works.
"""

from collections.abc import Mapping
from typing import Any

from failover.kube.apply.field_owners import MANAGER
from failover.model.objects import Progress, Readiness
from failover.model.text import one_line

Item = Mapping[str, Any]

DETAIL_MAX = 200
READY = Readiness(progress=Progress.READY)
SERVING = Readiness(progress=Progress.READY, runs_template=True)
APPLIED = Readiness(progress=Progress.APPLIED)
WITHOUT_STATUS = Readiness(progress=Progress.APPLIED)
"""The result for a custom resource without a status. Callers detect it with `is`, and then check whether its kind has a status at
all.
"""
GENERATION_NOT_OBSERVED = Readiness(
    progress=Progress.PENDING, detail="the object's controller has not seen the latest change"
)
UNREPORTED = Readiness(
    progress=Progress.WAITING, detail="the object's controller has not reported a status yet", tentative=True
)


def spec_of(item: Item) -> Item:
    return item.get("spec") or {}


def status_of(item: Item) -> Item:
    return item.get("status") or {}


def count_of(item: Item, name: str) -> int:
    return int(status_of(item).get(name) or 0)


def conditions_of(item: Item) -> dict[str, Item]:
    """The conditions by type. Of several with one type, the last counts."""
    return conditions_in(status_of(item))


def conditions_in(part: Item) -> dict[str, Item]:
    """The conditions of one part of a status, such as a listener."""
    return {str(one.get("type")): one for one in part.get("conditions") or () if isinstance(one, dict)}


def is_older_generation(item: Item, observed: object) -> bool:
    """Whether `observed`, a number or its text, names an earlier generation than the object's."""
    return str(observed).lstrip("-").isdigit() and int(str(observed)) < int(
        item["metadata"].get("generation") or 0
    )


def condition_is_false(condition: Item | None) -> bool:
    return condition is not None and str(condition.get("status")).lower() == "false"


def condition_is_true(condition: Item | None) -> bool:
    return condition is not None and str(condition.get("status")).lower() == "true"


def describe_condition(condition: Item) -> str:
    words = ": ".join(str(condition[key]) for key in ("reason", "message") if condition.get(key))
    return one_line(words or f"{condition.get('type')} is {condition.get('status')}", DETAIL_MAX)


def pending(detail: str) -> Readiness:
    return Readiness(progress=Progress.PENDING, detail=detail)


def waiting(detail: str) -> Readiness:
    return Readiness(progress=Progress.WAITING, detail=detail)


def failed(detail: str) -> Readiness:
    return Readiness(progress=Progress.FAILED, detail=detail)


def is_paused_by_manifest(item: Item) -> bool:
    return any(
        entry.get("manager") == MANAGER and "f:paused" in (entry.get("fieldsV1") or {}).get("f:spec", ())
        for entry in item["metadata"].get("managedFields") or ()
    )
