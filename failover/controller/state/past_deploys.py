"""Records what each deploy replaced, so that `failover deploy` can warn before it reverts somebody else's change.

For example, Ann deploys a new image for `shop`, and Bob then deploys from a checkout that still has the old image. A `Release`
is one version of an application's manifests.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime

from failover.model.objects import ObjectRef, Release
from failover.model.values import value_type

DEPLOYS_KEPT = 20
NAMED_MAX = 3


@value_type
class PastDeploy:
    """One earlier deploy. `replaced` maps each changed object to the digests and replica counts that the deploy replaced."""

    by: str
    at: datetime
    replaced: Mapping[str, tuple[str, ...]]


PastDigests = Mapping[ObjectRef, frozenset[str]]


def after_deploy(
    before: Release | None, now: Release, past: Sequence[PastDeploy], *, by: str, at: datetime
) -> tuple[PastDeploy, ...]:
    """Returns `past` with the deploy from release `before` to release `now` put first, if that deploy replaces anything."""
    old, new = (_contents(before) if before is not None else {}), _contents(now)
    replaced = {
        str(ref): tuple(sorted(gone))
        for ref, known in old.items()
        if ref in new and (gone := known - new[ref])
    }
    if not replaced:
        return tuple(past)
    return (PastDeploy(by=by, at=at, replaced=replaced), *past)[:DEPLOYS_KEPT]


def reverted_deploys(
    deployed: Release, wanted: Release, past: Iterable[PastDeploy], *, by: str
) -> tuple[tuple[PastDeploy, tuple[str, ...]], ...]:
    """Returns other people's deploys that `wanted` would revert, each with the affected objects.

    An object is reverted if it returns to contents that a deploy replaced. Only the latest such deploy is reported for each
    object.
    """
    old, new = _contents(deployed), _contents(wanted)
    changed = {str(ref): known - old[ref] for ref, known in new.items() if ref in old and known - old[ref]}
    found = []
    for one in past:
        undone = tuple(name for name, known in changed.items() if known & set(one.replaced.get(name, ())))
        for name in undone:
            del changed[name]
        if undone and one.by != by:
            found.append((one, undone))
    return tuple(found)


def describe_revert(deploy: PastDeploy, undone: Sequence[str]) -> str:
    """Names the reverted deploy and its author."""
    more = f" and {len(undone) - NAMED_MAX} more" if len(undone) > NAMED_MAX else ""
    return f"this reverts what {deploy.by} deployed at {deploy.at:%Y-%m-%d %H:%M} UTC, in {', '.join(undone[:NAMED_MAX])}{more}"


def _contents(release: Release) -> PastDigests:
    """Returns each object's digests and replica counts, over all clusters."""
    found: dict[ObjectRef, set[str]] = {}
    for items in {
        id(items): items for items in release.clusters.values()
    }.values():  # most clusters share one
        for item in items:
            replicas = set() if item.replicas is None else {f"replicas={item.replicas}"}
            found.setdefault(item.ref, set()).update({item.digest} | replicas)
    return {ref: frozenset(known) for ref, known in found.items()}
