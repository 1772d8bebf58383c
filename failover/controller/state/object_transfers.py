"""Finds Kubernetes objects that have moved from one application's manifests to another's, so that they are not deleted.

If a ConfigMap moves from the manifests of `shop` to those of `cart`, then `cart` is its *heir* and takes it over. A *tenant* is
an application with objects in a namespace, or of a CRD, that another application owns.

The *ledger* lists the objects that `failover` manages, with one *row* per object and cluster. A `Release` is one version of an
application's manifests.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from failover.controller.state.context import Context
from failover.kube.apply.object_permissions import plural_of
from failover.model.deletion import is_namespace_or_crd
from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import ClusterObjects, ObjectRef, OwnedObject, Release, WantedObject
from failover.model.values import replace


def heirs_of(
    context: Context, cluster: ClusterName, rows: Sequence[OwnedObject], going: Collection[ApplicationName]
) -> dict[ObjectRef, ApplicationName]:
    """Returns the application that takes over each object. The applications in `going` inherit nothing.

    A deleted application does not inherit a namespace in which it has no objects left, or the namespace would pass back and
    forth forever.
    """
    owners = {row.ref: row.application for row in rows}
    found: dict[ObjectRef, ApplicationName] = {}
    for name, items in _objects_by_application(context, cluster, {*going, *_only_owner(rows)}):
        for item in items:
            if owners.get(item.ref, name) != name and (
                item.ref.kind != "Namespace" or _uses_namespace(context, cluster, name, item.ref.name)
            ):
                found.setdefault(item.ref, name)
    return found


def tenants_of(
    context: Context, cluster: ClusterName, rows: Sequence[OwnedObject], going: Collection[ApplicationName]
) -> dict[ObjectRef, ApplicationName]:
    """For each namespace and CRD among `rows`, returns another application whose manifests have objects in it."""
    containers = {(row.ref.kind, row.ref.name): row for row in rows if is_namespace_or_crd(row.ref)}
    found: dict[ObjectRef, ApplicationName] = {}
    for name, items in _objects_by_application(context, cluster, going) if containers else ():
        for item in items if not context.releases.deletions.is_deleted(name) else ():
            definition = f"{plural_of(item.ref)}.{item.ref.group}"
            for key in (("Namespace", item.ref.namespace), ("CustomResourceDefinition", definition)):
                if key in containers and containers[key].application != name:
                    found.setdefault(containers[key].ref, name)
    return found


def unread_manifests(context: Context, besides: Collection[ApplicationName]) -> tuple[ApplicationName, ...]:
    """Returns the other applications whose current manifests could not be loaded. Any object may have moved to those manifests."""
    return tuple(sorted(name for name in context.releases.problems if name not in besides))


def rows_with_moved(
    context: Context, cluster: ClusterName, releases: Iterable[Release]
) -> tuple[OwnedObject, ...]:
    """Returns a cluster's ledger rows for a deploy of `releases`, with each moved object assigned to its new application."""
    owned, wanted = context.ledger.owned.get(cluster, {}), context.releases.wanted
    moved: dict[ObjectRef, OwnedObject] = {}
    for release in releases:
        name = release.application
        for row in _rows_of_other_owners(owned, release, cluster):
            known = row.application not in (*context.releases.problems, *context.releases.unrendered)
            if (
                known
                and _release_includes(wanted.get(name), cluster, row)
                and not _release_includes(wanted.get(row.application), cluster, row)
            ):
                moved[row.ref] = replace(row, application=name, resource_version="")
    return tuple(moved.get(row.ref, row) for row in context.ledger.rows(cluster))


def with_shared_ownership(reading: ClusterObjects, releases: Iterable[Release]) -> ClusterObjects:
    """Adjusts an object inventory for runs that only create objects.

    A deployed version may still name an object that another application has taken over. The object then counts for both.
    """
    owned = {row.ref: row for row in reading.owned}
    shared = tuple(
        replace(row, application=release.application)
        for release in releases
        for row in _rows_of_other_owners(owned, release, reading.cluster)
    )
    return replace(reading, owned=(*reading.owned, *shared)) if shared else reading


def _rows_of_other_owners(
    owned: Mapping[ObjectRef, OwnedObject], release: Release, cluster: ClusterName
) -> Iterator[OwnedObject]:
    """The rows of other applications for objects that the release names. Namespaces are shared."""
    for item in release.clusters.get(cluster, ()):
        row = owned.get(item.ref)
        if row is not None and row.application != release.application and item.ref.kind != "Namespace":
            yield row


def _release_includes(release: Release | None, cluster: ClusterName, row: OwnedObject) -> bool:
    return release is not None and any(item.ref == row.ref for item in release.clusters.get(cluster, ()))


def _only_owner(rows: Sequence[OwnedObject]) -> set[ApplicationName]:
    """The application that has all of these rows, if there is one. Its own manifests need not be searched."""
    owners = {row.application for row in rows}
    return owners if len(owners) == 1 else set()


def _objects_by_application(
    context: Context, cluster: ClusterName, besides: Collection[ApplicationName]
) -> Iterator[tuple[ApplicationName, tuple[WantedObject, ...]]]:
    """Yields the objects in a cluster of each application not in `besides`: first from its manifests, then as last deployed."""
    releases = context.releases
    deployed = {name: one.release for name, one in releases.not_deleted().items()}
    for known in (releases.wanted, deployed):
        for name in sorted(known.keys() - set(besides)):
            yield name, known[name].clusters.get(cluster, ())


def _uses_namespace(context: Context, cluster: ClusterName, name: ApplicationName, namespace: str) -> bool:
    return not context.releases.deletions.is_deleted(name) or any(
        (row.application, row.ref.namespace) == (name, namespace)
        for row in context.ledger.owned.get(cluster, {}).values()
    )
