"""The AAAA record of a name that also has an A record changes in a step of its own, an "IPv6 step".

A provider accepts or refuses a change as a whole, and its credentials may allow only A. So no change of an A record
contains or waits for an IPv6 step. Replicas stop only after both. The step's id marks it, so the journal needs no field.
"""

from collections.abc import Iterable

from failover.model.ids import StepId
from failover.model.policy import Application
from failover.model.records import RecordType
from failover.model.steps import Step
from failover.model.zones import DNSName

IPV6_SUFFIX = ":ipv6"


def follows_ipv4(application: Application, name: DNSName) -> bool:
    """Whether this is the AAAA record of a name whose A record the application has too."""
    return name.record_type is RecordType.AAAA and any(
        (other.name, other.record_type) == (name.name, RecordType.A) for other in application.dns
    )


def is_ipv6_step(step: StepId) -> bool:
    return step.endswith(IPV6_SUFFIX) and step.startswith("records:")


def without_ipv6_steps[S: Step](steps: Iterable[S]) -> list[S]:
    return [step for step in steps if not is_ipv6_step(step.id)]


def shared_needs(step: Step) -> tuple[StepId, ...]:
    """The needs that all DNS steps of one stage have in common, whatever their zone and address family."""
    return tuple(needed for needed in step.needs if not is_ipv6_step(needed))
