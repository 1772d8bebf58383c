"""The facts that a plan assumes, such as a verdict or a replica count. `failover apply` checks each fact again."""

from dataclasses import dataclass
from enum import StrEnum


class AssumptionKind(StrEnum):
    """Kinds of facts that a plan assumes. `apply` checks each again, and names the first that no longer holds."""

    GENERATION = "generation"
    VERDICT = "verdict"
    REPLICAS = "replicas"
    RECORD_SET = "record-set"


@dataclass(frozen=True, slots=True, kw_only=True)
class Assumption:
    """One fact that a plan assumes: the subject `what` has the value `value`.

    Depending on `about`, the subject is written as a cluster's name, as `cluster workload`, or as `zone name type`.
    """

    about: AssumptionKind
    what: str
    value: str
