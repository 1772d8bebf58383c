"""`failover drill` beside a lab's controller, and from a laptop."""

import json
import subprocess
import sys
from collections.abc import Iterator

import pytest

from failover.cli import exit_codes as exits
from failover.lab.play import DRILL
from failover.lab.processes import LAB_ADMIN
from tests.policy.test_databases import document
from tests.servers.process import wait_until
from tests.support.shop import Shop


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    made = Shop(tmp_path_factory.mktemp("drills") / "lab", remote=True, drill=DRILL)
    drills = (document("Drill", how, {"domains": ["region/north"], "how": how}) for how in ("plan", "region"))
    (made.lab.policies / "drills.yaml").write_text("---\n".join(drills))
    try:
        made.open()
        wait_until(
            lambda: made.failover("drill", "run", "region", "--dry-run").returncode == exits.DONE,
            what="requests by name from every vantage",
            timeout_s=120,
            processes=(),
        )
        yield made
    finally:
        made.lab.stop()


@pytest.mark.parametrize("laptop", [False, True])
def test_a_drill_is_planned_played_listed_and_reported(shop: Shop, laptop: bool) -> None:
    environment = shop.environment
    if laptop:
        del environment["FAILOVER_STATE"], environment["FAILOVER_POLICIES"]
        environment["FAILOVER_CONFIG"] = str(shop.lab.folder / f"{LAB_ADMIN}.config")

    def typed(line: str, code: int = exits.DONE) -> str:
        command = [sys.executable, "-m", "failover", *line.split()]
        done = subprocess.run(
            command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout or done.stderr

    before = json.loads(typed("drill list -o json"))
    assert "name a drill" in typed("drill run", exits.USAGE)
    assert "it changes nothing" in typed("drill run plan", exits.USAGE)
    typed("pause")
    assert "automation is paused" in typed("drill run region --yes", exits.REFUSED)
    typed("resume")
    made = json.loads(typed("drill run plan --yes --reason audit -o json"))
    assert (made["outcome"], made["reason"]) == ("passed", "audit")
    assert [one["id"] for one in json.loads(typed("drill list -o json"))[len(before) :]] == [made["id"]]
    assert made["id"] in typed("drill list")
    assert json.loads(typed("drill report plan -o json")) == made
    assert made["verdict"] in typed("drill report -o html")
    assert "did you mean 'plan'" in typed("drill report pan", exits.USAGE)
    assert "no drill is under way" in typed("drill stop", exits.REFUSED)
    assert f"drill {made['id']} passed" in typed("audit show --run drills")
    typed("history")
    assert made["id"] in [one["id"] for one in json.loads(typed("report --fleet -o json"))["drills"]]
    assert "never tested" in typed("report --fleet")
    assert "to 2026-10-01 00:00" in typed("report --fleet --since 2026-07-01 --until 2026-10-01 -o html")
    assert "add --fleet" in typed("report --since 1d", exits.USAGE)
    assert "leave out" in typed("report last --fleet", exits.USAGE)
    assert "not a duration" in typed("report --fleet --since soon", exits.USAGE)
    typed(f"audit verify --anchor {made['last_entry']}:{made['hash']}")
