"""Reads the traffic history from a store, locally or through a controller's API. Raises NoStore as the reader does."""

from math import inf

from failover.model.ports import StoreReader
from failover.model.traffic_history import MARGIN_S, TRAFFIC_KEY, TrafficHistory, traffic_history_from
from failover.status.incident_rows import IncidentRow
from failover.status.times import seconds_of


def recent_traffic(reader: StoreReader) -> TrafficHistory:
    """The last hour, or more during a longer incident."""
    return _stored(reader, TRAFFIC_KEY)


def incident_traffic(reader: StoreReader, incident: IncidentRow) -> TrafficHistory:
    """The history of an open or ended incident; empty if it was not recorded, or has been dropped."""
    history = recent_traffic(reader)
    if (slot := dict(history.incidents).get(incident["id"])) is not None:
        kept = _stored(reader, f"{TRAFFIC_KEY}/{slot}")
        if incident["id"] in dict(kept.incidents):
            return kept
    start, end = seconds_of(incident["began_at"]) - MARGIN_S, seconds_of(incident["ended_at"]) or inf
    return history.between(start, end + MARGIN_S, incident["applications"])


def _stored(reader: StoreReader, key: str) -> TrafficHistory:
    try:
        return traffic_history_from(reader.document(key))
    except ValueError:
        return TrafficHistory()
