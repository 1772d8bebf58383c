"""Two teams and a platform administrator against three controllers, with a region's loss in between."""

import json
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from failover.cli import exit_codes as exits
from failover.lab import faults
from failover.model import api
from tests.etcd.test_standbys import acting
from tests.remote.laptops import ask
from tests.teams.company import TEAMS, Company, running_company


def ship_at_once(company: Company, number: int, *, lost: str = "") -> None:
    """Both teams release, and the platform pushes too. Each of the three changes the policy's generation."""
    for name in TEAMS:
        company.write_release(name, number, failbackSteps=[number, 100])
    company.describe("alpha", movesOnAfter=f"{90 + number}s")
    commands = [
        *((team, "app deploy --yes") for team in company.teams.values()),
        (company.platform, "policy push --yes"),
    ]
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda command: command[0].run(command[1]), commands))
    for name in TEAMS:
        assert company.running(name, without=lost) == ({f"{name}:{number}"}, 3)


def wait_for(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 240
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(1)


def runs_have_ended(company: Company) -> bool:
    output = company.viewer.start("status", "-o", "json").communicate()[0]
    return output.startswith("{") and all(run["state"] != "running" for run in json.loads(output)["runs"])


def test_standby_controllers_know_which_revision_is_deployed(tmp_path: Path) -> None:
    with running_company(tmp_path, etcd=True) as company:
        shop, team = company.shop, company.teams["alpha"]

        def statuses(port: int) -> list[str]:
            answer = ask(shop, team.token, api.APP_HISTORY, {"application": "alpha"}, port=port)[1]
            return [row["status"] for row in answer["results"]]

        def deploy(number: int, expected: list[str]) -> None:
            company.write_release("alpha", number)
            team.run("app deploy --yes")
            assert company.running("alpha") == ({f"alpha:{number}"}, 3)
            wait_for(lambda: all(statuses(site.listen) == expected for site in shop.lab.lab.sites))

        deploy(1, ["deployed"])
        deploy(2, ["", "deployed"])


def test_nothing_of_one_team_is_changed_or_lost_by_another(tmp_path: Path) -> None:
    with running_company(tmp_path, etcd=True) as company:
        shop, alpha = company.shop, company.teams["alpha"]
        for number in range(1, 5):
            ship_at_once(company, number)
        alpha.run("app rollback alpha --yes")
        expected = [({"alpha:3"}, 3), ({"beta:4"}, 3)]
        assert [company.running(name) for name in TEAMS] == expected
        assert "no-contents" in alpha.run("app rollback alpha 1 --yes", exits.REFUSED), "its Secret is gone"

        refusal = company.stale.run("policy push --yes", exits.REFUSED)
        assert all(f"{name}-ci" in refusal and f"--undo-team-push {name}" in refusal for name in TEAMS)
        company.platform.run("policy rollback --yes")
        company.platform.run("policy push --yes")
        company.platform.run("deploy --yes")
        assert [company.running(name) for name in TEAMS] == expected

        lost = acting(shop.until(acting))
        faults.region(shop.lab, lost, True, {})
        wait_for(lambda: [company.running(name, without=lost) for name in TEAMS] == expected)
        wait_for(lambda: "evacuation" in company.viewer.run("history") and runs_have_ended(company))
        for number in range(5, 8):
            ship_at_once(company, number, lost=lost)

        faults.region(shop.lab, lost, False, {})
        failback = ("failback", f"region/{lost}", "--yes")
        wait_for(
            lambda: (process := company.platform.start(*failback)).communicate() and not process.returncode
        )
        wait_for(lambda: [company.running(name) for name in TEAMS] == [({f"{name}:7"}, 3) for name in TEAMS])
        for number in range(8, 11):
            ship_at_once(company, number)
        for name, count in (("alpha", 11), ("beta", 10)):
            history = company.teams[name].data(f"app history {name}")
            assert [(row["number"], row["by"]) for row in history] == [
                (n + 1, f"{name}-ci") for n in range(count)
            ]
            company.teams[name].run("app diff")
        company.platform.run("policy diff")
