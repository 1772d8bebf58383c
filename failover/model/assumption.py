"""The facts that a plan assumes, such as a verdict or a replica count. `failover apply` checks each fact again."""

from enum import StrEnum

from failover.model.values import value_type


class AssumptionKind(StrEnum):
    """Kinds of facts that a plan assumes. `apply` checks each again, and names the first that no longer holds."""

    GENERATION = "generation"
    VERDICT = "verdict"
    REPLICAS = "replicas"
    RECORD_SET = "record-set"


@value_type
class Assumption:
    """One fact that a plan assumes: the subject `what` has the value `value`.

    Depending on `about`, the subject is written as a cluster's name, as `cluster workload`, or as `zone name type`.
    """

    about: AssumptionKind
    what: str
    value: str
