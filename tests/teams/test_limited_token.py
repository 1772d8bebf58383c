"""A running controller, and a token that is limited to one application."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from failover.cli import exit_codes as exits
from failover.model import api
from failover.model.codec import to_plain
from tests.remote.laptops import ask, token_in
from tests.teams.attempts import OBJECTS, OF_THE_PLATFORM, OVERRIDES, overriding
from tests.teams.company import Company, running_company
from tests.teams.repositories import an_object, deployment, platform, sent


@pytest.fixture(scope="module")
def company(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Company]:
    with running_company(tmp_path_factory.mktemp("company")) as found:
        yield found


def statuses(company: Company, name: str) -> list[str]:
    rows = ask(company.shop, company.viewer.token, api.APP_HISTORY, {"application": name})[1]["results"]
    return [row["status"] for row in rows]


def test_the_controller_refuses_every_attempt_itself(company: Company, tmp_path: Path) -> None:
    shop, token, bundle = company.shop, company.teams["alpha"].token, platform(tmp_path)
    before = ask(shop, token, api.POLICY_GET)[1]
    assert "key" not in before
    for push in (
        *(sent(bundle, tmp_path, **{field: value}) for field, value in OF_THE_PLATFORM.items()),
        *(sent(bundle, tmp_path, written) for written, _, _ in OBJECTS.values()),
        *(sent(bundle, tmp_path, **overriding(values)) for values in OVERRIDES),
    ):
        status, answer = ask(shop, token, api.APP_PUSH, {"application": "alpha", "push": to_plain(push)})
        assert (status, answer["refusals"][0]["code"]) == (409, "team-boundary")
    harmless = sent(bundle, tmp_path)
    for user, name, status in (("alpha-ci", "beta", 403), ("viewer", "alpha", 403), ("shop-ci", "shop", 409)):
        push = replace(harmless, application=name, namespace=name, text=harmless.text.replace("alpha", name))
        for route in (api.APP_CHECK, api.APP_PUSH):
            request = {"application": name, "push": to_plain(push)}
            assert ask(shop, token_in(shop.lab.folder / f"{user}.config"), route, request)[0] == status
    assert ask(shop, token, api.POLICY_GET)[1] == before


def test_a_team_ships_and_rolls_back_and_adopts_nothing(company: Company) -> None:
    team, path = company.teams["beta"], "/api/v1/namespaces/beta/configmaps"
    company.write_release("beta", 1)
    assert "hunter" not in team.run("app deploy --yes")
    assert company.running("beta") == ({"beta:1"}, 3)
    company.viewer.run(f"app diff {team.folder}")
    assert "beta:1" in team.run("policy get -o json")
    assert "beta:1" not in company.teams["alpha"].run("policy get -o json")
    assert "may act only on alpha" in company.teams["alpha"].run("diff beta", exits.REFUSED)

    company.request("north-1", path, an_object("ConfigMap", data={"owner": "platform"}))
    company.write_release("beta", 2, an_object("ConfigMap", data={"owner": "team"}))
    assert "adoption" in team.run("app deploy --adopt --yes", exits.REFUSED)
    assert company.request("north-1", f"{path}/web")["data"] == {"owner": "platform"}
    assert statuses(company, "beta") == ["deployed", "not deployed"]
    assert "not deployed" in team.run("app diff")
    team.run("app rollback beta --yes")
    assert "beta:2" in team.run("app diff", exits.CHANGES_PENDING)

    assert "beta-ci" in company.stale.run("policy push --yes", exits.REFUSED)
    assert "beta-ci" in company.platform.run("policy push --yes --undo-team-push beta")
    assert "teams" not in ask(company.shop, team.token, api.POLICY_GET)[1]
    assert company.running("beta") == ({"beta:1"}, 3)
    lab = company.shop.lab
    for file in (*lab.state.glob("failover.db*"), lab.folder / "controller.log"):
        assert b"hunter" not in file.read_bytes()


def test_a_dns_name_waits_for_the_first_release_and_a_second_job_follows_its_rollout(
    company: Company,
) -> None:
    team, name = company.teams["alpha"], "alpha.lab.test"
    company.describe("alpha", dns=[{"name": name, "zone": "lab-test"}])
    company.platform.run("policy push --yes")
    assert "nothing would change" in company.platform.run("sync alpha --yes")
    assert "app deploy" in company.platform.run("deploy alpha --yes", exits.USAGE)

    company.write_release("alpha", 1, an_object("ConfigMap", dta={"a": "b"}))
    assert "did you mean 'data'" in team.run("app deploy --dry-run")
    company.write_release("alpha", 1)
    assert name in team.run("app deploy --yes")
    company.write_release("alpha", 2)
    team.run("app deploy --yes --no-wait")
    assert statuses(company, "alpha") == ["", "rollout incomplete"]
    team.run("app deploy --yes")
    assert statuses(company, "alpha") == ["", "deployed"]
    assert company.running("alpha") == ({"alpha:2"}, 3)


def test_a_deploy_scales_down_a_workload_that_it_does_not_manage_only_when_asked(company: Company) -> None:
    company.describe("beta", team={"namespaces": ["beta", "legacy"]})
    company.platform.run("policy push --yes")
    legacy = deployment(name="legacy", namespace="legacy")
    for cluster in company.shop.lab.lab.clusters:
        company.request(cluster.name, "/api/v1/namespaces", an_object("Namespace", name="legacy"))
        company.request(cluster.name, "/apis/apps/v1/namespaces/legacy/deployments", legacy)
    company.write_release("beta", 1, legacy)
    assert "`replicas: each`" in company.teams["beta"].run("app deploy --yes", exits.REFUSED)
    company.write_release("beta", 1, legacy, replicas="divided")
    assert "legacy is scaled from 9 to 3 replicas" in company.teams["beta"].run("app deploy --yes")
