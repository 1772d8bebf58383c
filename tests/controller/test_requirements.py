"""A stricter rule refuses only applications that are added or changed, and stored versions follow today's hooks."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from failover.cli import exit_codes, render
from failover.cli.actions.validate import validate
from failover.cli.controller_policy import store_policy
from failover.cli.directories import Place
from failover.controller.clock import SystemClock
from failover.controller.decisions.deploying import applications_to_deploy
from failover.controller.decisions.policy_commands import PolicyCommands
from failover.controller.decisions.team_commands import TeamCommands
from failover.controller.policies.policy_watcher import PolicySource
from failover.controller.policies.stored_policy import (
    PolicyRevision,
    StoredPolicySource,
    save_confinement,
    save_revision,
)
from failover.controller.policies.stored_teams import TeamRevision, TeamStore
from failover.controller.state.caller import Caller
from failover.controller.state.releases import RELEASE_KEY, Releases, deployed_json
from failover.lab.virtual import run_virtual
from failover.model import api
from failover.model.codec import canonical_json, to_plain
from failover.model.errors import PolicyError, UsageError
from failover.model.objects import Hook, JobScope, Manifests, Traits
from failover.policy import load
from failover.policy.bundle import Bundle, bundle_of
from failover.policy.confinement import Confinement, load_bundle
from failover.store.writer import open_store
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import SITE, a_site, manifest, manifests
from tests.teams.repositories import (
    FLEET,
    KEY,
    an_object,
    application,
    cron_job,
    deployment,
    pod,
    review,
    sent,
    write,
)

ARGO = "argocd.argoproj.io/hook"
INVOICES = cron_job("invoices", suspend=False)
ADA = Caller(actor="ada")
USUAL = {"onShortage": "partial", "placement": [{"domain": "fleet"}]}


def describe(folder: Path, name: str, *objects: Any, image: str = "web:1", **spec: Any) -> Path:
    write(folder / f"{name}.yaml", application(name, **USUAL, manifests=name, namespace=name, **spec))
    write(folder / name / "objects.yaml", deployment(pod({"image": image})), *objects)
    (folder / "fleet.yaml").write_text(FLEET)
    return folder


def packed(folder: Path) -> Bundle:
    return bundle_of(load(folder, elsewhere=True, as_new=False), folder, KEY)


class Pushes:
    """A controller whose first revision was stored without any check."""

    def __init__(self, fleet: FakeFleet, source: StoredPolicySource) -> None:
        context = fleet.controller.context
        self.source, self.commands = source, PolicyCommands(context, source)
        self.teams = TeamCommands(context, source, asyncio.Lock())

    async def push(self, bundle: Bundle) -> None:
        await self.commands.push(api.Pushing(bundle=to_plain(bundle), base=self.source.revision), ADA)

    async def push_as_team(self, **request: Any) -> None:
        history = await self.teams.history(api.OfApplication(application="alpha"), ADA)
        await self.teams.push(
            api.PushingApplication(application="alpha", base=len(history["results"]), **request), ADA
        )


def play(story: Callable[[Pushes], Awaitable[None]], first: Bundle, secrets: Path) -> None:
    for name in ("k", "key"):
        (secrets / name).touch()

    async def whole() -> None:
        fleet = await a_healthy_fleet()
        context, source = fleet.controller.context, StoredPolicySource(Confinement(secrets=str(secrets)))
        store, now = context.ports.store, context.now().wall
        source.store = store
        revision = PolicyRevision(number=1, by="ada", at=now, has_teams=bool(first.teams))
        await save_revision(store, replace(first, teams=()), revision, None)
        for push in first.teams:
            await TeamStore(store).save(
                push.application, push, TeamRevision(number=1, by="ada", at=now), None
            )
        context.releases.use_key(KEY.decode())

        async def read_files() -> None:
            await source.fetch()
            source.load()
            context.releases.use_manifests(source.manifests)

        context.releases.read_files = read_files
        await read_files()
        await story(Pushes(fleet, source))
        await fleet.stop()

    run_virtual(whole())


def as_stored_before(bundle: Bundle) -> Bundle:
    """The bundle as 0.5.0 rendered it: with Argo CD's hooks as plain Jobs, and without a deadline for `once` CronJobs."""
    tidy = manifest("Job", "tidy", {}, version="batch/v1")
    data = json.loads(tidy.body)
    data["metadata"]["annotations"] = {ARGO: "PostDelete"}
    tidy = replace(tidy, body=canonical_json(data), traits=Traits(job=JobScope.EACH))

    def earlier(own: Manifests) -> Manifests:
        objects = (
            replace(item, body=item.body.replace(',"startingDeadlineSeconds":120', ""))
            for item in own.objects
        )
        return replace(own, objects=(*objects, tidy))

    return replace(bundle, manifests=tuple(map(earlier, bundle.manifests)))


