"""A user who is limited to applications reads no other application's manifests."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from failover.cli.policy_source import FetchedPolicy
from failover.controller.decisions.permissions import readable_applications
from failover.controller.decisions.remote_commands import RemoteCommands
from failover.lab.virtual import run_virtual
from failover.model import api
from failover.model.codec import canonical_json
from failover.model.errors import NotPermitted, UsageError
from failover.model.user import Role, User
from failover.policy.bundle import for_reader
from failover.policy.confinement import load_bundle
from failover.policy.teams.review import with_push
from tests.support.manifests import SITE, a_site, manifests
from tests.teams.repositories import an_object, deployment, platform, pod, review, sent

PRIVATE = "for-alpha-only"


def user(*applications: str, role: Role = Role.ADMIN) -> User:
    return User(name="ada", role=role, token_sha256=(), applications=applications)


@pytest.mark.parametrize("pushed_by_team", [False, True])
def test_a_policy_without_the_others_manifests_still_loads(tmp_path: Path, pushed_by_team: bool) -> None:
    objects = (
        deployment(pod({"env": [{"name": "A", "value": f"{PRIVATE}-env"}]})),
        an_object("ConfigMap", data={"a": f"{PRIVATE}-map"}),
    )
    override = {"where": "region/north", "object": "ConfigMap/alpha/web", "set": {"data.a": f"{PRIVATE}-set"}}
    if pushed_by_team:
        bundle = platform(tmp_path)
        bundle = with_push(
            bundle, review(bundle, sent(bundle, tmp_path, *objects, overrides=[override])).push
        )
    else:
        bundle = platform(tmp_path, None, *objects, overrides=[override])
    for allowed in ((), ("alpha",), ("alpha", "beta")):
        text = canonical_json(for_reader(bundle, allowed))
        assert all(f"{PRIVATE}-{place}" in text for place in ("env", "map", "set"))
    assert PRIVATE not in canonical_json(for_reader(bundle, ["beta"]))
    whole = load_bundle(for_reader(bundle, ()))
    for name in ("alpha", "beta"):
        seen = for_reader(bundle, [name])
        assert load_bundle(seen).manifests[name] == whole.manifests[name]
        assert load_bundle(seen).policy.application(name) == whole.policy.application(name)
        held = FetchedPolicy(revision=1, takes_pushes=True, bundle=seen, key=b"", limited_to=(name,))
        assert held.comparable(replace(bundle, teams=())) == replace(seen, teams=())


def test_a_person_reads_what_any_of_their_grants_may() -> None:
    assert readable_applications([user("beta"), user("alpha")]) == ("alpha", "beta")
    assert readable_applications([user("beta"), user(role=Role.VIEWER)]) == ()


def test_a_plan_shows_no_other_team_s_objects_and_confirms_no_guess_of_its_secret() -> None:
    async def story() -> None:
        site = await a_site()
        controller = site.fleet.controller
        own = replace(manifests(site.clusters, token="b3du")[SITE], application="shop", objects=())
        await controller.in_force.use_manifests({**manifests(site.clusters), "shop": own})

        async def plan(**fields: Any) -> api.Data:
            return await controller.remote.execute([user("shop")], api.PLAN, fields, "")

        for kind in ("deploy", "prune", "deletion"):
            with pytest.raises(NotPermitted):
                await plan(kind=kind, applications=[SITE], looks=True)
        right_guess = [item.body for item in manifests(site.clusters)[SITE].objects if item.secret]
        with pytest.raises(UsageError, match="different values"):
            await plan(kind="deploy", secrets=right_guess)
        await site.fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    ("route", "field", "part"), [(api.APP_PUSH, "push", "objects"), (api.POLICY_PUSH, "bundle", "manifests")]
)
def test_the_journal_s_receipt_of_a_push_confirms_no_guess(
    route: api.Route[Any], field: str, part: str
) -> None:
    async def accept(*_: object) -> api.Data:
        return {}

    async def story() -> None:
        site = await a_site()
        context = site.fleet.controller.context
        fields = {"application": "shop"} if route is api.APP_PUSH else {"base": 0}
        for password in ("winter", "summer"):
            pushed = {**fields, field: {part: [password]}}
            await RemoteCommands(context, accept).execute([user()], route, pushed, password)
        first, second = (context.journal.receipts.known["ada", name][0] for name in ("winter", "summer"))
        assert first.digest == second.digest
        await site.fleet.stop()

    run_virtual(story())
