"""People name a run by `last`, by its domain, or not at all, and list runs by time."""

import json
from collections.abc import Iterator

import pytest

from failover.lab import faults
from failover.lab.processes import LabError
from tests.support.shop import Shop


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    running = Shop(tmp_path_factory.mktemp("names"))
    try:
        file = running.lab.policies / "applications.yaml"
        file.write_text(file.read_text().replace("mode: auto", "mode: approve"))
        running.open()
        yield running
    finally:
        running.lab.stop()


def test_the_waiting_run_is_found_by_each_of_its_names(shop: Shop) -> None:
    assert "no run waits for approval" in shop.failover("approve").stderr
    with pytest.raises(LabError, match="no region 'cluster/west'"):
        faults.switch(shop.lab, "region", "cluster/west", on=True)
    faults.switch(shop.lab, "region", "region/west", on=True)
    status = shop.until(lambda seen: any(run["state"] == "awaiting-approval" for run in seen["runs"]))
    (waiting,) = (run for run in status["runs"] if run["state"] == "awaiting-approval")

    for name in ([], ["last"], ["west"], ["region/west"], [waiting["id"]]):
        unconfirmed = shop.failover("approve", *name)
        assert unconfirmed.stdout.startswith(f"plan {waiting['plan'][:12]}"), (name, unconfirmed.stderr)
    elsewhere = shop.failover("approve", "region/north", "--yes")
    assert (elsewhere.returncode, elsewhere.stdout, waiting["id"] in elsewhere.stderr) == (64, "", True)

    assert shop.failover("approve", "last", "--yes").returncode == 0
    late = shop.failover("abort", "last")
    assert (late.returncode, f"the last run, {waiting['id']}, is done" in late.stderr) == (64, True)

    def listed(*words: str) -> list[str]:
        return [row["id"] for row in json.loads(shop.failover("history", "-o", "json", *words).stdout)]

    assert waiting["id"] in listed("--since", "1h")
    assert listed("--since", "0s") == []
    assert listed("--incidents", "--since", "2020-01-01") == listed("--incidents") != []
    assert waiting["opened_at"][:16].replace("T", " ") in shop.failover("history").stdout
