"""The `selector` of an entry in an Application's `workloads`, written as in Kubernetes."""

import re
from typing import Annotated, Literal

from pydantic import AfterValidator, Field

from failover.model.labels import LabelRequirement
from failover.policy.fields import Document, quote_value

_WORD = r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"


def _label_key(value: str) -> str:
    if not re.fullmatch(rf"([-a-z0-9.]{{1,253}}/)?{_WORD}", value):
        raise ValueError(f"{quote_value(value)} is not a label key, such as app.kubernetes.io/part-of")
    return value


def _label_value(value: str) -> str:
    if value and not re.fullmatch(_WORD, value):
        raise ValueError(f"{quote_value(value)} is not a label value: use up to 63 letters, digits and - _ .")
    return value


LabelKey = Annotated[str, AfterValidator(_label_key)]
LabelValue = Annotated[str, AfterValidator(_label_value)]


class LabelExpressionDocument(Document):
    """A condition on one label of a workload."""

    key: LabelKey = Field(description="Key of the label.")
    operator: Literal["In", "NotIn", "Exists", "DoesNotExist"] = Field(
        description="How the label is compared. `In` and `NotIn` need `values`."
    )
    values: list[LabelValue] = Field([], max_length=100, description="Values for `In` and `NotIn`.")


class LabelSelectorDocument(Document):
    """Selects workloads by their own labels (`metadata.labels`), as `kubectl get --selector` does. All conditions must hold."""

    match_labels: dict[LabelKey, LabelValue] = Field({}, description="Labels that the workload must have.")
    match_expressions: list[LabelExpressionDocument] = Field(
        [], max_length=100, description="Further conditions on its labels."
    )

    @property
    def requirements(self) -> tuple[LabelRequirement, ...]:
        found = {LabelRequirement(key=key, values=(value,)) for key, value in self.match_labels.items()}
        found |= {
            LabelRequirement(
                key=one.key,
                values=tuple(sorted(set(one.values))),
                negated=one.operator in ("NotIn", "DoesNotExist"),
            )
            for one in self.match_expressions
        }
        return tuple(sorted(found, key=str))
