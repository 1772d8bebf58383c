"""Compares labels with selectors, as the API server and the scheduler do."""

import re
from collections.abc import Iterable, Mapping

from failover.kube.reading.template_shapes import LabelSelector, Requirement

NUMBER = re.compile(r"[+-]?[0-9]{1,19}")
"""What the scheduler takes for a number. Python's `int` takes `1_000` too."""


def matches_selector(selector: LabelSelector, labels: Mapping[str, str]) -> bool:
    """Whether the labels match. An empty selector matches everything."""
    same = all(labels.get(key) == value for key, value in (selector.match_labels or {}).items())
    return same and matches(selector.match_expressions, labels)


def matches(requirements: Iterable[Requirement] | None, labels: Mapping[str, str]) -> bool:
    """Whether the labels meet all requirements. An unknown operator never matches."""
    return all(_meets_requirement(one, labels.get(one.key)) for one in requirements or ())


def _meets_requirement(requirement: Requirement, value: str | None) -> bool:
    values = requirement.values or []
    match requirement.operator:
        case "In":
            return value in values
        case "NotIn":
            return value not in values
        case "Exists":
            return value is not None
        case "DoesNotExist":
            return value is None
        case "Gt" | "Lt" if value is not None and len(values) == 1:
            return (
                _is_greater(value, values[0])
                if requirement.operator == "Gt"
                else _is_greater(values[0], value)
            )
    return False


def _is_greater(one: str, other: str) -> bool:
    return all(map(NUMBER.fullmatch, (one, other))) and int(one) > int(other)
