"""A remote reader gets the recent traffic history and that of an ended incident."""

import asyncio
import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from failover.cli.client.remote_reader import RemoteReader
from failover.model.traffic_history import SharePoint, TrafficHistory
from failover.store.traffic_reading import incident_traffic, recent_traffic
from failover.web.store_reads import StoreReads
from failover.web.user_api import UserApi


def test_both_documents_are_read_through_the_route(tmp_path: Path) -> None:
    stored = {
        key: TrafficHistory(until=at, series={("shop", "a"): (SharePoint(at, 1.0),)}, incidents=(("old", 0),))
        for key, at in (("traffic", 9000), ("traffic/0", 10))
    }

    async def get(key: str) -> tuple[int, str]:
        return 1, json.dumps(stored[key].to_document())

    def call(route: Any, query: Any, **_: Any) -> Any:
        return json.loads(asyncio.run(server._read(route, SimpleNamespace(users=[None]), query)))

    server = UserApi(SimpleNamespace(journal_head=0), StoreReads(tmp_path, SimpleNamespace(get=get)), None)
    reader = RemoteReader(SimpleNamespace(call=call), patient=False)
    assert [recent_traffic(reader), incident_traffic(reader, {"id": "old"})] == list(stored.values())
