"""The closing sentence of a drill says "no request failed" only of applications that it has proven."""

from datetime import UTC, datetime

import pytest

from failover.execution.drills.ending import final_entry
from failover.execution.drills.fold import DrillRecord
from failover.model.drills import (
    Drill,
    DrillBegan,
    DrillMeasured,
    DrillMethod,
    Recovery,
    Requests,
    UnprovenApplication,
)
from failover.model.ids import ApplicationName


def sentence(requests: Requests, *not_proven: str) -> str:
    began = DrillBegan(
        id="monthly-1",
        drill=Drill(name="monthly", domains=("region/north",), how=DrillMethod.REGION),
        fleet="acme",
        domain="region/north",
        actor="ada",
        not_proven=tuple(
            UnprovenApplication(application=ApplicationName(one), reason="HTTP 401") for one in not_proven
        ),
    )
    shop = Recovery(application=ApplicationName("shop"), seconds=20.0)
    record = DrillRecord(
        began=began,
        began_at=datetime(2026, 3, 1, tzinfo=UTC),
        first_entry=1,
        last_entry=2,
        hash="",
        measured=DrillMeasured(id=began.id, recoveries=(shop,), requests=requests),
    )
    return final_entry(record, (), requests, "", None).sentence


@pytest.mark.parametrize(
    ("failed", "said"), [(0, "no request for shop failed"), (2, "2 of 100 requests failed")]
)
def test_it_names_the_proven_applications_beside_the_others(failed: int, said: str) -> None:
    proven, other = sentence(Requests(succeeded=100 - failed, failed=failed), "ledger").split("; ")
    assert proven == f"region/north was emptied and brought back, and {said}"
    assert other.endswith(" ledger is not proven: HTTP 401")


def test_it_gives_the_reasons_of_three_and_names_the_rest() -> None:
    said = sentence(Requests(succeeded=100), *"abcde")
    assert said.endswith(" c is not proven: HTTP 401; also not proven: d, e")
