"""Decides whether a Gateway API object (a Gateway, route or policy) is ready, so that a deploy can wait for it.

A route's status has one "report", a list of conditions, for each parent, such as the Gateway that it attaches to. A policy has
one for each ancestor. The worst report decides. The conditions and reasons are those in `apis/v1` of version 1.5.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import Any

from failover.kube.apply.conditions import (
    APPLIED,
    GENERATION_NOT_OBSERVED,
    READY,
    UNREPORTED,
    Item,
    condition_is_false,
    condition_is_true,
    conditions_in,
    describe_condition,
    failed,
    is_older_generation,
    pending,
    spec_of,
    status_of,
    waiting,
)
from failover.model.objects import ObjectRef, Progress, Readiness
from failover.model.text import one_line

GROUP = "gateway.networking.k8s.io"
_GROUPS = (GROUP, "gateway.networking.x-k8s.io")
_UNANSWERED = replace(UNREPORTED, needs_patience=True)
_POSITIVE_CONDITIONS = ("Accepted", "ResolvedRefs", "Programmed")
_NEGATIVE_CONDITIONS = ("Conflicted", "PartiallyInvalid")
_IN_PROGRESS_REASONS = ("Pending", "Waiting", "NotReconciled", "NoResources")
_TRANSIENT_REASONS = (
    "BackendNotFound",
    "RefNotPermitted",
    "TargetNotFound",
    "InvalidCACertificateRef",
    "NoValidCACertificate",
)
"""Temporary reasons, which clear once the controller sees another object of the same deploy."""
_WORST_FIRST = (Progress.FAILED, Progress.PENDING, Progress.WAITING, Progress.READY)


def gateway_rule(ref: ObjectRef, item: Item) -> Callable[[Item], Readiness] | None:
    """Returns the function that judges this object's readiness, or None if this module has none. An object of another API group
    counts as a policy if its status lists `ancestors`.
    """
    if ref.group not in _GROUPS:
        return _policy if status_of(item).get("ancestors") else None
    if ref.kind.endswith("Route"):
        return _route
    if ref.kind.endswith("Policy"):
        return _policy
    if ref.kind in ("Gateway", "ListenerSet", "XListenerSet"):
        return _gateway
    return _accepted if ref.kind in ("GatewayClass", "XMesh") else None


def _accepted(item: Item) -> Readiness:
    return _judge_conditions(item, status_of(item), "", needs=("Accepted",))


def _gateway(item: Item) -> Readiness:
    """Judges a Gateway and its listeners. An invalid certificate reference counts as pending, because the listener and its Gateway
    are invalid until an issuer has created the Secret.
    """
    named = {one.get("name") for one in spec_of(item).get("listeners") or ()}
    listeners = [one for one in status_of(item).get("listeners") or () if one.get("name") in named]
    for one in listeners:
        refs = conditions_in(one).get("ResolvedRefs") or {}
        if condition_is_false(refs) and refs.get("reason") == "InvalidCertificateRef":
            return pending(f"listener {one_line(one['name'])}: {describe_condition(refs)}")
    own = _judge_conditions(item, status_of(item), "", needs=("Accepted", "Programmed"))
    parts = [_judge_conditions(item, one, f"listener {one['name']}", needs=()) for one in listeners]
    if own.progress is Progress.WAITING:  # listeners are not programmed before their Gateway is
        parts = [one for one in parts if one.progress is Progress.FAILED]
    return _worst([*parts, own])


def _route(item: Item) -> Readiness:
    """Every parent that the route names must accept it. Reports on former parents do not count."""
    reports, parents = status_of(item).get("parents") or (), spec_of(item).get("parentRefs") or ()
    if not parents:
        return _worst(_judge_reports(item, reports, "parentRef")) if reports else APPLIED
    found: list[Readiness] = []
    for parent in parents:
        key = _parent_key(item, parent)
        near = [one for one in reports if _parent_key(item, one["parentRef"])[:4] == key[:4]]
        exact = [one for one in near if _parent_key(item, one["parentRef"]) == key]
        whole = [one for one in near if not any(_parent_key(item, one["parentRef"])[4:])]
        silent = replace(
            _UNANSWERED,
            detail=f"{one_line(_parent_label(parent))} has not reported a status for this route yet",
        )
        found += list(_judge_reports(item, exact or whole, "parentRef")) or [silent]
    return _worst(found)


def _policy(item: Item) -> Readiness:
    reports = status_of(item).get("ancestors") or ()
    current = [one for one in reports if not _is_stale(item, conditions_in(one).values())]
    return _worst(_judge_reports(item, current or reports, "ancestorRef")) if reports else _UNANSWERED


def _judge_reports(item: Item, reports: Iterable[Item], field: str) -> Iterator[Readiness]:
    return (_judge_conditions(item, one, _parent_label(one[field]), needs=("Accepted",)) for one in reports)


def _parent_key(item: Item, parent: Item) -> tuple[Any, ...]:
    """Returns (group, kind, namespace, name, section name, port) of a parent reference, with defaults filled in. The last two
    select the listener.
    """
    namespace = parent.get("namespace") or item["metadata"].get("namespace")
    named = (parent.get("group", GROUP), parent.get("kind") or "Gateway", namespace, parent.get("name"))
    return (*named, parent.get("sectionName"), parent.get("port"))


def _parent_label(parent: Item) -> str:
    return f"{parent.get('kind') or 'Gateway'} {parent.get('name')}"


def _is_stale(item: Item, conditions: Iterable[Item]) -> bool:
    """Whether all of these conditions are about an earlier generation."""
    behind = [is_older_generation(item, one.get("observedGeneration")) for one in conditions]
    return bool(behind) and all(behind)


def _judge_conditions(item: Item, part: Item, source: str, *, needs: tuple[str, ...]) -> Readiness:
    """Judges the conditions in `part`, a section of the object's status. `source` names that section in messages. The conditions
    in `needs` must be true; the others count only if they are reported.
    """
    known = {
        name: one
        for name, one in conditions_in(part).items()
        if name in (*_POSITIVE_CONDITIONS, *_NEGATIVE_CONDITIONS)
    }
    current = {name: one for name, one in known.items() if not _is_stale(item, [one])}
    if needs and all(map(_is_default, known.values())):
        return _UNANSWERED
    found = [
        _judge_unhealthy_condition(one)
        for name, one in current.items()
        if condition_is_true(one) == (name in _NEGATIVE_CONDITIONS)
    ]
    for name in needs:
        if name not in current:
            found.append(
                GENERATION_NOT_OBSERVED
                if name in known
                else replace(_UNANSWERED, detail=f"the {name} condition is not reported yet")
            )
    if not found:
        return replace(READY, tentative=any("observedGeneration" not in one for one in current.values()))
    worst = _worst(found)
    return replace(worst, detail=f"{one_line(source)}: {worst.detail}") if source else worst


def _is_default(condition: Item) -> bool:
    """Whether the condition is the CRD's default, which no controller has updated."""
    return condition.get("status") == "Unknown" and "observedGeneration" not in condition


def _judge_unhealthy_condition(condition: Item) -> Readiness:
    """Judges an unhealthy condition. As with a load balancer, a missing address does not block the deploy."""
    reason, words = condition.get("reason"), describe_condition(condition)
    if reason == "AddressNotAssigned":
        return replace(waiting(words), tentative=True)
    programs = condition.get("type") == "Programmed" and reason not in ("Invalid", "AddressNotUsable")
    if (
        programs
        or reason in _IN_PROGRESS_REASONS
        or not (condition_is_true(condition) or condition_is_false(condition))
    ):
        return pending(words)
    return replace(failed(words), needs_patience=reason in _TRANSIENT_REASONS)


def _worst(found: Iterable[Readiness]) -> Readiness:
    return min(found, key=lambda one: (_WORST_FIRST.index(one.progress), not one.tentative))
