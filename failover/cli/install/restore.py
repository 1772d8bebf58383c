"""`failover install --restore`: finds and verifies the backup, and describes what a restore does."""

import sqlite3
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from failover.cli import exit_codes
from failover.cli.directories import actor
from failover.cli.exit_codes import Stop
from failover.cli.install.backups import fetch_scheduled
from failover.cli.install.options import InstallOptions
from failover.cli.install.site import CORE, Site
from failover.cli.install.survey import Layout
from failover.controller.policies.stored_policy import REVISIONS_KEY
from failover.controller.storage.persistence import USERS_KEY
from failover.model.errors import StoreError
from failover.model.policy import Policy
from failover.model.text import join_abbreviated, one_line
from failover.store.backups import backups_in, verified_head
from failover.store.errors import NoStore
from failover.store.reader import has_store, open_reader
from failover.store.schema import FILE_NAME

MARK = "restore"
"""Names the Secret `failover-restore`, which marks an unfinished restore.

It exists in each controller's cluster from the deletion of the old store until the backup is in place.
"""
UNFINISHED = (
    "The restore is incomplete, and the earlier store may already be deleted: do not "
    "count on a failover. Run the same command again to continue."
)
RESTORED = (
    "The backup was restored. Run `failover install` without --restore to finish checking the installation."
)
"""The advice printed when a restore stops early: `UNFINISHED` before the controllers have the backup, `RESTORED` afterwards."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Backup:
    """A verified backup. `head`, `at`: the number and time of its last journal entry."""

    directory: Path
    head: int
    at: str


def check_options(wanted: InstallOptions) -> None:
    """Raises Stop for options that do not go with --restore."""
    if wanted.restore and wanted.replace:
        raise Stop(
            exit_codes.USAGE,
            "--restore cannot be combined with --replace: just name the contexts that should run a controller",
        )
    if wanted.restore and wanted.adopt:
        raise Stop(
            exit_codes.USAGE,
            "--adopt cannot be combined with --restore. After the restore, review the fleet and type `failover resume`",
        )


def chosen_backup(layout: Layout, wanted: InstallOptions, fleet: str, folder: Path) -> Backup | None:
    """Return the verified backup, or None without `--restore`. Downloads a scheduled backup into `folder`. Raises Stop."""
    if not wanted.restore:
        return None
    directory, (cluster, _, name) = Path(wanted.restore), wanted.restore.rpartition(":")
    site = next((one for one in layout.controllers if cluster in (one.name, one.context)), None)
    if site is not None and not directory.exists():
        directory = fetch_scheduled(site, name, folder, wanted.timeout_s)
    if not has_store(directory):
        raise Stop(exit_codes.USAGE, f"--restore: {directory} holds no backup. {_advice(directory, layout)}.")
    try:
        head = verified_head(directory)
        with open_reader(directory) as reader:
            owner, last = (reader.document("status") or {}).get("fleet", fleet), reader.tail(1)
    except (StoreError, NoStore, sqlite3.Error) as error:
        raise Stop(
            exit_codes.ERROR,
            f"{directory} cannot be restored, and nothing was changed: {str(error).partition('; restore a backup')[0]}",
        ) from None
    if owner != fleet:
        raise Stop(
            exit_codes.REFUSED,
            f"{directory} is a backup of fleet {owner}, but this fleet is {fleet}. Nothing was changed.",
        )
    return Backup(directory=directory, head=head, at=last[0]["at"][:16].replace("T", " ") if last else "")


def _advice(given: Path, layout: Layout) -> str:
    if given.name == FILE_NAME:
        return f"Name its directory, {given.parent}"
    if inside := backups_in(given):
        return f"Name one of the backups inside that directory, such as {inside[-1]}"
    scheduled = " or ".join(f"{one.name}:latest" for one in layout.controllers)
    return f"Name a directory that `failover store backup` has written, or {scheduled} for a scheduled backup"


def revoked_tokens(store: Path, policy: Policy) -> set[str]:
    """Return the digests of the user tokens that this store records as revoked. Raises Stop if `policy` would bring one back."""
    with open_reader(store) as reader:
        revisions, users = reader.document(REVISIONS_KEY) or (), reader.document(USERS_KEY) or ()
    in_force = {digest for one in users for digest in one["token_sha256"]}
    revoked = {digest for one in revisions for digest in one.get("revoked", ())} - in_force
    if names := [one.name for one in policy.users if revoked.intersection(one.token_sha256)]:
        raise Stop(
            exit_codes.REFUSED,
            f"revoked-token: the token of {join_abbreviated(names)} was revoked, and your folder of policies would bring it back. The store was not changed.\n"
            "  Remove that User from the folder, or fetch the current policy first.",
        )
    return revoked


def mark_in_progress(sites: Sequence[Site], backup: Backup) -> None:
    for site in sites:
        site.write_secret(
            MARK, {"about": f"{actor()} began to restore {backup.directory.absolute()}".encode()}
        )


def clear_progress_mark(sites: Sequence[Site]) -> None:
    for site in sites:
        site.delete(f"{CORE}/secrets/failover-{MARK}")


def refuse_after_interruption(sites: Sequence[Site]) -> None:
    """Raises Stop after an interrupted restore, because without `--restore` the controllers would start with an empty store."""
    for about in filter(None, (one.secret(MARK).get("about") for one in sites)):
        raise Stop(
            exit_codes.REFUSED,
            f"An earlier restore has not finished: {one_line(about.decode(errors='replace'), 400)}. That "
            "restore has deleted the store's volumes, or they will be deleted when their pods stop. "
            "Nothing was changed by this command.\n"
            "  Finish the restore: `failover install --restore BACKUP`, with the same backup or another "
            "one.",
        )


def _users_sentences(backup: Backup, policy: Policy) -> Iterator[str]:
    with open_reader(backup.directory) as reader:
        before = {one["name"] for one in reader.document(USERS_KEY) or ()}
    names = sorted(one.name for one in policy.users)
    yield f"After the restore, the users will be: {', '.join(names) or 'only the new admin'}."
    if gone := sorted(before.difference(names)):
        yield f"These users of the backup lose their access: {', '.join(gone)}."


def plan_sentences(backup: Backup, layout: Layout, policies: Path, policy: Policy) -> Iterator[str]:
    if stores := [one.name for one in layout.controllers if one.volumes()]:
        yield f"The store and its volumes in {', '.join(stores)} are DELETED."
    yield (
        f"The controllers get the backup {backup.directory}, whose journal is verified and "
        f"ends at entry {backup.head}{f', written at {backup.at} UTC' if backup.at else ''}. "
        f"The folder {policies} becomes the active policy."
    )
    yield " ".join(_users_sentences(backup, policy))
    yield "Nothing fails over from now until you have checked `failover status` and typed `failover resume`."
    if layout.lost:
        yield (
            f"The controller in {join_abbreviated(layout.lost)} is unreachable, and keeps the old store. If that cluster "
            "returns, type `failover uninstall CONTEXT --with-data` for it at once."
        )
