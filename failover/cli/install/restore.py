"""`failover install --restore`: finds and verifies the backup, and describes what a restore does."""

import sqlite3
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.install.backups import fetch_scheduled
from failover.cli.install.options import Installing
from failover.cli.install.survey import Layout
from failover.model.errors import StoreError
from failover.model.text import some
from failover.store.backups import backups_in, verified_head
from failover.store.errors import NoStore
from failover.store.reader import has_store, open_reader


@dataclass(frozen=True, slots=True, kw_only=True)
class Backup:
    """`at`: the time of its last journal entry."""

    directory: Path
    head: int
    at: str


def chosen_backup(layout: Layout, wanted: Installing, fleet: str, folder: Path) -> Backup | None:
    """None without `--restore`. A scheduled backup is first copied into `folder`. Raises Stop."""
    if not wanted.restore:
        return None
    directory, (cluster, _, name) = Path(wanted.restore), wanted.restore.rpartition(":")
    site = next((one for one in layout.controllers if cluster in (one.name, one.context)), None)
    if site is not None and not directory.exists():
        directory = fetch_scheduled(site, name, folder, wanted.timeout_s)
    if not has_store(directory):
        inside = backups_in(directory)
        advice = f"Name one of the backups in it, such as {inside[-1]}" if inside else USAGE
        raise Stop(exit_codes.USAGE, f"--restore: {directory} holds no backup. {advice}.")
    try:
        head = verified_head(directory)
        with open_reader(directory) as reader:
            owner, last = (reader.document("status") or {}).get("fleet", fleet), reader.tail(1)
    except (StoreError, NoStore, sqlite3.Error) as error:
        raise Stop(
            exit_codes.ERROR, f"{directory} cannot be restored, and nothing was changed: {error}"
        ) from None
    if owner != fleet:
        raise Stop(
            exit_codes.REFUSED,
            f"{directory} is a backup of fleet {owner}, and this is {fleet}. Nothing was changed.",
        )
    return Backup(directory=directory, head=head, at=last[0]["at"][:16].replace("T", " ") if last else "")


USAGE = "Name a directory that `failover store backup` has written, or CLUSTER:latest for a scheduled backup"


def plan_sentences(backup: Backup, layout: Layout, policies: Path) -> Iterator[str]:
    if stores := [one.name for one in layout.controllers if one.volumes()]:
        yield f"The store and its volumes in {', '.join(stores)} are DELETED."
    yield (
        f"The controllers get the backup {backup.directory}, whose journal is verified and ends at entry {backup.head}"
        f"{f', of {backup.at} UTC' if backup.at else ''}. The folder {policies} becomes its policy, with the users that it names."
    )
    yield "Nothing fails over from now until you have checked `failover status` and typed `failover resume`."
    if layout.lost:
        yield (
            f"The controller in {some(layout.lost)} cannot be asked, and keeps the old store. "
            "If that cluster returns, type `failover uninstall CONTEXT --with-data` for it at once."
        )
