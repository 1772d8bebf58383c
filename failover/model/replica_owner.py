"""Decides who set a replica count, or an autoscaler's minimum (the `number`): failover, a person or an autoscaler.

If a person scales `west` from 4 to 6, then 6 is the new normal (`baseline`). If failover did, a failback returns to 4.
A delivery tool that restores the 4, or repeats failover's 6, has chosen nothing. Any other number of its own is a person's.

The API server gives two pieces of evidence:

* `metadata.managedFields` names the field managers that own the number. A write that changes the number makes its sender the
only owner. A write of the same number changes nothing, except that a server-side apply becomes a further owner. A write
that a hold overrules also makes its sender the only owner, although the number stays.
* `metadata.resourceVersion` grows with every write, also when an object is deleted and created again. It shows whether an
inventory is older than a write of failover.

A number often has no owner. A write of 0 through the `scale` subresource removes all owners, and later writes through that
subresource add none. The journal decides then: failover records every number before it sends it.
"""

from collections.abc import Iterator
from datetime import datetime, timedelta
from enum import StrEnum
from functools import lru_cache

from failover.model.inventory import Autoscaler, WorkloadState
from failover.model.values import value_type

FAILOVER_MANAGER = "failover"
"""Begins the names of failover's field managers: `failover` applies objects, and `failover-e7` scales them in epoch 7."""
AUTOSCALERS = ("kube-controller-manager", "keda")
"""The field managers of the HorizontalPodAutoscaler controller and of KEDA begin with these words."""
RESTORE_TOOLS = ("velero",)
GITOPS_TOOLS = ("argocd", "kustomize-controller", "helm-controller")
"""These apply their manifests by themselves."""
DELIVERY_TOOLS = (*GITOPS_TOOLS, "helm", "terraform-provider-helm", "flagger")
"""Flagger writes its primary's count, or its autoscaler's limits, when it promotes a release."""
CACHE_LAG_MAX = timedelta(seconds=120)
"""No cache lags longer. An older version after this time means that the cluster's etcd was restored from a backup."""


class Owner(StrEnum):
    """Who set a number. Only a person's number changes the baseline replicas."""

    OURS = "ours"
    PERSON = "person"
    """A person, also through a tool such as Helm or Argo CD."""
    REVERTED = "reverted"
    """A delivery tool has put the baseline back."""
    AUTOSCALER = "autoscaler"
    UNCHANGED = "unchanged"
    """The number is the one that the last plan found and recorded."""
    STALE = "stale"
    """The inventory is older than failover's last write."""
    AMBIGUOUS = "ambiguous"


@value_type
class SeenNumber:
    """A replica count or an autoscaler's minimum, as an API server reported it at the time `at`."""

    number: int
    managers: tuple[str, ...] = ()
    version: str = ""
    at: datetime | None = None
    exists: bool = True
    autoscaled: bool = False
    """An autoscaler sizes the workload. This is never true of a minimum."""

    @staticmethod
    def replicas_of(state: WorkloadState, at: datetime | None = None) -> SeenNumber:
        return SeenNumber(
            number=state.wanted,
            managers=state.managers,
            version=state.resource_version,
            at=at,
            exists=state.exists,
            autoscaled=state.autoscaler is not None,
        )

    @staticmethod
    def minimum_of(autoscaler: Autoscaler, at: datetime | None = None) -> SeenNumber:
        return SeenNumber(
            number=autoscaler.min_replicas,
            managers=autoscaler.managers,
            version=autoscaler.resource_version,
            at=at,
        )


@value_type
class LastWrite:
    """What the journal says about failover's last write of one number."""

    at: datetime
    number: int | None = None
    """The number that was written. None if no write is known to have landed since a plan or a step found another number."""
    version: str = ""
    """The resourceVersion after the write. It is unknown without an answer, and in journals of earlier releases."""
    version_before: str = ""
    """The resourceVersion that the write named as its precondition."""
    unanswered: tuple[int, ...] = ()
    """The numbers that were sent after the last answered write. Each may have landed. Also a stop that no read has shown."""


