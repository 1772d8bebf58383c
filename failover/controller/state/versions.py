"""Finds the clusters whose objects are of another version than the intended one, by the digests on the live objects.

The ledger stands in for an object that was not read since we last applied it.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from failover.controller.state.releases import Releases
from failover.execution.runs.object_ledger import ObjectLedger
from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import ClusterInventory
from failover.model.objects import ClusterObjects, ObjectRef, OwnedObject, Release, WantedObject
from failover.model.policy import Policy
from failover.model.snapshot import OtherVersion

OtherVersions = Mapping[tuple[ClusterName, ApplicationName], OtherVersion]
LiveDigests = Mapping[ClusterName, tuple[tuple[OwnedObject, str], ...]]
"""By cluster: the rows of the ledger whose object carried another digest at the last reading, each with that digest."""


def live_digests(
    owned: Mapping[ObjectRef, OwnedObject], reading: ClusterObjects, releases: Iterable[Release]
) -> tuple[tuple[OwnedObject, str], ...]:
    """`owned`: the ledger's rows when the reading began. An object with another UID counts if it has the intended version."""
    intended = {item.digest for release in releases for item in release.clusters.get(reading.cluster, ())}
    rows = ((owned.get(state.ref), state) for state in reading.states if state.exists and state.digest)
    return tuple(
        (row, state.digest)
        for row, state in rows
        if row is not None
        and row.digest != state.digest
        and (row.uid == state.uid or state.digest in intended)
    )


def _as_read(
    owned: Mapping[ObjectRef, OwnedObject], live: Iterable[tuple[OwnedObject, str]]
) -> Mapping[ObjectRef, OwnedObject]:
    read = {row.ref: replace(row, digest=digest) for row, digest in live if owned.get(row.ref) is row}
    return {**owned, **read} if read else owned


def other_versions(
    releases: Releases, ledger: ObjectLedger, live: LiveDigests, besides: Collection[ApplicationName]
) -> OtherVersions:
    """`besides`: applications that are being deployed just now."""
    found = {}
    for release in releases.in_force():
        name, last = release.application, releases.deployed[release.application].release
        for cluster, items in release.clusters.items() if name not in besides else ():
            owned = _as_read(ledger.owned.get(cluster, {}), live.get(cluster, ()))
            if rows := _other_rows(name, items, owned):
                tried = (
                    {item.digest for item in last.clusters.get(cluster, ())}
                    if last.version != release.version
                    else set()
                )
                unproven = any(row.digest in tried for row in rows)
                found[cluster, name] = OtherVersion(
                    objects=(refs := tuple(row.ref for row in rows)),
                    unproven=unproven,
                    unknown=tuple(
                        item.ref for item in items if item.ref in refs and _is_unknown(item, releases, ledger)
                    ),
                )
    return found


def unpromoted(
    policy: Policy, inventories: Mapping[ClusterName, ClusterInventory]
) -> dict[ApplicationName, frozenset[ClusterName]]:
    """See `Releases.unpromoted`. A Rollout without replicas passes or keeps its steps whatever the version is worth."""
    found = {}
    for application in policy.applications:
        states = [
            (name, state)
            for one in application.workloads
            if one.ref.is_rollout
            for name, seen in inventories.items()
            if (state := seen.workload(one.ref)) is not None
        ]
        if any(state.unpromoted and state.wanted for _, state in states):
            found[application.name] = frozenset(name for name, state in states if not state.exists)
    return found


def _is_unknown(item: WantedObject, releases: Releases, ledger: ObjectLedger) -> bool:
    rows = (owned.get(item.ref) for owned in ledger.owned.values())
    return (
        item.ref.kind == "Secret"
        and releases.body(item.digest) is None
        and not any(row is not None and row.digest == item.digest for row in rows)
    )


def _other_rows(
    name: ApplicationName, items: Iterable[WantedObject], owned: Mapping[ObjectRef, OwnedObject]
) -> list[OwnedObject]:
    """Applications share namespaces, and Jobs and hooks run only at their occasions."""
    return [
        row
        for item in items
        if (row := owned.get(item.ref)) is not None and row.digest != item.digest and row.application == name
        if item.ref.kind != "Namespace" and item.traits.job is None and item.traits.hook is None
    ]
