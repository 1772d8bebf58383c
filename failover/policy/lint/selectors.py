"""Checks the entries of `workloads` that select by namespace or label instead of by name."""

from collections.abc import Iterator, Sequence

from failover.model.labels import LabelRequirement
from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.documents import WorkloadDocument

_Earlier = dict[tuple[str, str], list[tuple[str, frozenset[LabelRequirement]]]]
"""By kind and namespace: the application and the label requirements of each selector so far."""


def check_selectors(applications: Sequence[Parsed]) -> Iterator[Problem]:
    earlier: _Earlier = {}
    for item in applications:
        for number, one in enumerate(item.document.spec.workloads):
            path = ("spec", "workloads", number)
            for place, sentence in _entry_problems(one):
                yield item.marked.problem((*path, *place), sentence)
            name = item.document.metadata.name
            if one.selects and not item.repaired and (sentence := _overlap(name, one, earlier)):
                yield item.marked.problem(path, sentence)


def _entry_problems(one: WorkloadDocument) -> Iterator[tuple[tuple[str | int, ...], str]]:
    if not one.selects:
        if not one.name and not one.names:
            yield (), "name is missing. To select the whole namespace, leave out `name` and `names`"
        elif one.selector is not None:
            yield ("selector",), "cannot be combined with `name` or `names`: write two entries"
        return
    if "selector" in one.model_fields_set and not one.requirements:
        yield ("selector",), "is empty. To select the whole namespace, leave out `selector`"
    for at, expression in enumerate(one.selector.match_expressions if one.selector else ()):
        if bool(expression.values) != (expression.operator in ("In", "NotIn")):
            needs = "takes no" if expression.values else "needs"
            yield ("selector", "matchExpressions", at), f"the operator {expression.operator} {needs} `values`"
    if "kind" not in one.model_fields_set and one.api_version not in (None, "apps/v1"):
        yield ("apiVersion",), "needs `kind`"
    if all(requirement.negated for requirement in one.requirements):
        sentence = (
            "would also apply to a database that is added to this namespace later: "
            "set it in an entry with `name`, `names` or `selector.matchLabels`"
        )
        if one.writers == "many":
            yield ("writers",), sentence
        if one.volumes != "local":
            yield ("volumes",), sentence


def _overlap(application: str, one: WorkloadDocument, earlier: _Earlier) -> str:
    """Why the entry conflicts with an earlier one, or "". Adds the entry to `earlier`."""
    own, rivals, shadowed = frozenset(one.requirements), list[str](), 0
    for kind in one.kinds:
        others = earlier.setdefault((kind, one.namespace), [])
        rivals += [name for name, labels in others if name != application and labels == own]
        shadowed += any(name == application and labels == own for name, labels in others)
        others.append((application, own))
    if rivals:
        return (
            f"selects the same workloads in the namespace {one.namespace} as application {rivals[0]}: "
            "tell them apart with `selector` or `names`"
        )
    return "has no effect: an earlier entry selects the same workloads" * (shadowed == len(one.kinds))
