"""The evidence of who set a replica count, as a real API server gives it after the commands of the real kubectl."""

import json
from datetime import UTC, datetime

from failover.kube.cluster import MERGE
from failover.kube.workloads.objects import object_path
from failover.model.inventory import WorkloadState
from failover.model.replica_owner import LastWrite, Owner, SeenNumber, owner_of
from tests.kube.places import change, permit
from tests.kube.test_delivery_tools import Team, deployment, team

__all__ = ["team"]


class Observer:
    """Scales a workload as a run does, and keeps what the journal would hold of its last write."""

    def __init__(self, team: Team) -> None:
        self._team = team
        self.write: LastWrite | None = None

    def kubectl(self, *words: str, given: str = "") -> None:
        done = self._team.run(str(self._team.plane.programs["kubectl"]), *words, given=given)
        assert done.returncode == 0, done.stderr

    async def read(self) -> WorkloadState:
        (state,) = await self._team.cluster.read_workloads([self._team.ref])
        return state

    async def scale(self, replicas: int) -> None:
        state = await self.read()
        asked = change(state, replicas, "", workload=self._team.ref)
        answer = await self._team.cluster.scale(permit(999), asked)
        assert answer.managers == (await self.read()).managers, "the Scale object names no managers"
        self.write = LastWrite(at=datetime.now(UTC), number=replicas, version=answer.resource_version)

    def owner(self, state: WorkloadState) -> Owner:
        assert self.write is not None
        return owner_of(SeenNumber.replicas_of(state, datetime.now(UTC)), self.write.number, self.write)

    async def finds(self) -> tuple[int, tuple[str, ...], Owner]:
        state = await self.read()
        return state.wanted, tuple(sorted(state.managers)), self.owner(state)


async def test_a_real_api_server_shows_who_set_the_replicas(team: Team) -> None:
    us = Observer(team)
    us.kubectl("apply", "--validate=false", "-f", "-", given=json.dumps(deployment(2)))
    before = await us.read()
    await us.scale(3)
    assert await us.finds() == (3, ("failover-e999",), Owner.OURS)
    assert us.owner(before) is Owner.STALE

    # A write of the same number takes it from nobody.
    us.kubectl("scale", "deployment/web", "--replicas=3")
    assert await us.finds() == (3, ("failover-e999",), Owner.OURS)
    team.apply("argocd-controller", deployment(3))
    assert await us.finds() == (3, ("argocd-controller", "failover-e999"), Owner.OURS)

    # A write of another number takes it from everybody.
    us.kubectl("scale", "deployment/web", "--replicas=1")
    us.kubectl("scale", "deployment/web", "--replicas=3")
    assert await us.finds() == (3, ("kubectl",), Owner.PERSON)
    us.kubectl("patch", "deployment/web", "--patch", '{"spec": {"replicas": 1}}')
    assert await us.finds() == (1, ("kubectl-patch",), Owner.PERSON)

    # After a scale to 0, the scale subresource records no owner until somebody writes the whole object.
    await us.scale(0)
    assert await us.finds() == (0, (), Owner.OURS)
    await us.scale(2)
    assert await us.finds() == (2, (), Owner.OURS)
    us.kubectl("scale", "deployment/web", "--replicas=1")
    assert await us.finds() == (1, (), Owner.PERSON)
    team.apply("argocd-controller", deployment(3))
    assert await us.finds() == (3, ("argocd-controller",), Owner.PERSON)

    await us.scale(2)
    stripped = {"metadata": {"managedFields": [{}]}}
    assert team.plane.admin.request("PATCH", object_path(team.ref), stripped, content_type=MERGE)[0] == 200
    assert await us.finds() == (2, (), Owner.OURS)

    # A workload that is created again has a later version than every write before.
    us.kubectl("delete", "deployment/web")
    assert await us.finds() == (0, (), Owner.AMBIGUOUS)
    us.kubectl("create", "--validate=false", "-f", "-", given=json.dumps(deployment(1)))
    assert await us.finds() == (1, ("kubectl-create",), Owner.PERSON)
