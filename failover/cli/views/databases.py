"""Prints `failover database status`: a table of each database's members (its instances, one per cluster), then its problems.

The `writer` is the primary. SAFE UNTIL is a standby database's recovery point: promoting it may lose writes made after that
time.
"""

from collections.abc import Iterable

from failover.cli import exit_codes, render
from failover.cli.exit_codes import Stop
from failover.status.database_rows import DatabaseRow
from failover.status.database_texts import recovery_point_text, role_text
from failover.status.document import Status
from failover.status.times import is_current

HEADINGS = ("DATABASE", "MEMBER", "ROLE", "SAFE UNTIL", "LAG")


def member_rows(status: Status, databases: Iterable[DatabaseRow]) -> list[list[str]]:
    return [
        [
            database["name"],
            one["cluster"],
            role_text(database, one),
            recovery_point_text(database, one, status["at"]),
            "-" if one["lag_s"] is None else f"{one['lag_s']:.0f} s",
        ]
        for database in databases
        for one in database["members"]
    ]


def database_named(status: Status, name: str) -> DatabaseRow:
    """Return the named database's status row. Raises Stop if there is no such database."""
    known = {one["name"]: one for one in status.get("databases", [])}
    if name not in known:
        raise Stop(exit_codes.USAGE, f"there is no database {name!r}; there are {', '.join(known) or 'none'}")
    return known[name]


def show_databases(status: Status, name: str, output: render.Format) -> None:
    """Show the named database, or all if `name` is empty. Raises Stop if there is no such database."""
    found = [database_named(status, name)] if name else status.get("databases", [])
    if render.data({"at": status["at"], "current": is_current(status), "databases": found}, output):
        return
    if not is_current(status):
        render.paragraph(
            f"STALE: no leader is updating the status. This is the last known state, from {status['at'][:19]} UTC."
        )
    if not found:
        render.line("the policy has no database")
        return
    render.table(HEADINGS, member_rows(status, found), wide=output is render.Format.WIDE)
    for database in found:
        _show_details(database)


def _show_details(database: DatabaseRow) -> None:
    used = (
        f"used by {', '.join(database['applications'])}"
        if database["applications"]
        else "used by no application"
    )
    render.line()
    render.paragraph(
        f"{database['name']}: {database['driver']}, promote: {database['promote']}, maxLag {database['max_lag_s']:g} s, {used}"
    )
    sentences = [f"{one['cluster']}: {one['detail']}" for one in database["members"] if one["detail"]]
    sentences += ["a run is moving the database's writer"] * database["moving"]
    if home := database["returns_to"]:
        sentences.append(f"the failback of {home} will move the database's writer back to {home}")
    for sentence in sentences:
        render.paragraph(sentence, indent="  ")
    for one in database["findings"]:
        render.paragraph(one["sentence"], indent="  ")
        for command in one["commands"]:
            render.command(command)
