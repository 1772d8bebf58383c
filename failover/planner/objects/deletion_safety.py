"""Checks whether deleting objects that failover manages would also delete other people's objects, or data.

Kubernetes deletes a namespace or CRD with its contents, and any object once all its owners are gone. A `Listing` holds a
cluster's objects and their owner references, which are matched by UID, never by name. `going` holds the UIDs that failover is
about to delete, and `with_data` allows data to be deleted too.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator

from failover.model.objects import ContainedObject, Listing
from failover.model.text import join_abbreviated


def dependents(listing: Listing, roots: Collection[str]) -> set[str]:
    """Return the UIDs of the objects that the garbage collector deletes after `roots`, because they would have no owner left."""
    children = defaultdict(list)
    for uid, owners in listing.owners.items():
        for owner in owners:
            children[owner].append(uid)
    found: set[str] = set()
    waiting = [uid for uid in children if uid in roots]
    while waiting:
        for uid in children.get(waiting.pop(), ()):
            if uid not in found and all(owner in found or owner in roots for owner in listing.owners[uid]):
                found.add(uid)
                waiting.append(uid)
    return found


def orphans(listing: Listing) -> list[ContainedObject]:
    """The objects whose owners are all gone. The garbage collector is about to delete them."""
    found = dependents(listing, listing.gone)
    return [one for one in listing.objects if one.uid in found]


def blocking_objects(listing: Listing, going: Collection[str], *, with_data: bool) -> list[ContainedObject]:
    """Returns the objects that prevent deleting their namespace or CRD. `going`: the UIDs of the managed objects to be deleted."""
    leaving = dependents(listing, {*going, *listing.gone})
    return [
        one
        for one in listing.objects
        if (one.uid not in going and one.uid not in leaving) or (one.holds_data and not with_data)
    ]


def why_it_stays(listing: Listing, going: Collection[str], *, with_data: bool) -> str:
    """Returns why a namespace or CRD must not be deleted, or "" if all its contents are deleted anyway."""
    if found := blocking_objects(listing, going, with_data=with_data):
        return f"it still contains {join_abbreviated((str(one.ref) for one in found), 3)}"
    return f"its contents are unknown: {'; '.join(listing.unknown)}" if listing.unknown else ""


def owners_of_data(listing: Listing, going: Collection[str]) -> Iterator[tuple[str, ContainedObject]]:
    """Yield each PersistentVolumeClaim that the deletion would cascade to, as (UID of its owner in `going`, claim)."""
    lost = dependents(listing, {*going, *listing.gone})
    for claim in listing.objects:
        if not claim.holds_data or claim.uid not in lost:
            continue
        seen, waiting = set(), list(listing.owners[claim.uid])
        while waiting:
            if (uid := waiting.pop()) not in seen:
                seen.add(uid)
                waiting += listing.owners.get(uid, ())
                if uid in going:
                    yield uid, claim
