"""A team's push under a platform policy that changes, and in the store."""

import json
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from failover.controller.clock import SystemClock
from failover.controller.policies.stored_teams import TeamRevision, TeamStore
from failover.model.codec import canonical_json
from failover.model.errors import UsageError
from failover.policy.bundle import without_secret_digests
from failover.policy.confinement import load_bundle
from failover.policy.teams.repository import secret_bodies
from failover.policy.teams.review import invalidated_pushes, shadowed_fields, with_push
from failover.policy.withheld import body_digest, digest_in
from failover.store.sqlite import SQLiteStore
from tests.teams.attempts import overriding
from tests.teams.repositories import KEY, an_object, deployment, platform, pod, review, sent


def test_the_platform_changes_its_fields_without_a_new_push_by_the_team(tmp_path: Path) -> None:
    first = platform(tmp_path, placement=[{"cluster": "north-1"}], tier=3)
    accepted = review(first, sent(first, tmp_path, tier=3, together=False))
    second = with_push(platform(tmp_path, tier=2, together=True), accepted.push)
    assert invalidated_pushes(accepted.result, second, load_bundle) == {}
    result = load_bundle(second)
    assert result.manifests["alpha"].clusters == ("north-1", "south-1")
    assert (result.policy.application("alpha").tier, result.policy.application("alpha").together) == (
        2,
        False,
    )
    assert ["`together`" in sentence for sentence in shadowed_fields(result)] == [True]


def test_an_older_platform_folder_is_seen_to_undo_a_push(tmp_path: Path) -> None:
    team = {"fields": ["tier"], "allow": ["host-access"]}
    first = platform(tmp_path, team)
    spec = {"tier": 1, **overriding({"spec.minReadySeconds": 5})}
    accepted = review(first, sent(first, tmp_path, deployment(pod(hostPID=True)), **spec))
    older = {
        "spec.tier": platform(tmp_path, team | {"fields": []}),
        "hostPID": platform(tmp_path, team | {"allow": []}),
        "namespace": platform(tmp_path, team | {"namespaces": ["other"]}),
        "region/north": platform(tmp_path, team, placement=[{"cluster": "south-1"}]),
        "no Application alpha": replace(first, files={**first.files, "alpha.yaml": ""}),
    }
    for word, bundle in older.items():
        assert (
            word
            in invalidated_pushes(accepted.result, with_push(bundle, accepted.push), load_bundle)["alpha"][0]
        )


def test_a_push_replaces_the_platforms_workloads_and_keeps_its_quota_and_namespace(tmp_path: Path) -> None:
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    namespace = an_object("Namespace", name="alpha", metadata={"labels": labels})
    bundle = platform(tmp_path, None, namespace, an_object("ResourceQuota"), deployment(name="old"))
    objects = review(bundle, sent(bundle, tmp_path)).result.manifests["alpha"].objects
    assert [str(item.ref) for item in objects] == [
        "Namespace/alpha",
        "ResourceQuota/alpha/web",
        "Deployment/alpha/web",
    ]
    assert json.loads(objects[0].body)["metadata"]["labels"] == labels


def test_a_secret_is_stored_as_a_digest_and_its_change_replaces_the_pods(tmp_path: Path) -> None:
    bundle, templates = platform(tmp_path), set()
    for value in ("first-hunter", "second-hunter"):
        applied = {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": value}}
        push = sent(
            bundle,
            tmp_path,
            an_object("Secret", stringData={"a": value}, metadata=applied),
            an_object(
                "Secret",
                name="test",
                stringData={"a": value},
                metadata={"annotations": {"helm.sh/hook": "test"}},
            ),
            deployment(pod({"envFrom": [{"secretRef": {"name": "web"}}]})),
        )
        accepted = review(bundle, push)
        _, secret, workload = accepted.result.manifests["alpha"].objects
        assert "hunter" not in canonical_json([accepted.push, accepted.result.manifests])
        assert [body_digest(KEY, body) for body in secret_bodies(push)] == [digest_in(secret.body)]
        assert digest_in(secret.body) not in canonical_json(
            without_secret_digests(with_push(bundle, accepted.push))
        )
        templates.add(workload.body)
    assert len(templates) == 2


async def test_other_teams_use_up_no_revision(tmp_path: Path) -> None:
    push, store = (
        sent(platform(tmp_path), tmp_path),
        await SQLiteStore.open(tmp_path / "state", SystemClock()),
    )

    async def save(name: str, number: int) -> None:
        revision = TeamRevision(number=number, by=name, at=datetime.now(UTC))
        await TeamStore(store).save(name, replace(push, text=f"{name} {number}"), revision, None)

    try:
        for name, count in (("alpha", 2), ("beta", 25)):
            for number in range(1, count + 1):
                await save(name, number)
        teams = TeamStore(store)
        for name, kept in (("alpha", [1, 2]), ("beta", list(range(6, 26)))):
            assert [revision.number for revision in (await teams.latest())[name].history] == kept
            assert [(await teams.read(name, number)).push.text for number in kept] == [
                f"{name} {number}" for number in kept
            ]
        with pytest.raises(UsageError):
            await save("alpha", 2)
    finally:
        await store.close()
