"""Reads from the store which Kubernetes objects failover has deployed, or has yet to deploy, to each cluster.

`failover join` uses this to keep the permissions for those objects. For example, a CronJob that was removed from the manifests
of `shop` may still exist in `east`, where failover must remain able to delete it. A `Release` is one deployed version of an
application.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from failover.cli import exit_codes
from failover.cli.actions.journal_reading import journal_state
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.controller.state.deletions import DELETIONS_KEY
from failover.controller.state.releases import RELEASE_KEY, Deployed
from failover.execution.runs.object_ledger import ObjectLedger
from failover.model.codec import DecodeError, from_newer
from failover.model.deletion import Deletion
from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import Manifest, Manifests, Release, WantedObject
from failover.policy import LoadResult
from failover.store.reader import NoStore, has_store


@dataclass(frozen=True, slots=True, kw_only=True)
class DeployedObjects:
    """The store's records of deployed objects.

    `deployed`: the last deploy of each application. `deleted`: the applications that a person has deleted since. `ledger`: the
    list of objects that failover manages in each cluster.
    """

    deployed: Mapping[ApplicationName, Deployed] = field(default_factory=dict)
    deleted: frozenset[ApplicationName] = frozenset()
    ledger: ObjectLedger = field(default_factory=ObjectLedger)

    def in_force(self, cluster: ClusterName, files: LoadResult) -> list[Manifests]:
        """Return the manifests that a failover would apply to a cluster, even if it joined after their deploy."""
        found, wanted = [], files.manifests
        live = {one.name for one in files.policy.applications} - self.deleted
        for name, last in self.deployed.items():
            clusters = last.release.clusters
            new = name in wanted and cluster in wanted[name].clusters
            items = clusters.get(cluster) or (_in_any_cluster(last.release) if new else ())
            if items and name in live:
                found.append(_as_manifests(last, cluster, items))
        return found

    def previous(self, cluster: ClusterName, application: ApplicationName) -> list[Manifests]:
        """The version that `deploy --previous` brings to a cluster, if there is one."""
        last = self.deployed.get(application)
        if last is None or last.previous is None:
            return []
        return [_as_manifests(last, cluster, last.previous.clusters.get(cluster, ()))]

    def held(self, cluster: ClusterName) -> list[Manifests]:
        """Return the objects that failover still manages in a cluster. An object with unknown contents has no body."""
        objects: dict[ApplicationName, list[Manifest]] = defaultdict(list)
        for row in self.ledger.rows(cluster):
            last = self.deployed.get(row.application)
            body = last.bodies.get(row.digest, "") if last is not None else ""
            objects[row.application].append(Manifest(ref=row.ref, api_version="", body=body))
        return [
            Manifests(application=name, objects=tuple(items), clusters=(cluster,))
            for name, items in sorted(objects.items())
        ]


def read_deployed(place: Place, applications: Iterable[ApplicationName]) -> DeployedObjects:
    """Read all managed objects, and the deploys of their owners and of `applications`. Raises Stop for an unreadable store."""
    if place.remote is None and not has_store(place.state):
        return DeployedObjects()
    try:
        with place.reader() as reader:
            ledger = journal_state(reader).ledger  # the saved ledgers may be behind the journal
            owners = {row.application for _, rows in ledger for row in rows.values()}
            saved = {
                name: reader.document(f"{RELEASE_KEY}{name}") for name in sorted({*applications, *owners})
            }
            orders: tuple[Deletion, ...] = from_newer(
                tuple[Deletion, ...], reader.document(DELETIONS_KEY) or []
            )
        return DeployedObjects(
            deployed={name: from_newer(Deployed, one) for name, one in saved.items() if one is not None},
            deleted=frozenset(one.application for one in orders if one.whole),
            ledger=ledger,
        )
    except (NoStore, DecodeError) as error:
        raise Stop(
            exit_codes.ERROR, f"cannot determine the permissions that deployed objects need: {error}"
        ) from None


def _in_any_cluster(release: Release) -> Iterable[WantedObject]:
    return {item.digest: item for items in release.clusters.values() for item in items}.values()


def _as_manifests(last: Deployed, cluster: ClusterName, items: Iterable[WantedObject]) -> Manifests:
    objects = tuple(
        Manifest(ref=item.ref, api_version=item.api_version, body=last.bodies.get(item.digest, ""))
        for item in items
    )
    return Manifests(application=last.release.application, objects=objects, clusters=(cluster,))