def owner_of(
    seen: SeenNumber,
    recorded: int | None = None,
    write: LastWrite | None = None,
    *,
    baseline: int | None = None,
    away: bool = False,
) -> Owner:
    """Who set the number in `seen`. The first row of the table that applies decides.

    `recorded`: the number that the journal expects there; None without a record. `baseline`: the number in normal operation.
    `away`: the application has been moved away from this cluster.
    """
    for applies, owner in _owner_table(seen, recorded, write, baseline, away=away):
        if applies:
            return owner
    # Another manager owns the number, or it is newer than failover's last write and failover has not sent it.
    return Owner.PERSON


def _owner_table(
    seen: SeenNumber, recorded: int | None, write: LastWrite | None, baseline: int | None, *, away: bool
) -> Iterator[tuple[bool, Owner]]:
    older = write is not None and _is_older(seen, write)
    overdue = write is not None and seen.at is not None and seen.at - write.at > CACHE_LAG_MAX
    # A cache lags behind failover's write, or etcd was restored to a time before it.
    yield older and not overdue, Owner.STALE
    yield older, Owner.AMBIGUOUS
    # Nothing says who deleted a workload, or whether it will come back.
    yield not seen.exists, Owner.AMBIGUOUS
    # An autoscaler overwrites every other number, but leaves a workload at 0 alone.
    yield seen.autoscaled and seen.number > 0, Owner.AUTOSCALER
    # Further owners have only applied the same number afterwards.
    yield _any_begins(seen.managers, FAILOVER_MANAGER), Owner.OURS

    as_recorded = seen.number == recorded
    as_written = write is not None and as_recorded and seen.number == write.number
    as_sent = write is not None and seen.number in write.unanswered
    unordered = write is not None and not seen.version.isdecimal()
    only_tools = bool(seen.managers) and all(one.startswith(DELIVERY_TOOLS) for one in seen.managers)
    partly_refilled = away and (recorded or 0) < seen.number < (baseline or 0)
    yield (only_tools or not seen.managers) and (as_written or as_sent), Owner.OURS
    yield as_recorded and not as_written, Owner.UNCHANGED
    yield only_tools and seen.number == baseline, Owner.REVERTED
    # The autoscaler has been deleted since, or KEDA has stopped an idle workload.
    yield _any_begins(seen.managers, AUTOSCALERS), Owner.AUTOSCALER
    # A backup holds whichever number the workload had at that time.
    yield _any_begins(seen.managers, RESTORE_TOOLS), Owner.AMBIGUOUS
    # A cluster without clients runs well on too few replicas, so nobody would notice a wrong number before the failback.
    yield _any_begins(seen.managers, GITOPS_TOOLS) and partly_refilled, Owner.AMBIGUOUS
    yield not seen.managers and (recorded is None or unordered), Owner.AMBIGUOUS


@lru_cache(maxsize=1024)
def _any_begins(managers: tuple[str, ...], names: str | tuple[str, ...]) -> bool:
    return any(manager.startswith(names) for manager in managers)


def is_set_by_failover(state: WorkloadState) -> bool:
    """Whether the field managers alone show that failover set the replicas, or created the workload."""
    seen = SeenNumber(number=state.wanted, managers=state.managers, exists=state.exists)
    return owner_of(seen) is Owner.OURS


def _is_older(seen: SeenNumber, write: LastWrite) -> bool:
    """Whether the number was read before the write. Times decide only where the versions cannot."""
    if _are_comparable(seen.version, write.version):
        return int(seen.version) < int(write.version)
    if _are_comparable(seen.version, write.version_before) and int(seen.version) <= int(write.version_before):
        return True
    return seen.at is not None and seen.at <= write.at


def _are_comparable(first: str, second: str) -> bool:
    """kube-apiserver counts versions in decimal numbers. An aggregated API server may use any text."""
    return first.isdecimal() and second.isdecimal()
