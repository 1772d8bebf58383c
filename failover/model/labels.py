"""Kubernetes label selectors. An object matches if its labels meet every requirement."""

from collections.abc import Mapping

from failover.model.values import value_type


@value_type
class LabelRequirement:
    """The label `key` has one of `values`, or any value if there are none. `negated`: the opposite."""

    key: str
    values: tuple[str, ...] = ()
    negated: bool = False

    def is_met_by(self, labels: Mapping[str, str]) -> bool:
        return (self.key in labels and (not self.values or labels[self.key] in self.values)) != self.negated

    def __str__(self) -> str:
        """As `kubectl --selector` takes it."""
        if not self.values:
            return "!" * self.negated + self.key
        if len(self.values) == 1:
            return f"{self.key}{'!' * self.negated}={self.values[0]}"
        return f"{self.key} {'notin' if self.negated else 'in'} ({','.join(self.values)})"
