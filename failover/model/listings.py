"""The workloads of a cluster in the namespaces that the policy's selectors cover. The listings are part of its inventory."""

from dataclasses import dataclass
from functools import cached_property

from failover.model.codec import later
from failover.model.values import value_type

LISTED_MAX = 500
"""Workloads of one kind in one namespace. A longer list counts as unreadable, so that no namespace can exhaust the controller."""


@value_type
class ListedWorkload:
    name: str
    labels: tuple[tuple[str, str], ...] = ()
    template: str = later("")
    """For Flagger's primary: the name of the Deployment that it copies, which is not listed, and whose `labels` these are."""


@dataclass(frozen=True, kw_only=True)
class WorkloadListing:
    """The workloads of one kind and namespace that a selector may find.

    `error`: why the latest list failed. `workloads` are then those of the last list that did not.
    """

    object_kind: str
    namespace: str
    workloads: tuple[ListedWorkload, ...] = ()
    error: str = ""

    @cached_property
    def names(self) -> frozenset[str]:
        return frozenset(one.name for one in self.workloads)