def test_a_push_is_refused_only_for_an_added_or_changed_application_and_a_rollback_never(
    tmp_path: Path,
) -> None:
    folder, objects = tmp_path / "policies", (INVOICES, cron_job("report", suspend=False))
    describe(folder, "old", *objects, jobs={"report": "once"})
    first = as_stored_before(packed(describe(folder, "other")))

    async def story(pushes: Pushes) -> None:
        assert {item.ref.name for item in pushes.source.manifests["old"].objects} == {
            "old",
            "web",
            "invoices",
            "report",
        }
        await pushes.push(packed(describe(folder, "other", image="web:2")))
        for change in ({"image": "web:2"}, {"tier": 3}):
            with pytest.raises(PolicyError, match=r"^old.yaml:.* spec.jobs: .*CronJob/old/invoices"):
                await pushes.push(
                    packed(describe(folder, "old", *objects, jobs={"report": "once"}, **change))
                )
        await pushes.push(packed(describe(folder, "old", *objects, jobs="once")))
        with pytest.raises(PolicyError, match="CronJob/new/invoices"):
            await pushes.push(packed(describe(folder, "new", INVOICES)))
        await pushes.push(first)
        assert (pushes.source.revision, pushes.source.unchecked_requirements()) == (4, {})

    play(story, first, tmp_path)


def test_a_team_repeats_its_push_or_rolls_back_to_it_but_changes_it_only_with_jobs(tmp_path: Path) -> None:
    folder = describe(tmp_path / "policies", "other")
    write(folder / "alpha.yaml", application("alpha", **USUAL, team={"namespaces": ["alpha"]}))
    platform = packed(folder)
    old = sent(platform, tmp_path, deployment(), INVOICES)
    newer = deployment(pod({"image": "web:2"}))
    job = {"template": {"spec": pod(restartPolicy="Never")}}
    tidy = an_object("Job", "batch/v1", "tidy", metadata={"annotations": {ARGO: "PostDelete"}}, spec=job)

    async def story(pushes: Pushes) -> None:
        await pushes.push(packed(describe(folder, "other", image="web:2")))
        await pushes.push_as_team(push=to_plain(old))
        with pytest.raises(PolicyError, match="CronJob/alpha/invoices"):
            await pushes.push_as_team(push=to_plain(sent(platform, tmp_path, newer, INVOICES)))
        jobs = {"invoices": "once", "tidy": "once"}
        await pushes.push_as_team(push=to_plain(sent(platform, tmp_path, newer, INVOICES, tidy, jobs=jobs)))
        assert {item.ref.name for item in pushes.source.manifests["alpha"].objects} == {
            "alpha",
            "web",
            "invoices",
        }
        await pushes.push_as_team(revision=1)
        assert list(pushes.source.result.unmet) == ["alpha"]

    play(story, replace(platform, teams=(review(platform, old).push,)), tmp_path)


def test_a_folder_starts_a_controller_which_deploys_only_what_was_deployed_before(tmp_path: Path) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        context, source = fleet.controller.context, PolicySource(describe(tmp_path, "old", INVOICES))
        releases = context.releases
        releases.use_key("key")

        def reload() -> None:
            assert source.load().application("old").workloads
            assert not source.not_deployable()
            releases.use_manifests(source.manifests)
            releases.unmet = source.unchecked_requirements()

        reload()
        with pytest.raises(UsageError, match="CronJob/old/invoices"):
            applications_to_deploy(context, ("old",), by_person=True)
        releases.note_deployed(releases.deploy(releases.wanted["old"], "ada", context.now().wall))
        describe(tmp_path, "other")
        reload()
        assert applications_to_deploy(context, (), by_person=True) == ("old", "other")
        describe(tmp_path, "old", INVOICES, image="web:2")
        reload()
        with pytest.raises(UsageError, match="CronJob/old/invoices"):
            applications_to_deploy(context, ("old",), by_person=True)
        assert applications_to_deploy(context, ("other",), by_person=True) == ("other",)
        assert applications_to_deploy(context, ("old",), by_person=True, previous=True) == ("old",)
        await fleet.stop()

    run_virtual(story())


