"""Whether the host name of a database member exists in DNS."""

from enum import StrEnum

from failover.model.values import value_type

HOST_MISSING = "host-missing"
"""The code of the rule that keeps the writer from moving to such a member, and of the warning about that member."""
HOST_REMEDY = (
    "Point the name at the member's current address or load balancer. If the name exists only in a private DNS that the "
    "controllers cannot query, set `privateHost: true` for the member"
)


class Existence(StrEnum):
    FOUND = "found"
    MISSING = "missing"
    """DNS has answered that the name, or the end of its CNAME chain, has no address."""
    UNKNOWN = "unknown"


@value_type
class HostAnswer:
    """The result of one lookup. `error`: why it failed."""

    existence: Existence = Existence.UNKNOWN
    error: str = ""


@value_type
class HostState:
    """One controller's lookups of a host name. `answer` is from `asked_mono`, and its `existence` has held since `since_mono`."""

    answer: HostAnswer = HostAnswer()
    asked_mono: float = 0.0
    since_mono: float = 0.0
    was_found: bool = False
    """The name has resolved at some time, so no private DNS hides it from this controller."""

    @property
    def missing(self) -> bool:
        return self.answer.existence is Existence.MISSING
