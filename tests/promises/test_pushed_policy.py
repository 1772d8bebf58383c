"""A policy that was pushed before team pushes existed."""

import json
from pathlib import Path

import pytest

from failover.controller.policies.stored_policy import read_bundle, revisions_in
from failover.controller.policies.stored_teams import TeamStore
from failover.lab.fakes.store import InMemoryStore, StoreDisk
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.codec import canonical_json
from failover.model.errors import Refused
from failover.model.policy import FenceMode
from failover.model.values import replace
from failover.policy.confinement import load_bundle
from failover.policy.generation import generation_of
from failover.policy.teams.review import team_named

RECORDED = Path(__file__).parent / "before-teams" / "pushed-policy.json"


def test_it_opens_unchanged_and_its_limited_token_cannot_push() -> None:
    async def story() -> None:
        disk = StoreDisk()
        disk.documents.update({key: tuple(value) for key, value in json.loads(RECORDED.read_text()).items()})
        store = InMemoryStore(disk, VirtualClock())
        _, revisions = await revisions_in(store)
        bundle = await read_bundle(store, 1)
        assert canonical_json(revisions) == disk.documents["policy"][1]
        assert canonical_json(bundle) == disk.documents["policy/1"][1]
        assert await TeamStore(store).pushes() == ()

        result = load_bundle(bundle)
        # It omits `type`, `ttl` and `fence`, whose defaults have changed since 0.5.0. Nothing else may differ.
        clusters = tuple(
            replace(entry, fence=FenceMode.BEST_EFFORT) for entry in result.policy.fleet.clusters
        )
        fleet = replace(result.policy.fleet, clusters=clusters)
        as_then = tuple(
            replace(one, dns=tuple(replace(name, both_families=False, keeps_ttl=False) for name in one.dns))
            for one in result.policy.applications
        )
        assert (
            generation_of(replace(result.policy, generation="", fleet=fleet, applications=as_then))
            == revisions[0].generation
        )
        assert [user.applications for user in result.policy.users] == [("beta",)]
        with pytest.raises(Refused) as refused:
            team_named(result, "beta")
        assert [refusal.code for refusal in refused.value.refusals] == ["no-team"]

    run_virtual(story())
