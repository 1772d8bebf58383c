"""Finds the objects that clusters have yet to get or to lose, in the latest status."""

from failover.cli import exit_codes, render
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.views.objects import write_pending
from failover.store.reader import has_store


def show_owed(place: Place, applications: list[str], output: render.Format) -> None:
    """Show the objects that clusters still have to get or lose, by the latest status."""
    if place.remote is None and not has_store(place.state):
        raise Stop(
            exit_codes.ERROR, f"there is nothing in {place.state} yet: `failover run` has not run there"
        )
    with place.reader() as reader:
        status = reader.document("status") or {}
    members = _members(place)
    found = [
        row
        for row in status.get("owed", ())
        if (not applications or row["application"] in applications)
        and (members is None or row["cluster"] in members)
    ]
    write_pending(found, output)


def _members(place: Place) -> frozenset[str] | None:
    """The clusters of the policies as they are now: the status may be older. None if the folder does not tell."""
    from failover.model.errors import PolicyError
    from failover.policy import load

    if place.is_pushed:
        return None
    try:
        return frozenset(str(entry.name) for entry in load(place.policies).policy.fleet.clusters)
    except PolicyError:
        return None