def test_validate_refuses_unless_the_pushed_policy_has_the_application_unchanged(tmp_path: Path) -> None:
    place = Place(state=tmp_path / "state", policies=describe(tmp_path / "policies", "old", INVOICES))

    def exit_code() -> int:
        return validate(place, live=False, output=render.Format.JSON)

    async def seed() -> None:
        store = await open_store(place.state, SystemClock())
        await store_policy(store, place.policies, "seed", load_bundle, number=1)
        await store.close()

    assert exit_code() == exit_codes.ERROR
    place.state.mkdir(exist_ok=True)
    asyncio.run(seed())
    save_confinement(place.state, Confinement(secrets=str(tmp_path)))
    assert exit_code() == exit_codes.DONE
    describe(place.policies, "old", INVOICES, image="web:2")
    assert exit_code() == exit_codes.ERROR


def test_a_stored_version_creates_no_hook_for_deletion_in_any_later_run() -> None:
    def hook(name: str, events: str) -> Any:
        metadata = {"name": name, "namespace": "site", "annotations": {ARGO: events}}
        made = manifest("Job", name, {"metadata": metadata}, version="batch/v1")
        return replace(made, traits=Traits(job=JobScope.EACH))

    async def story() -> None:
        site = await a_site()
        context, plain = site.fleet.controller.context, manifests(site.clusters)[SITE]
        earlier = Releases(key=context.releases.key)
        for name in ("tidy", "undo"):
            objects = (*plain.objects, hook(name, "PostDelete"), hook("migrate", "PreSync"))
            earlier.use_manifests({SITE: replace(plain, objects=objects)})
            earlier.deployed[SITE] = earlier.deploy(earlier.wanted[SITE], "ada", context.now().wall)
        await context.ports.store.cas(f"{RELEASE_KEY}{SITE}", 0, deployed_json(earlier.deployed[SITE]))
        await site.fleet.controller.in_force.load_releases()
        for release in (*context.releases.in_force(), context.releases.deployed[SITE].previous):
            for items in release.clusters.values():
                jobs = {item.ref.name: item.traits.hook for item in items if item.ref.is_job}
                assert jobs == {"migrate": Hook(before=True)}
        await site.fleet.stop()

    run_virtual(story())


def test_plaintext_grpc_needs_a_port_unless_it_was_accepted_without(tmp_path: Path) -> None:
    folder, portless = tmp_path / "policies", {"kind": "grpc-plaintext"}

    def with_portless_probes(*addresses: str) -> Bundle:
        fleet = FLEET
        for address in addresses:
            fleet = fleet.replace(f"[{address}]}}", f"[{address}]}}, probe: {{kind: grpc-plaintext}}")
        (folder / "fleet.yaml").write_text(fleet)
        return packed(folder)

    describe(folder, "old", probe=portless)
    first = with_portless_probes("192.0.2.1")
    accepted = load_bundle(first)
    assert accepted.policy.fleet.clusters[0].data_probe.port == 443
    assert sum("no usual port" in warning.sentence for warning in accepted.warnings) == 2
    with pytest.raises(PolicyError, match="no usual port"):
        validate(Place(state=tmp_path / "state", policies=folder), live=False, output=render.Format.JSON)

    async def story(pushes: Pushes) -> None:
        with pytest.raises(PolicyError, match=r"^fleet.yaml:.*regions\[1\].*no usual port"):
            await pushes.push(with_portless_probes("192.0.2.1", "192.0.2.2"))
        await pushes.push(with_portless_probes())
        with pytest.raises(PolicyError, match=r"^new.yaml:.*spec.probe: .*no usual port"):
            await pushes.push(packed(describe(folder, "new", probe=portless)))
        await pushes.push(first)

    play(story, first, tmp_path)
