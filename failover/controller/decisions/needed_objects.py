"""Finds objects that other applications depend on, so that a removal can refuse to delete them."""

from collections.abc import Iterable, Iterator

from failover.controller.state.context import Context
from failover.model.ids import ApplicationName
from failover.model.objects import ClusterObjects, ObjectRef, Release
from failover.model.references import needs_of
from failover.model.snapshot import Needed


def needed_by_others(
    context: Context, going: Iterable[ApplicationName], objects: Iterable[ClusterObjects]
) -> tuple[Needed, ...]:
    """Those of `objects` that another application needs in the same cluster, according to its last deploy."""
    going = set(going)
    found = []
    for release in context.releases.in_force():
        if release.application in going:
            continue
        needs = dict(_needs(context, release))
        for look in objects:
            if look.cluster in release.clusters:
                found += [
                    Needed(cluster=look.cluster, object=row.ref, by=release.application, user=needs[row.ref])
                    for row in look.owned
                    if row.ref in needs and row.application in going
                ]
    return tuple(found)


def _needs(context: Context, release: Release) -> Iterator[tuple[ObjectRef, ObjectRef]]:
    """Pairs of (needed object, object of the release that needs it). Clusters without an override share one tuple."""
    seen = set()
    for items in {id(items): items for items in release.clusters.values()}.values():
        for item in items:
            if item.digest in seen:
                continue
            seen.add(item.digest)
            body = context.releases.body(item.digest)
            for needed in needs_of(item.ref, body) if body is not None else ():
                yield needed, item.ref
