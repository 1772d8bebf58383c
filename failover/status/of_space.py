"""Conditions of a store that runs out of space: the controllers' volumes, and etcd's quota."""

from collections.abc import Iterator, Mapping

from failover.model.store_space import Fullness, Space, quota_space
from failover.model.text import capitalised, join_abbreviated
from failover.status.condition import Condition, Severity
from failover.status.controller_rows import EtcdMemberRow
from failover.status.document import Status

VOLUME_REMEDY = (
    "Enlarge the volume; in a cluster it is the PersistentVolumeClaim "
    "data-failover-controller-0 in the namespace failover."
)
RUNBOOK = ("failover runbook store-fills",)
QUOTA_REMEDY = "Raise `etcd.quotaBytes` in the values of `failover install`, or etcd's --quota-backend-bytes."


def volumes_of(status: Status) -> dict[str, Space]:
    rows = status.get("volumes", ())
    return {
        one["controller"]: Space(used_bytes=one["used_bytes"], size_bytes=one["size_bytes"]) for one in rows
    }


def quota_of(member: EtcdMemberRow) -> Space:
    return quota_space(member["used_bytes"], member.get("in_use_bytes", 0), member["quota_bytes"])


def quotas_of(status: Status) -> dict[str, Space]:
    """Returns each etcd member's quota usage, omitting members that report no quota."""
    return {
        one["name"] or one["address"]: quota_of(one)
        for one in status.get("members", ())
        if one["quota_bytes"]
    }


def store_space_conditions(status: Status) -> Iterator[Condition]:
    """Yields one condition for all volumes and one for all etcd members, because they fill up together."""
    volume = _describe_fullest("the volume of controller", volumes_of(status), VOLUME_REMEDY)
    if volume and not status["leader"].get("disk"):  # otherwise `disk-full` says it
        yield Condition.of(
            "volume-fills", severity=volume[0], summary=volume[1], sentence=volume[2], commands=RUNBOOK
        )
    if quota := _describe_fullest("the quota of etcd member", quotas_of(status), QUOTA_REMEDY):
        yield Condition.of(
            "quota-fills", severity=quota[0], summary=quota[1], sentence=quota[2], commands=RUNBOOK
        )


def _describe_fullest(
    what: str, spaces: Mapping[str, Space], remedy: str
) -> tuple[Severity, str, str] | None:
    """Returns (severity, summary, sentence) for the fullest volume or quota, or None if all have enough free space."""
    found = sorted(
        (name for name, one in spaces.items() if one.fullness), key=lambda name: -spaces[name].fullness
    )
    if not found:
        return None
    worst = spaces[found[0]]
    summary = f"{what} {found[0]} is {worst.share:.0%} full"
    others = f", and storage is nearly full at {join_abbreviated(found[1:])} too" if found[1:] else ""
    when = "now" if worst.fullness is Fullness.RESERVE else f"once usage reaches {Fullness.RESERVE.value}%"
    sentence = (
        f"{capitalised(summary)}{others}. To save storage space, deploys, policy "
        f"pushes and drills are refused {when}. {remedy}"
    )
    return Severity.PAGE if worst.fullness >= Fullness.PAGE else Severity.WARN, summary, sentence
