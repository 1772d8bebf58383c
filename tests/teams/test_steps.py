"""A team's steps run only what the team could have deployed and scheduled itself."""

from dataclasses import replace
from pathlib import Path

import pytest

from failover.model.errors import PolicyError
from failover.policy import load
from failover.policy.bundle import bundle_of
from failover.policy.confinement import load_bundle
from failover.policy.teams.review import invalidated_pushes, with_push
from tests.policy.facts import mentions
from tests.teams.repositories import (
    KEY,
    Data,
    application,
    cron_job,
    deployment,
    platform,
    pod,
    refused_at,
    review,
    sent,
    write,
)

MAY_SET = {"fields": ["steps"], "namespaces": ["alpha", "shared"]}
OWN = (deployment(), cron_job("own"))


def step(job: str, **fields: object) -> Data:
    return {"name": "work", "at": "after", "job": job, **fields}


def test_a_team_runs_its_own_cron_job(tmp_path: Path) -> None:
    steps = [step("alpha/own", ifLost="later", **{"in": "source"})]
    bundle = platform(tmp_path, MAY_SET)
    alpha = review(bundle, sent(bundle, tmp_path, *OWN, steps=steps)).result.policy.application("alpha")
    assert ([str(own.job) for own in alpha.steps], alpha.left_out) == (["alpha/own"], ())
    ((problem, _),) = refused_at(platform(tmp_path), tmp_path, *OWN, steps=steps)
    assert "team.fields: [steps]" in problem


@pytest.mark.parametrize(
    ("job", "facts"),
    [
        ("kube-system/own", "team.namespaces"),
        ("alpha/by-gitops", "not in the team's manifests"),
        ("alpha/of-the-platform", "not in the team's manifests"),
        ("shared/own", "not in the team's manifests"),
    ],
)
def test_no_other_cron_job_may_be_named(tmp_path: Path, job: str, facts: str) -> None:
    bundle = platform(tmp_path, MAY_SET, cron_job("of-the-platform", pod(hostPID=True)))
    ((problem, line),) = refused_at(bundle, tmp_path, *OWN, steps=[step(job)])
    assert mentions(problem, facts)
    assert line.strip() == f"job: {job}"


def test_the_pods_of_a_template_need_the_usual_permissions(tmp_path: Path) -> None:
    privileged = cron_job("own", pod(hostPID=True))
    ((problem, _),) = refused_at(platform(tmp_path, MAY_SET), tmp_path, privileged, steps=[step("alpha/own")])
    assert "host-access" in problem


def test_a_step_of_the_platform_can_be_repeated_but_not_loosened(tmp_path: Path) -> None:
    wipe = step("data/wipe", discardsData=True)
    bundle = platform(tmp_path, MAY_SET, steps=[wipe])
    assert not refused_at(bundle, tmp_path, *OWN, steps=[step("alpha/own", name="first"), wipe])
    assert refused_at(bundle, tmp_path, *OWN, steps=[step("data/wipe")])


def test_a_team_cannot_supply_the_template_of_another_application(tmp_path: Path) -> None:
    platform(tmp_path, MAY_SET)
    folder = tmp_path / "platform"
    workloads = [{"namespace": "gamma", "name": "web", "placement": [{"domain": "fleet"}]}]
    gamma = application("gamma", onShortage="partial", workloads=workloads, steps=[step("alpha/own")])
    write(folder / "gamma.yaml", gamma)
    result = load(folder, elsewhere=True)
    assert any(mentions(warning.sentence, "gamma uses this namespace") for warning in result.warnings)
    ((problem, _),) = refused_at(bundle_of(result, folder, KEY), tmp_path, *OWN)
    assert "application gamma" in problem


def test_no_step_lives_in_the_namespace_of_the_controller(tmp_path: Path) -> None:
    bundle = platform(tmp_path, {"fields": ["steps"], "namespaces": ["alpha", "failover"]})
    push = sent(bundle, tmp_path, cron_job("own", namespace="failover"), steps=[step("failover/own")])
    with pytest.raises(PolicyError, match=r"failover\.yaml.*steps\[0\]\.job"):
        review(bundle, push)


def test_a_stored_push_loses_its_steps_with_their_namespace(tmp_path: Path) -> None:
    wide = platform(tmp_path, MAY_SET)
    objects = deployment(), cron_job("own", namespace="shared")
    accepted = review(wide, sent(wide, tmp_path, *objects, steps=[step("shared/own")]))
    narrow = platform(tmp_path, {"fields": ["steps"]}, steps=[step("alpha/given")])
    narrow = replace(narrow, teams=with_push(wide, accepted.push).teams)
    alpha = load_bundle(narrow).policy.application("alpha")
    assert [str(kept.job) for kept in alpha.steps] == ["alpha/given"]
    assert mentions(alpha.left_out[0], "steps[0].job ... team.namespaces")
    assert "alpha" in invalidated_pushes(accepted.result, narrow, load_bundle)


def test_a_recovery_names_only_the_teams_own_cron_jobs(tmp_path: Path) -> None:
    jobs = {job: f"alpha/{job}" for job in ("report", "backup", "restore")}
    objects = (deployment(), *map(cron_job, jobs))

    def workloads(**changed: str) -> list[Data]:
        recovery = {"rpo": "5m", **jobs, **changed}
        return [{"namespace": "alpha", "name": "web", "volumes": "restored", "recovery": recovery}]

    bundle = platform(tmp_path, {"fields": ["workloads"]})
    assert not refused_at(bundle, tmp_path, *objects, workloads=workloads())
    for changed, facts in (
        ({"check": "alpha/foreign"}, "not in the team's manifests"),
        ({"report": "data/report"}, "team.namespaces"),
    ):
        ((problem, _),) = refused_at(bundle, tmp_path, *objects, workloads=workloads(**changed))
        assert facts in problem
