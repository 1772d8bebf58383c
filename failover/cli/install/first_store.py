"""Sends new controllers their initial state store during `failover install`; the API calls this a `seed`.

The store is a backup to restore, this machine's existing SQLite store, or an empty one. The local policy folder is added to it
as the newest policy revision.
"""

import asyncio
import json
import sqlite3
import tempfile
import time
from collections.abc import Collection, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from failover.cli import exit_codes
from failover.cli.client.proxy import connection_to
from failover.cli.controller_policy import store_policy
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.install.site import Site, host_and_port
from failover.cli.store_backup import mark_unverified
from failover.controller.clock import SystemClock
from failover.controller.policies.stored_policy import revisions_in
from failover.file_presence import is_present
from failover.model.operator_state import OPERATOR_STATE_KEY
from failover.model.text import one_line
from failover.policy.confinement import load_bundle
from failover.store.conversion import set_aside
from failover.store.copier import back_up
from failover.store.reader import open_reader
from failover.store.schema import FILE_NAME
from failover.store.sqlite import SQLiteStore
from failover.tls_trust import client_context
from failover.web.protocol import SEED_PATH

QUERY_TIMEOUT_S, UPLOAD_TIMEOUT_S = 5.0, 600.0


def local_entries(place: Place, fleet: str) -> int | None:
    """Return the journal length of this fleet's local SQLite store, or None. Raises Stop while a leader uses that store."""
    if not is_present(place.state / FILE_NAME):
        return None
    with open_reader(place.state) as reader:
        lease, head = reader.leader(), reader.head()[0]
        if (reader.document("status") or {}).get("fleet", fleet) != fleet:
            return None
    if lease and not lease["released"] and not lease["gone"] and lease["expires_wall"] > time.time():
        raise Stop(
            exit_codes.REFUSED,
            f"controller {lease['holder']} is running as leader on the store in {place.state}. Stop that "
            "controller first, or installing would create a second store with a second leader",
        )
    return head


def is_waiting_for_store(site: Site, ca: str, token: str) -> bool:
    """Whether the controller is waiting for its initial store. Raises OSError, HTTPException."""
    return bool(_seed_request(site, ca, token, "GET", None).get("waiting"))


def send(
    place: Place, fleet: str, site: Site, ca: str, token: str, backup: Path | None, revoked: Collection[str]
) -> None:
    """Upload the initial store to the controller in `site`. A local store is set aside once it has been uploaded.

    `revoked`: the user tokens to record as revoked. Raises Stop, OSError, HTTPException.
    """
    own = backup is None and local_entries(place, fleet) is not None
    with _initial_store(place, backup, revoked, own=own) as file, file.open("rb") as body:
        answer = _seed_request(site, ca, token, "PUT", body)
    if answer.get("waiting") is not False:
        raise Stop(
            exit_codes.ERROR,
            f"the controller in {site.name} did not accept the initial store: "
            f"{one_line(answer.get('error', 'it gives no reason'))}",
        )
    if own:
        set_aside(place.state / FILE_NAME)


def rehearse_restore(place: Place, backup: Path, revoked: Collection[str]) -> None:
    """Builds the initial store and discards it, to fail while the present store still exists. Raises StoreError, PolicyError."""
    with _initial_store(place, backup, revoked, own=False):
        pass


@contextmanager
def _initial_store(
    place: Place, backup: Path | None, revoked: Collection[str], *, own: bool
) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="failover-") as name:
        file = Path(name) / FILE_NAME
        if backup is not None:
            back_up(backup, file.parent, **{OPERATOR_STATE_KEY: mark_unverified})
        elif own:
            back_up(place.state, file.parent)
        asyncio.run(_add_policy(file.parent, place.policies, revoked))
        with closing(sqlite3.connect(file)) as whole:
            whole.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        yield file


async def _add_policy(state: Path, policies: Path, revoked: Collection[str]) -> None:
    store = await SQLiteStore.open(state, SystemClock())
    try:
        last = max((one.number for one in (await revisions_in(store))[1]), default=0)
        await store_policy(store, policies, "failover install", load_bundle, number=last + 1, revoked=revoked)
    finally:
        await store.close()


def _seed_request(site: Site, ca: str, token: str, method: str, body: Any) -> dict[str, Any]:
    assert site.address is not None
    tls = client_context(cadata=ca)
    url = f"https://{host_and_port(site.address)}"
    with closing(connection_to(url, tls, UPLOAD_TIMEOUT_S if body else QUERY_TIMEOUT_S)) as connection:
        connection.request(method, SEED_PATH, body, {"Authorization": f"Bearer {token}"})
        response = connection.getresponse()
        return dict(json.load(response)) if "json" in response.getheader("Content-Type", "") else {}
