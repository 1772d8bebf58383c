"""Warns of misspelt kinds and fields in manifests of built-in Kubernetes kinds, such as `replica` for `replicas`.

Objects are compared with "models", which list the fields of API types such as `V1Container`. A mismatch is only a warning,
because a cluster may be newer than the models.
"""

from collections.abc import Iterable, Iterator, Mapping
from difflib import SequenceMatcher
from itertools import islice
from typing import Any, Protocol

from failover.model.reasons import Problem
from failover.policy.fields import closest_name, quote_value
from failover.policy.manifests.kinds import GROUPS, KINDS, group_of
from failover.policy.manifests.reading import PROBLEMS_MAX, SourceObject
from failover.policy.marked import Path_

GROUP_TYPO_SIMILARITY = 0.93
"""A group at least this similar to a built-in group counts as a typo. `networking.gke.io` and `networking.k8s.io` score 0.88."""


class BuiltInKinds(Protocol):
    """Looks up the built-in Kubernetes kinds and their fields.

    A field's type is a string: a model's name, `list[TYPE]` or `dict[str, TYPE]`. Any other string means a plain value.
    """

    def kinds(self, api_version: str) -> Mapping[str, str]:
        """The model of each kind of an API; empty for an unknown API."""

    def fields(self, model: str) -> Mapping[str, str]:
        """Returns the type of each field of a model; empty if `model` is not a model."""


def misspellings(objects: Iterable[SourceObject], known: BuiltInKinds) -> list[Problem]:
    """The warnings about one application's objects, each of which has `apiVersion` and `kind`."""
    return list(islice((one for written in objects for one in _check_object(written, known)), PROBLEMS_MAX))


def _check_object(written: SourceObject, known: BuiltInKinds) -> Iterator[Problem]:
    version, kind = written.data["apiVersion"], written.data["kind"]
    usual = KINDS.get(kind)
    if group_of(version) not in GROUPS and (
        usual is None or not _is_mistyped(group_of(version), usual.group)
    ):
        return  # a custom resource
    models = known.kinds(version) if group_of(version) in GROUPS else {}
    if kind in models:
        for path, sentence in _unknown_fields(written.data, models[kind], known):
            yield written.problem(path, sentence, key=True, warning=True)
    elif usual is not None:
        sentence = (
            f"current Kubernetes versions have no {kind} in apiVersion "
            f"{quote_value(version)}: did you mean {usual.api_version!r}?"
        )
        yield written.problem(("apiVersion",), sentence, warning=True)
    else:
        sentence = (
            f"{quote_value(kind)} is not a known kind of apiVersion {quote_value(version)} in "
            f"current Kubernetes versions{_suggest_kind(kind, models)}"
        )
        yield written.problem(("kind",), sentence, warning=True)


def _is_mistyped(group: str, built_in: str) -> bool:
    """Whether `group` looks like a typo for `built_in`. A group without a dot cannot belong to a custom resource."""
    return "." not in group or SequenceMatcher(None, group[:120], built_in).ratio() >= GROUP_TYPO_SIMILARITY


def _suggest_kind(kind: str, of_its_api: Mapping[str, str]) -> str:
    near = closest_name(kind, [*KINDS, *of_its_api])
    if not near:
        return ""
    return f": did you mean {near!r}{'' if near in of_its_api else f' of {KINDS[near].api_version}'}?"


def _unknown_fields(data: Any, model: str, known: BuiltInKinds) -> Iterator[tuple[Path_, str]]:
    """Yields (path, message) for each field in `data` that the models do not know. Leaves wrong types to the API server."""
    todo: list[tuple[Path_, Any, str, str]] = [((), data, model, "")]
    while todo:
        path, value, type_, outer = todo.pop()
        below: list[tuple[Path_, Any, str, str]] = []
        if isinstance(value, list) and type_.startswith("list["):
            below = [
                ((*path, number), item, _element_type(type_), outer) for number, item in enumerate(value)
            ]
        elif isinstance(value, dict) and type_.startswith("dict["):
            below = [((*path, key), item, _element_type(type_), outer) for key, item in value.items()]
        elif isinstance(value, dict) and (fields := known.fields(type_)):
            below = [((*path, key), item, fields[key], type_) for key, item in value.items() if key in fields]
            for key in (key for key in value if key not in fields):
                yield (
                    (*path, key),
                    f"is not a known field here{_suggest_field(str(key), fields, outer, known)}",
                )
        todo += reversed(below)


def _element_type(type_: str) -> str:
    """Returns the element type, such as `V1Container` for `list[V1Container]` or `dict[str, V1Container]`."""
    return type_.partition("[")[2].removesuffix("]").removeprefix("str, ")


def _suggest_field(key: str, fields: Mapping[str, str], outer: str, known: BuiltInKinds) -> str:
    """Returns a hint for an unknown field: a similar name, or the nesting level where it belongs. `outer` is the parent's model."""
    near = closest_name(key, fields)
    if near and SequenceMatcher(None, key.lower()[:120], near.lower()).ratio() >= 0.8:
        return f": did you mean {near!r}?"
    inner = [name for name, type_ in fields.items() if key in known.fields(_element_type(type_) or type_)]
    if inner:
        return f": should this field be nested under {inner[0]!r}?"
    if key in known.fields(outer):
        return ": does this field belong one level up in the YAML?"
    return f": did you mean {near!r}?" if near else ""
