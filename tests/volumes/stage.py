"""A fleet in memory whose application `shop` writes numbered records to a volume, which is backed up every minute."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from failover.lab.fakes.volumes import InMemoryVolumes
from failover.lab.virtual import run_virtual
from failover.model.ids import ClusterName
from failover.model.journal import Run
from failover.model.observation import Outcome
from failover.model.policy import Policy, Writers
from failover.model.team_steps import StepDefinition
from failover.policy.recovery_document import RecoveryDocument, compile_recovery
from tests.support.database_fleet import CLUSTERS, NORTH
from tests.team_steps.stage import StepFleet, with_steps

BACKUP_EVERY_S, REPORT_EVERY_S, JOB_S = 60, 20, 5.0
AFTER_LOSS: dict[str, Any] = {"accept_loss": True, "overrides": ["single-writer"]}


def with_volumes(*steps: StepDefinition, recovery: dict[str, Any] | None = None, **fields: Any) -> Policy:
    """`fields`: other fields of `shop`."""
    policy = with_steps(*steps, **fields)
    shop, ledger = policy.applications
    jobs = {job: f"shop/{job}" for job in ("report", "backup", "restore", "check")}
    document = RecoveryDocument.model_validate({"rpo": "5m", **jobs, **(recovery or {})})
    writer = replace(
        shop.workloads[0],
        writers=Writers.SINGLE,
        writers_said=True,
        volumes_follow=True,
        recovery=compile_recovery(document, shop.workloads[0].ref.name),
    )
    return replace(policy, applications=(replace(shop, workloads=(writer,)), ledger))


@dataclass(frozen=True)
class Write:
    number: int
    cluster: ClusterName
    at: datetime


class VolumeFleet(StepFleet):
    """`writes`: what the workload has acknowledged. `schedules_run`: whether the team's backups and reports run."""

    def __init__(self, policy: Policy) -> None:
        super().__init__(policy)
        self.workload = policy.applications[0].workloads[0]
        assert self.workload.recovery is not None
        jobs = {name: self.clusters[name].step_jobs for name in CLUSTERS}
        self.volumes = InMemoryVolumes(self.workload.recovery, jobs, self.clock)
        self.volumes.install(JOB_S)
        self.volumes.records[NORTH].add(0)
        self.writes: list[Write] = []
        self.schedules_run = True

    def running(self) -> list[ClusterName]:
        """The clusters that want a replica of the workload."""
        return [name for name in CLUSTERS if self.clusters[name].workloads[self.workload.ref].wanted]

    async def work(self) -> None:
        """A client writes once a second where DNS sends it. Each living cluster keeps its schedules."""
        for second in range(10**6):
            alive = [name for name in CLUSTERS if not self.clusters[name].step_jobs.is_dead()]
            writers = [name for name in self.running() if name in alive]
            self._fail_probes(set(CLUSTERS).difference(self.running()))
            for name in set(writers).intersection(self.published()):
                self.writes.append(Write(len(self.writes) + 1, name, self.clock.now().wall))
                self.volumes.records[name].add(len(self.writes))
            for name in writers if self.schedules_run and second % BACKUP_EVERY_S == 0 else ():
                self.volumes.back_up(name)
            for name in alive if self.schedules_run and second % REPORT_EVERY_S == 0 else ():
                self.volumes.report(name)
            await self.clock.sleep(1)

    def _fail_probes(self, without_pod: set[ClusterName]) -> None:
        if self.policy.applications[0].data_probe is not None:
            self.paths.clients.clear()
            for name in without_pod:
                self.break_for_clients("shop", name)
            self.paths.applications.clear()
            self.paths.applications.update({("shop", name): Outcome.SERVER_ERROR for name in without_pod})

    def lacking_in(self, cluster: ClusterName) -> list[Write]:
        return [write for write in self.writes if write.number not in self.volumes.records[cluster]]

    def steps_run(self) -> list[str]:
        """The Jobs that were created, such as `restore@south-1`, by cluster."""
        return [
            f"{change.template.name}@{name}"
            for name in CLUSTERS
            for change in self.clusters[name].step_jobs.created
        ]

    async def finish(self, kind: str, domain: str = "region/north", **more: Any) -> Run:
        """Starts a move of `shop`, and returns its run once that has ended."""
        name = await self.begin(kind, domain, **more)
        await self.until_idle()
        return next(run for run in self.runs() if run.id == name)

    async def lose(self, cluster: ClusterName) -> None:
        """Kills the cluster, and lets automation do what it can."""
        self.kill(cluster)
        await self.clock.sleep(60)
        await self.until_idle()


def play(story: Callable[[VolumeFleet], Awaitable[None]], policy: Policy | None = None) -> None:
    """Plays a story in virtual time, from the second backup on. No defect of the controller may go unnoticed."""

    async def whole() -> None:
        fleet = VolumeFleet(policy or with_volumes())
        await fleet.start()
        working = asyncio.create_task(fleet.work())
        try:
            await fleet.clock.sleep(BACKUP_EVERY_S + 40)
            await story(fleet)
            assert not working.done()
        finally:
            working.cancel()
            print(
                "\n".join(line for line in fleet.log.lines[-60:] if " figures" not in line), fleet.steps_run()
            )
            await fleet.stop()
        assert not [line for line in fleet.log.lines if " defect " in line]
        assert len(set(fleet.jobs())) == len(fleet.jobs())

    run_virtual(whole())
