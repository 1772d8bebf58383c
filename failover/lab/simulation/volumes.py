"""The volume of `shop` in a simulated fleet: what clients have written, where it is, and what people have typed.

`WEB` is a single writer with `volumes: restored`, as in docs/guides/volumes.md. Its Jobs are those of
`InMemoryVolumes`.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from random import Random
from typing import Any, NamedTuple

from failover.lab.fakes.volumes import InMemoryVolumes
from failover.lab.virtual import VirtualClock
from failover.model.ids import ClusterName
from failover.model.policy import Policy, Writers
from failover.model.team_steps import StepJobState
from failover.policy.recovery_document import RecoveryDocument, compile_recovery

from .fault_layers import AttributeOverrides, Layers
from .fleet import WEB, WRITER_CLUSTERS
from .simulated_targets import SimCluster

JOB_TIMEOUT_S = 40.0
FIRST_HOLDER = ClusterName(WRITER_CLUSTERS[0])


def with_volumes(policy: Policy, seed: int) -> Policy:
    """With one standby, a second loss leads back to the cluster with old data."""
    clusters = WRITER_CLUSTERS[: Random(f"standbys/{seed}").choice((2, 3))]  # noqa: S311 - reproducible, not secret
    jobs = {job: f"shop/{job}" for job in ("report", "backup", "restore")}
    recovery = RecoveryDocument.model_validate({"rpo": "2m", "timeout": f"{JOB_TIMEOUT_S:g}s", **jobs})
    shop, ledger = policy.applications
    writer = replace(
        shop.workloads[0],
        placement=tuple(rule for rule in shop.workloads[0].placement if rule.cluster in clusters),
        writers=Writers.SINGLE,
        writers_said=True,
        volumes_follow=True,
        recovery=compile_recovery(recovery, WEB.name),
    )
    name = replace(shop.dns[0], clusters=tuple(map(ClusterName, clusters)))
    return replace(policy, applications=(replace(shop, workloads=(writer,), dns=(name,)), ledger))


@dataclass(slots=True)
class TypedCommand:
    request: Mapping[str, Any]
    sent_at: float
    answered_at: float = float("inf")


class Overwrite(NamedTuple):
    """A restore Job has changed a volume. `job`: its `FAILOVER_KEY`. The other fields describe the moment before."""

    job: str
    cluster: ClusterName
    was_in_use: bool
    had_old_data: bool


class SimVolumes(InMemoryVolumes):
    """`holder`: the cluster in which the workload last started. Its volume must have all `current` records."""

    def __init__(
        self,
        policy: Policy,
        seed: int,
        clock: VirtualClock,
        dead: Layers,
        clusters: Mapping[ClusterName, SimCluster],
    ) -> None:
        workload = policy.applications[0].workloads[0]
        assert workload.recovery is not None
        self._clusters = {rule.cluster: clusters[rule.cluster] for rule in workload.placement}
        super().__init__(
            workload.recovery, {name: place.step_jobs for name, place in self._clusters.items()}, clock
        )
        self.holder = FIRST_HOLDER
        self.current: set[int] = set()
        self.written_at: list[datetime] = []
        """By record: when the workload acknowledged it."""
        self.old_data: set[ClusterName] = set()
        """The clusters with acknowledged records that the holder lacks."""
        self.overwrites: list[Overwrite] = []
        self.typed: list[TypedCommand] = []
        self.schedules_run = True
        self.trouble = AttributeOverrides()
        """Sets `flaws` and `schedules_run`. Unlike the world's overrides, these excuse no inaction of the controller.
        """
        for name, cluster in self._clusters.items():
            cluster.step_jobs.is_dead = partial(dead.has, name)
        self.install(Random(f"copying/{seed}").choice((2.0, 6.0, 20.0)))  # noqa: S311 - reproducible, not secret
        self.write(FIRST_HOLDER)

    def has_pod(self, cluster: ClusterName) -> bool:
        """Whether a pod uses the volume. One that is stopping still finishes its requests."""
        workload = self._clusters[cluster].settle(WEB)
        return bool(workload.ready or workload.stopping)

    def write(self, cluster: ClusterName) -> None:
        """The workload acknowledges the next record in this cluster."""
        record = len(self.written_at)
        self.written_at.append(self._clock.now().wall)
        self.records[cluster].add(record)
        if cluster == self.holder:
            self.current.add(record)
        else:
            self.old_data.add(cluster)

    def hand_over(self, target: ClusterName) -> None:
        """The workload starts in `target`, whose records are the current ones from now on."""
        if self.current - self.records[target]:
            self.old_data.add(self.holder)
        self.old_data.discard(target)
        self.holder, self.current = target, set(self.records[target])

    def _restore(self, cluster: ClusterName, environment: Mapping[str, str]) -> StepJobState:
        before = self.records[cluster]
        state = super()._restore(cluster, environment)
        if self.records[cluster] is not before:
            is_in_use = cluster == self.holder or self.has_pod(cluster)
            self.overwrites.append(
                Overwrite(environment["FAILOVER_KEY"], cluster, is_in_use, cluster in self.old_data)
            )
            self.old_data.discard(cluster)
        return state
