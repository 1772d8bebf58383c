"""A year of drills with every outcome and a real incident, as journal entries made by hand."""

import hashlib
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from typing import Any

from failover.model import drills
from failover.model.drills import Drill, DrillMethod, DrillOutcome, Lag, Recovery, Requests, Span
from failover.model.journal import JournalEntry

MARKUP = '<script>alert("x")</script> & \x1b[31m'
PHASES = (
    "decide",
    "capacity",
    "database",
    "dns-change",
    "dns-effective",
    "clients-moved",
    "hold",
    "failback",
)
ENDS = (0.0, 0.4, 61.2, 68.0, 68.7, 70.1, 112.0, 712.0, 860.0)
SPANS = tuple(
    Span(phase=name, begin_s=a, end_s=b) for name, (a, b) in zip(PHASES, pairwise(ENDS), strict=True)
)
REQUESTS = Requests(succeeded=18_190, excused=14, vantages=("a", "b", "c"))
UNUSUAL = {
    3: ("missed", "it was due while no controller ran"),
    5: ("refused", "run drain-0501-095800 is running"),
    7: ("failed", "the recovery of ledger is unknown: no vantage could ask for ledger.example.net"),
    8: ("stopped", f"ada stopped it: {MARKUP}"),
    10: ("passed", "the loss of region/north has a complete plan"),
}


def events_of(month: int) -> list[Any]:
    """The drill `monthly-MONTH`. That of October only plans."""
    name, domain = f"monthly-{month}", "region/north"
    word, sentence = UNUSUAL.get(
        month, ("passed", f"{domain} was drained and brought back, and no request failed")
    )
    began = drills.DrillBegan(
        id=name,
        drill=Drill(
            name="monthly", domains=(domain,), how=DrillMethod.PLAN if month == 10 else DrillMethod.REGION
        ),
        fleet="acme-production",
        domain=domain,
        actor="ada@desk",
        reason=MARKUP * (month == 8),
        generation="3f9c1e07aa55bb66",
        stays=("database billing stayed in north-1, and invoices beside it",),
        lags=(Lag(database="orders", rpo_s=5, seconds=0.4),),
    )
    ending = {"id": name, "outcome": DrillOutcome(word), "sentence": sentence}
    if month in (3, 5, 10):
        return [began, drills.DrillEnded(**ending)]
    ledger = {"note": "no vantage could ask for it"} if month == 7 else {"seconds": 98.0, "at_most": True}
    recoveries = (
        Recovery(application="shop", rto_s=180, seconds=124.0 - month, predicted_s=44),
        Recovery(application="ledger", rto_s=300, predicted_s=44, **ledger),
    )
    middle = (
        drills.DrillTurned(id=name, outcome=DrillOutcome.STOPPED, reason=sentence)
        if month == 8
        else drills.DrillMeasured(id=name, recoveries=recoveries, requests=REQUESTS)
    )
    runs, spans = ("drain-1201-100000", "failback-1201-101152"), SPANS[:2] if month == 8 else SPANS
    return [
        began,
        middle,
        drills.DrillEnded(**ending, runs=runs, changes=212, spans=spans, requests=REQUESTS),
    ]


def incident(run: str) -> drills.IncidentMeasured:
    return drills.IncidentMeasured(
        run=run,
        domain="region/south",
        began_at=datetime(2026, 9, 24, tzinfo=UTC),
        recoveries=(Recovery(application="shop", rto_s=180, seconds=201.5),),
        lags=(Lag(database="orders", rpo_s=5),),
    )


def a_year() -> list[JournalEntry]:
    timed = [
        (datetime(2026, month, 14, 10, tzinfo=UTC) + timedelta(minutes=7 * at), event)
        for month in range(1, 13)
        for at, event in enumerate(events_of(month))
    ]
    timed.append((datetime(2026, 9, 24, 1, tzinfo=UTC), incident("evacuation-0924-000044")))
    return [
        JournalEntry(
            sequence=100 * number,
            epoch=1,
            at=at,
            run=drills.DRILLS,
            entry=event,
            previous_hash="",
            hash=hashlib.sha256(bytes(number)).hexdigest(),
        )
        for number, (at, event) in enumerate(sorted(timed, key=lambda one: one[0]), start=1)
    ]
