"""A deploy continues only once its version serves, and says that it has served only if a check has passed."""

from dataclasses import replace
from typing import Any

import pytest

from failover.controller.decisions.offered_commands import dry_run, request_of_command
from failover.execution.runs.outcome import outcome_of
from failover.execution.runs.serving_wait import Proof, ServingTrial, proof_of
from failover.lab.virtual import run_virtual
from failover.model.checks import Answer
from failover.model.guard_settings import GuardSettings
from failover.model.journal import RunState
from failover.model.policy import Mode, Writers
from failover.model.service import FailureCause, FailureEvidence, ServiceHealth, ServiceState, Strength
from failover.model.traffic import Prometheus, RequestQueries
from failover.model.zones import Publish
from tests.controller.test_rollout import versions
from tests.paging.stories import a_told_fleet
from tests.support.database_fleet import CLUSTERS, WEST
from tests.support.manifests import SITE, SiteFleet, site
from tests.support.policies import SLOW_PROBES, policy

NEW = "nginx:new"


@pytest.mark.parametrize(
    ("answer", "where", "reached", "done", "words"),
    [
        (Answer.PASSED, CLUSTERS, 3, True, "has served in north-1 for 10 s"),
        (Answer.INCONCLUSIVE, CLUSTERS, 3, True, "unverified in north-1"),
        (Answer.SERVER_ERROR, CLUSTERS, 1, False, "does not serve in north-1"),
        (Answer.SERVER_ERROR, (WEST,), 3, False, "does not serve in west-1"),
    ],
)
def test_a_version_with_ready_pods(
    answer: Answer, where: tuple[str, ...], reached: int, done: bool, words: str
) -> None:
    async def story() -> None:
        base = policy()
        name = replace(base.applications[0].dns[0], name="site.example.test.")
        application = replace(site(CLUSTERS, Mode.AUTO, Writers.MANY), dns=(name,))
        fleet = await a_told_fleet(applications=(application,), guards=replace(base.guards, soak_s=10.0))
        user, runs = SiteFleet(fleet), fleet.controller.context.runs
        await user.write()
        await user.deploy()
        await fleet.clock.sleep(30)
        await user.write(image=NEW)
        run = (await user.command(verb="start"))["run"]

        def has_ended() -> bool:
            fleet.paths.answers = {(SITE, one): answer for one in where if versions(user)[one] == NEW}
            return runs[run].state.final

        await fleet.until(has_ended, seconds=150, step=0.25)
        assert (list(versions(user).values()).count(NEW), runs[run].state is RunState.DONE) == (reached, done)
        assert words in str(runs[run].steps)
        if words.startswith("has served"):
            assert not [one for one in fleet.receivers.received if one.message.severity == "page"]
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(("passed_mono", "proof"), [(99.0, Proof.AWAITED), (170.0, Proof.SERVES)])
def test_vantages_decide_when_only_the_controller_gets_no_answer(passed_mono: float, proof: Proof) -> None:
    own = FailureEvidence(cause=FailureCause.NO_ANSWER, strength=Strength.SEEN, sentence="timeout")
    serving = ServiceState.SERVING
    value = ServiceHealth(state=serving, check=serving, sentence="", passed_mono=passed_mono, failures=(own,))
    assert proof_of(value, ServingTrial(rolled_out_at=100.0, asked=True, refused_since=100.0), 180.0) is proof


@pytest.mark.parametrize(
    ("cause", "since", "recent", "has_clients", "now", "proof"),
    [
        (FailureCause.SERVER_ERROR, 0.0, True, True, 160.0, Proof.HOPELESS),
        (FailureCause.SERVER_ERROR, 0.0, True, True, 159.0, Proof.FAILS),
        (FailureCause.SERVER_ERROR, 130.0, True, True, 160.0, Proof.FAILS),
        (FailureCause.SERVER_ERROR, 0.0, False, True, 160.0, Proof.FAILS),
        (FailureCause.SERVER_ERROR, 0.0, True, False, 160.0, Proof.FAILS),
        (FailureCause.TRAFFIC, 0.0, True, True, 160.0, Proof.FAILS),
    ],
)
def test_a_minute_of_partial_failure_frees_the_application_for_a_failover(
    cause: FailureCause, since: float, recent: bool, has_clients: bool, now: float, proof: Proof
) -> None:
    tenth = FailureEvidence(
        cause=cause, strength=Strength.MEASURED, sentence="", share=0.1, since_mono=since, recent=recent
    )
    value = ServiceHealth(
        state=ServiceState.FAILING, sentence="", has_clients=has_clients, passed_mono=now, failures=(tenth,)
    )
    assert proof_of(value, ServingTrial(rolled_out_at=100.0, asked=True, refused_since=None), now) is proof


