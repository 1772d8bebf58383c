"""Implements `failover database rejoin --watch`: reports progress while a person rebuilds an old primary as a standby database.

A member is the database's instance in one cluster. In the status, `writer` is the current primary's cluster, `deposed` marks an
old primary, and `follows` means that a member replicates from the current primary.
"""

import time

from failover.cli import exit_codes, render
from failover.cli.actions.status import read_status
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.older_controllers import needs_clone_by_hand
from failover.cli.views.databases import database_named
from failover.status.database_rows import DatabaseRow, MemberRow
from failover.status.database_texts import role_text
from failover.status.times import is_current

EVERY_S = 2.0


def is_cloned_by_hand(place: Place, name: str, cluster: str) -> bool:
    database = database_named(read_status(place), name)
    return any(
        needs_clone_by_hand(database, one) for one in database["members"] if cluster in ("", one["cluster"])
    )


def watch_member(place: Place, name: str, cluster: str) -> int:
    """Print each change until the database member replicates from the writer. Returns the exit code.

    `cluster`: "" selects the only old writer.
    """
    cluster, told = _old_writer(database_named(read_status(place), name), cluster), ""
    try:
        while True:
            try:
                status = read_status(place)
            except Stop as stop:
                text = f"the status cannot be read: {stop.sentence}"
            else:
                database = database_named(status, name)
                member = _member(database, cluster)
                if is_current(status) and member["follows"] and not member["deposed"]:
                    render.line(
                        f"database {name}: the member in cluster {cluster} replicates from the primary in cluster {database['writer']}"
                    )
                    return exit_codes.DONE
                seen = ": ".join(
                    filter(None, (f"{cluster} is {role_text(database, member)}", member["detail"]))
                )
                text = seen if is_current(status) else "no leader is updating the status"
            if text != told:
                render.print_message(f"{time.strftime('%H:%M:%S', time.gmtime())}  {(told := text)}")
            time.sleep(EVERY_S)
    except KeyboardInterrupt:
        render.print_message(f"\nThe controller keeps watching: `failover database status {name}`.")
        return exit_codes.INTERRUPTED


def _old_writer(database: DatabaseRow, cluster: str) -> str:
    """Return the cluster to watch: `cluster`, or else that of the only old primary. Raises Stop."""
    deposed = [one["cluster"] for one in database["members"] if one["deposed"]]
    if not cluster and len(deposed) != 1:
        raise Stop(
            exit_codes.USAGE,
            f"database {database['name']} has {len(deposed)} old primaries, so choose "
            "the database member to watch with --member CLUSTER",
        )
    if cluster == database["writer"]:
        raise Stop(
            exit_codes.USAGE,
            f"cluster {cluster} runs the current primary of database {database['name']}, not a standby database",
        )
    return cluster or deposed[0]


def _member(database: DatabaseRow, cluster: str) -> MemberRow:
    members = {one["cluster"]: one for one in database["members"]}
    if cluster not in members:
        raise Stop(
            exit_codes.USAGE,
            f"database {database['name']} has no member at {cluster!r}; its members are {', '.join(members)}",
        )
    return members[cluster]
