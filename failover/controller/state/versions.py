"""Finds the clusters that run another version of an application than the desired one, for example after a missed deploy.

Each deployed object carries a digest of its contents, which is compared with the digest in the desired `Release` (a version of
the manifests). The *ledger* has one row for each object that failover has applied. For an object that was not read since then,
the ledger's digest is used.
"""

from collections.abc import Collection, Iterable, Mapping
from datetime import UTC, datetime

from failover.controller.state.releases import Releases
from failover.execution.runs.object_ledger import ObjectLedger
from failover.model.ids import ApplicationName, ClusterName
from failover.model.inventory import ClusterInventory
from failover.model.objects import ClusterObjects, ObjectRef, OwnedObject, Release, WantedObject
from failover.model.policy import Policy
from failover.model.snapshot import OtherVersion
from failover.model.values import replace

NEVER = datetime.max.replace(tzinfo=UTC)
OtherVersions = Mapping[tuple[ClusterName, ApplicationName], OtherVersion]
LiveDigests = Mapping[ClusterName, tuple[tuple[OwnedObject, str], ...]]
"""By cluster: the ledger rows whose live object had a different digest at the last read, each with that digest."""


def live_digests(
    owned: Mapping[ObjectRef, OwnedObject], reading: ClusterObjects, releases: Iterable[Release]
) -> tuple[tuple[OwnedObject, str], ...]:
    """Returns the ledger rows whose live object has another digest, each with that digest.

    `owned`: the ledger's rows when the read began. An object with another UID counts if it has the desired version.
    """
    desired = {item.digest for release in releases for item in release.clusters.get(reading.cluster, ())}
    rows = ((owned.get(state.ref), state) for state in reading.states if state.exists and state.digest)
    return tuple(
        (row, state.digest)
        for row, state in rows
        if row is not None
        and row.digest != state.digest
        and (row.uid == state.uid or state.digest in desired)
    )


def _with_live_digests(
    owned: Mapping[ObjectRef, OwnedObject], live: Iterable[tuple[OwnedObject, str]]
) -> Mapping[ObjectRef, OwnedObject]:
    read = {row.ref: replace(row, digest=digest) for row, digest in live if owned.get(row.ref) is row}
    return {**owned, **read} if read else owned


def other_versions(
    releases: Releases,
    ledger: ObjectLedger,
    live: LiveDigests,
    besides: Collection[ApplicationName],
    complete_from: datetime | None,
) -> OtherVersions:
    """Returns the objects that differ from the desired version, by cluster and application.

    Skips the applications in `besides`, which are being deployed just now. The store may lack deploys from before
    `complete_from`, so a cluster may also run a newer version than the store knows.
    """
    found = {}
    for release in releases.in_force():
        name, last = release.application, releases.deployed[release.application].release
        is_dated = complete_from is not None and releases.deployed[name].at < complete_from
        for cluster, items in release.clusters.items() if name not in besides else ():
            owned = _with_live_digests(ledger.owned.get(cluster, {}), live.get(cluster, ()))
            rows = _mismatched_rows(name, items, owned)
            if is_dated and (newer := _unrecorded_version(rows, cluster, releases, ledger)):
                found[cluster, name] = newer
            elif rows:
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
                        item.ref
                        for item in items
                        if item.ref in refs and _is_secret_unavailable(item, releases, ledger)
                    ),
                )
    return found


def _unrecorded_version(
    rows: list[OwnedObject], cluster: ClusterName, releases: Releases, ledger: ObjectLedger
) -> OtherVersion | None:
    """Returns the live objects among `rows` that have a version of which this store has no record, or None."""
    if not rows:
        return None
    deployed, wanted = releases.deployed[rows[0].application], releases.wanted.get(rows[0].application)

    def digests(release: Release | None) -> set[str]:
        return {item.digest for item in release.clusters.get(cluster, ())} if release else set()

    known = digests(deployed.release) | digests(deployed.previous)
    newer = [one for one in rows if one.digest not in (*known, ledger.owned[cluster][one.ref].digest)]
    if not newer:
        return None
    in_manifests = digests(wanted).issuperset(one.digest for one in newer)
    older = wanted is not None and any(
        one and one.version == wanted.version for one in (deployed.release, deployed.previous)
    )
    refs = tuple(one.ref for one in newer)
    return OtherVersion(objects=refs, newer=True, in_manifests=in_manifests, older_in_manifests=older)


def unpromoted(
    policy: Policy, inventories: Mapping[ClusterName, ClusterInventory]
) -> dict[ApplicationName, frozenset[ClusterName]]:
    """Returns the applications with an Argo Rollout that is not fully promoted, each with the clusters that lack a Rollout.

    Ignores Rollouts without replicas, whose progress says nothing about the version.
    """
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


def _is_secret_unavailable(item: WantedObject, releases: Releases, ledger: ObjectLedger) -> bool:
    rows = (owned.get(item.ref) for owned in ledger.owned.values())
    return (
        item.ref.kind == "Secret"
        and releases.body(item.digest) is None
        and not any(row is not None and row.digest == item.digest for row in rows)
    )


def _mismatched_rows(
    name: ApplicationName, items: Iterable[WantedObject], owned: Mapping[ObjectRef, OwnedObject]
) -> list[OwnedObject]:
    """Returns the rows with another digest. Skips namespaces, which are shared, and Jobs and hooks, which run only at certain
    times.
    """
    return [
        row
        for item in items
        if (row := owned.get(item.ref)) is not None and row.digest != item.digest and row.application == name
        if item.ref.kind != "Namespace" and item.traits.job is None and item.traits.hook is None
    ]
