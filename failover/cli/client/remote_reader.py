"""Lets commands such as `status` and `history` read the controllers' state store from another machine, through the API.

The route `api.STANDING` returns the current leader, the installation's ID, and the journal's `head`: the number and hash of its
last entry.
"""

import json
from typing import Any

from failover.cli.client.remote import Remote
from failover.model import api
from failover.store.errors import NoStore


class RemoteReader:
    """A `StoreReader` whose only documents are the status, traffic history, checkpoint, deploys and deletions.

    `patient`: wait for a new leader. The methods raise Stop.
    """

    def __init__(self, remote: Remote, *, patient: bool) -> None:
        self._remote, self._patient = remote, patient

    def __enter__(self) -> RemoteReader:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Do nothing: the connection stays open for the rest of the command."""

    def _get[Q: api.Request](self, route: api.Route[Q], query: Q) -> Any:
        return self._remote.call(route, query, patient=self._patient)

    def document(self, key: str) -> Any:
        if key.partition("/")[0] in ("releases", "deletions"):
            return self._get(api.DEPLOYED, api.OfApplication(application=key.partition("/")[2]))
        if key.partition("/")[0] == "traffic":
            return self._get(api.TRAFFIC, api.TrafficSlot(slot=key.partition("/")[2]))
        if key == "checkpoint":
            return self._get(api.CHECKPOINT, api.Nothing())["checkpoint"]
        if key != "status":
            raise NoStore(
                f"the stored document {key} is not available remotely: it can be read only on a controller's machine"
            )
        return self._get(api.STATUS, api.Nothing())

    def leader(self) -> dict[str, Any] | None:
        found: dict[str, Any] | None = self._get(api.STANDING, api.Nothing())["leader"]
        return found

    def head(self) -> tuple[int, str]:
        sequence, digest = self._get(api.STANDING, api.Nothing())["head"]
        return int(sequence), str(digest)

    def install_id(self) -> str:
        return str(self._get(api.STANDING, api.Nothing())["install_id"])

    def entries(self, *, after: int = 0, run: str | None = None, limit: int = 10_000) -> list[dict[str, Any]]:
        found: list[dict[str, Any]] = []
        while len(found) < limit:
            asked = min(api.ENTRIES_MAX, limit - len(found))
            query = api.Page(after=after, limit=asked, **({} if run is None else {"run": run}))
            page = self._get(api.JOURNAL, query)["entries"]
            found += [{**row, "entry": json.loads(row["text"])} for row in page]
            if len(page) < asked:
                break
            after = page[-1]["sequence"]
        return found

    def tail(self, count: int) -> list[dict[str, Any]]:
        return self.entries(after=max(0, self.head()[0] - count), limit=count)
