"""Estimates from an incident's record whether an application has missed its recovery time objective (`rto`).

The measurement needs a finished failover, and vantages that can resolve the application's DNS name. The estimate needs
neither. It can show that an objective was missed, but never that it was met.
"""

from collections.abc import Sequence

from failover.status.drill_rows import Drills, Measurement, ObjectiveRow
from failover.status.incident_rows import HurtApplicationRow, IncidentRow
from failover.status.times import seconds_of

LOSS_KEYS = ("region/", "database/")
"""The causes that an `rto` is about. No failover can shorten a bad release."""


def estimated_recovery_s(incident: IncidentRow, clients: HurtApplicationRow, now: str) -> float:
    """How long the clients failed. If the fault came and went, only the longest failure counts."""
    if incident["relapses"]:
        return clients.get("longest_s", 0.0)
    return round(max(0.0, seconds_of(clients["until"] or now) - seconds_of(clients["since"])), 1)


def lost_place(incident: IncidentRow) -> str:
    """The region or database that the incident has lost, such as `region/north`; "" if there is none."""
    keys = (cause["key"] for cause in incident["causes"] if not cause.get("minor"))
    return next((key for key in keys if key.startswith(LOSS_KEYS)), "")


def add_estimated_misses(drills: Drills, incidents: Sequence[IncidentRow]) -> None:
    """Writes into `drills` the misses of each application's latest loss, unless its recovery was measured."""
    objectives = {row["name"]: row for row in drills["promises"] if row["kind"] == "rto"}
    measured_runs = {
        measurement["of"]
        for row in objectives.values()
        for measurement in row["measured"]
        if measurement["source"] == "incident"
    }
    latest = {
        clients["application"]: (incident, clients)
        for incident in incidents
        if lost_place(incident) or measured_runs.intersection(incident["runs"])
        for clients in incident["clients"]
        if clients["application"] in objectives
    }
    for name, (incident, clients) in latest.items():
        objective, rto_s = objectives[name], clients.get("rto_s")
        # While clients still fail, the outage itself is the news.
        if not clients["until"] or rto_s is None or _is_measured(objective, incident, clients["until"]):
            continue
        seconds = estimated_recovery_s(incident, clients, clients["until"])
        if objective["promised_s"] is None or seconds <= max(rto_s, objective["promised_s"]):
            continue  # as with a measurement, a miss no longer counts once the objective is relaxed
        estimate = Measurement(
            source="incident",
            of=incident["id"],
            at=clients["since"],
            seconds=seconds,
            predicted_s=0.0,
            at_most=False,
            kept=False,
            estimated=True,
        )
        objective["measured"] = [
            *(row for row in objective["measured"] if row["source"] == "drill"),
            estimate,
        ]
        sentence = (
            f"{name} failed for about {seconds:.0f} s, but its recovery time objective (`rto`) is {rto_s:g} s"
        )
        _add_miss(drills, incident, sentence)


def _is_measured(objective: ObjectiveRow, incident: IncidentRow, failed_until: str) -> bool:
    """Whether a recovery time is known for this incident, or a later one was measured."""
    for measurement in objective["measured"]:
        if measurement["source"] == "incident":
            if measurement["of"] in incident["runs"]:
                return measurement["seconds"] is not None
            return seconds_of(measurement["at"]) > seconds_of(failed_until)
    return False


def _add_miss(drills: Drills, incident: IncidentRow, sentence: str) -> None:
    """`drills["incident"]` names one outage: the latest that has missed an objective."""
    before = drills["incident"]
    same = before is not None and before["run"] in (incident["id"], *incident["runs"])
    later = before is not None and seconds_of(before["began_at"]) > seconds_of(incident["began_at"])
    if before and before["broken"] and later and not same:
        return
    drills["incident"] = {
        "run": incident["id"],
        "domain": lost_place(incident) or (before["domain"] if before else ""),
        "began_at": incident["began_at"],
        "broken": [*(before["broken"] if before and same else ()), sentence],
    }
