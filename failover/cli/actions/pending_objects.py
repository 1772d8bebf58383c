"""Implements `failover get --owed`: lists the Kubernetes objects that still have to be applied to or deleted from clusters.

For example, if `east` was unreachable during a deploy of `shop`, its changes stay pending until it reconnects. The status
document lists them under the key `owed`.
"""

from failover.cli import exit_codes, render
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.named_folder import warn_if_unused
from failover.cli.views.objects import write_pending
from failover.store.reader import has_store


def show_pending_objects(place: Place, applications: list[str], output: render.Format) -> None:
    """Show the pending object changes in the latest status."""
    if place.remote is None and not has_store(place.state):
        raise Stop(
            exit_codes.ERROR,
            f"the state directory {place.state} has no store yet: `failover run` has not run there",
        )
    with place.reader() as reader:
        status = reader.document("status") or {}
    warn_if_unused(place)
    members = _policy_clusters(place)
    found = [
        row
        for row in status.get("owed", ())
        if (not applications or row["application"] in applications)
        and (members is None or row["cluster"] in members)
    ]
    write_pending(found, output)


def _policy_clusters(place: Place) -> frozenset[str] | None:
    """Return the clusters in the policy files, which may be newer than the status. None if unknown."""
    from failover.model.errors import PolicyError
    from failover.policy import load

    if place.is_pushed:
        return None
    try:
        return frozenset(str(entry.name) for entry in load(place.policies).policy.fleet.clusters)
    except PolicyError:
        return None
