"""Defines the file names, tables and migrations of the controller's SQLite state store.

The same tables serve a standalone store and a controller's local copy of a store on etcd. `failover store detach` turns such a
copy into a standalone store, and `store attach` reverses that. A segment is a compressed ("sealed") batch of old journal
entries.

Imports only the standard library, so that read-only commands start quickly.
"""

import sqlite3

FILE_NAME = "failover.db"
SCHEMA_VERSION = 2
UNSEALED_VERSION = 1
"""A file keeps this version until its first segment is sealed, so that earlier releases can open it until then."""
APPLICATION_ID = 0x46414C56  # "FALV": marks a database of failover
COPY_FILE = "copy.db"
COPY_ID = 0x46414C43  # "FALC": marks a copy of a store on etcd
COPY_STATE_KEY, DETACHED_KEY = "copy", "detached"
"""Keys in the table `meta`: a local copy's sync state, and the etcd prefix that a detached store came from."""
AT_DETACH_KEY = "at-detach/"
"""The key prefix in `meta` under which a detached store keeps the previous text of each document that the detach replaced."""
ATTACHED_KEY, ATTACHING_KEY = "attached", "attaching"
"""Keys in a local copy's table `meta`.

`attached`: the leader number (epoch) at the last attach before this copy was created. `attaching`: if an attach created this
copy, the value with which it locked etcd.
"""
PAGES_KEY = "pages"
"""The key in a local copy's table `meta` of the open pages that are recorded nowhere else."""
HEALTH_KEY = "health"
"""The key of the document with the clusters' saved health."""
RESERVE_KEY = "reserve/"
"""The key prefix of the dummy documents with which a store claims space on a full disk."""

_V1 = (
    "CREATE TABLE meta (key TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT",
    "CREATE TABLE documents (key TEXT PRIMARY KEY, version INTEGER NOT NULL, value TEXT NOT NULL) STRICT",
    """CREATE TABLE journal (
        sequence INTEGER PRIMARY KEY,
        epoch INTEGER NOT NULL,
        at TEXT NOT NULL,
        run TEXT NOT NULL,
        entry TEXT NOT NULL,
        previous_hash TEXT NOT NULL,
        hash TEXT NOT NULL
    ) STRICT""",
    "CREATE INDEX journal_run ON journal (run, sequence) WHERE run <> ''",
    """CREATE TABLE leadership (
        one INTEGER PRIMARY KEY CHECK (one = 1),
        epoch INTEGER NOT NULL,
        holder TEXT NOT NULL,
        boot_id TEXT NOT NULL,
        process INTEGER NOT NULL,
        process_identity TEXT NOT NULL,
        expires_wall REAL NOT NULL,
        expires_mono REAL NOT NULL,
        released INTEGER NOT NULL
    ) STRICT""",
    f"PRAGMA application_id = {APPLICATION_ID}",
)

_V2 = (
    """CREATE TABLE segments (
        last INTEGER PRIMARY KEY,
        first INTEGER NOT NULL,
        previous_hash TEXT NOT NULL,
        hash TEXT NOT NULL,
        data BLOB NOT NULL
    ) STRICT""",
    "CREATE TABLE segment_runs (run TEXT, last INTEGER, PRIMARY KEY (run, last)) STRICT, WITHOUT ROWID",
)

MIGRATIONS: dict[int, tuple[str, ...]] = {1: _V1, 2: _V2}
"""The statements that lead to each version from the one before. A released version is never edited."""


def version_of(connection: sqlite3.Connection) -> int:
    """The schema version of a file; 0 for a new one."""
    return int(connection.execute("PRAGMA user_version").fetchone()[0])


def migrate(connection: sqlite3.Connection, version: int = UNSEALED_VERSION) -> None:
    """Brings a file up to this version, inside the caller's transaction."""
    for number in range(version_of(connection) + 1, version + 1):
        for statement in MIGRATIONS[number]:
            connection.execute(statement)
        connection.execute(f"PRAGMA user_version = {number}")


CONFINEMENT_FILE = "pushed-policy.json"
"""This file exists while the policy comes from the store, so commands without a controller load the policy as the controller does."""