@pytest.mark.parametrize("overrides", [[], ["soak"]])
def test_a_version_that_changes_no_workload_must_serve_in_the_last_cluster(overrides: list[str]) -> None:
    async def story() -> None:
        base = policy()
        name = replace(base.applications[0].dns[0], name="site.example.test.")
        application = replace(site(CLUSTERS, Mode.AUTO, Writers.MANY), dns=(name,))
        fleet = await a_told_fleet(applications=(application,), guards=replace(base.guards, soak_s=0.0))
        user, context = SiteFleet(fleet), fleet.controller.context
        await user.write()
        await user.deploy()
        await fleet.clock.sleep(30)
        await user.write(greeting="broken")
        fleet.paths.answers = {(SITE, one): Answer.SERVER_ERROR for one in CLUSTERS}
        run = (await user.deploy(overrides=overrides))["run"]
        assert all(user.holds(one)["data"] == {"greeting": "broken"} for one in CLUSTERS)
        assert context.runs[run].state is not RunState.DONE
        assert "does not serve in" in str(context.runs[run].steps)

        rollback = request_of_command("failover deploy site --previous --all-at-once")
        assert not dry_run(context, rollback)
        fleet.paths.answers = {}
        del rollback["verb"]
        await user.deploy(**rollback)
        assert user.holds(WEST)["data"] == {"greeting": "hello"}
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("serves_once_published", [True, False])
def test_all_at_once_publishes_a_failing_version_and_then_checks_it(serves_once_published: bool) -> None:
    async def story() -> None:
        name = replace(policy().applications[0].dns[0], name="site.example.test.")
        application = replace(site(CLUSTERS, Mode.AUTO, Writers.MANY), dns=(name,))
        fleet = await a_told_fleet(applications=(application,))
        user, runs = SiteFleet(fleet), fleet.controller.context.runs
        (zone,) = fleet.zones.values()
        await user.write()
        await user.deploy()
        whole = zone.current.record_sets[name.name, "A"]
        zone.set_records(replace(whole, values=whole.values[:2]))
        await fleet.clock.sleep(30)
        await user.write(image=NEW)
        run = (await user.command(verb="start", overrides=["soak"]))["run"]
        fleet.paths.answers = {(SITE, one): Answer.SERVER_ERROR for one in CLUSTERS}
        await fleet.until(lambda: zone.current.record_sets[name.name, "A"] == whole, seconds=90, step=1)
        if serves_once_published:
            fleet.paths.answers = {}
        await fleet.until(lambda: runs[run].state.final, seconds=90, step=1)
        assert runs[run].state is (RunState.DONE if serves_once_published else RunState.PARTIAL)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    ("range_s", "scrape_s", "guards", "reached"),
    [
        (120, 60, {}, 1),
        (300, 30, {}, 1),
        (120, 60, {"names_default_soak": True}, 3),
        (120, 60, {"soak_s": 10.0}, 3),
    ],
)
def test_a_trial_lasts_until_prometheus_shows_its_errors(
    range_s: int, scrape_s: int, guards: dict[str, Any], reached: int
) -> None:
    async def story() -> None:
        base, source = policy(), Prometheus(url="https://prometheus.example.test", cluster_label="cluster")
        queries = RequestQueries(failed="failed", total="total", window_s=range_s)
        name = replace(base.applications[0].dns[0], name="site.example.test.")
        application = replace(site(CLUSTERS, Mode.RECOMMEND, Writers.MANY), dns=(name,), metrics=queries)
        clusters = tuple(
            replace(entry, prometheus=source, prometheus_value=entry.name) for entry in base.fleet.clusters
        )
        fleet = await a_told_fleet(
            applications=(application,),
            fleet=replace(policy(timing=SLOW_PROBES).fleet, clusters=clusters),
            guards=replace(GuardSettings(), **guards),
        )
        user, runs = SiteFleet(fleet), fleet.controller.context.runs
        await user.write()
        await user.deploy()
        await user.write(image=NEW)
        run = (await user.command(verb="start"))["run"]
        # 6 % of the new version's requests fail, so the rate exceeds 5 % only when nearly all its range is new.
        bad_s = dict.fromkeys(CLUSTERS, 0)
        while not runs[run].state.final and bad_s["north-1"] < range_s + 3 * scrape_s:
            failed = {
                name: 60 * min(1, max(0, bad_s[name] - scrape_s / 2) / (range_s - scrape_s))
                for name in CLUSTERS
            }
            fleet.metrics.answer(source, queries.failed, failed)
            fleet.metrics.answer(source, queries.total, dict.fromkeys(CLUSTERS, 1000))
            await fleet.clock.sleep(scrape_s)
            bad_s = {name: bad_s[name] + scrape_s * (versions(user)[name] == NEW) for name in CLUSTERS}
        assert list(versions(user).values()).count(NEW) == reached
        await fleet.stop()

    run_virtual(story())


def test_all_at_once_ends_partial_if_a_cluster_without_clients_fails_its_check() -> None:
    async def story() -> None:
        name = replace(policy().applications[0].dns[0], name="site.example.test.", publish=Publish.FIRST)
        application = replace(site(CLUSTERS, Mode.RECOMMEND, Writers.MANY), dns=(name,))
        fleet = await a_told_fleet(applications=(application,))
        user, context = SiteFleet(fleet), fleet.controller.context
        await user.write()
        await user.deploy()
        await fleet.clock.sleep(30)
        await user.write(image=NEW)
        fleet.paths.answers = {(SITE, WEST): Answer.SERVER_ERROR}
        run = context.runs[(await user.deploy(overrides=["soak"]))["run"]]
        outcome = outcome_of(run.plan, run)
        assert outcome.state is RunState.PARTIAL
        assert "does not serve in west-1" in outcome.summary
        assert not context.releases.unproven, "a failover still uses this version"
        await fleet.stop()

    run_virtual(story())
