"""Lists the objects that `init` and `join` write in each cluster, and asks before they do."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from failover.cli import exit_codes, render
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.membership.permissions import JoinOptions
from failover.cli.run_plan import confirm, has_terminal
from failover.kube.joining.recording import WriteAction, WrittenObject

WrittenByCluster = Mapping[str, Collection[WrittenObject]]


def needs_preview(wanted: JoinOptions) -> bool:
    """Without a terminal nobody can answer, so a script goes on, and is told afterwards what was created."""
    return wanted.dry_run or (not wanted.yes and has_terminal())


def review(place: Place, planned: WrittenByCluster, wanted: JoinOptions) -> None:
    """Show the plan, and return once a person has confirmed it. Raises Stop, also after a dry run."""
    alike: dict[tuple[WrittenObject, ...], list[str]] = {}
    for cluster, objects in planned.items():
        alike.setdefault(tuple(objects), []).append(cluster)
    for objects, clusters in alike.items():
        for action in WriteAction:
            heading = f"In {', '.join(clusters)}, failover {'would' if wanted.dry_run else 'will'} {action}:"
            _print_objects(heading, (written for written in objects if written.action is action))
    render.paragraph("No workload of yours is changed. SECURITY.md explains each permission.")
    if wanted.dry_run:
        raise Stop(exit_codes.DONE, "dry run: nothing was changed")
    confirm(replace(place, remote=None), "yes", yes=False, what="make these changes")


def print_written(cluster: str, objects: Collection[WrittenObject]) -> None:
    """Print the objects that have come or gone."""
    for action, done in (
        (WriteAction.CREATE, "Created"),
        (WriteAction.WRITE, "Wrote"),
        (WriteAction.DELETE, "Deleted"),
    ):
        _print_objects(f"{done} in {cluster}:", (written for written in objects if written.action is action))


def _print_objects(heading: str, objects: Iterable[WrittenObject]) -> None:
    names_by_kind: dict[str, list[str]] = {}
    for written in objects:
        names_by_kind.setdefault(written.kind, []).append(written.name)
    if names_by_kind:
        render.paragraph(heading)
    for kind, names in names_by_kind.items():
        render.paragraph(f"{kind} {', '.join(names)}", indent="  ")
