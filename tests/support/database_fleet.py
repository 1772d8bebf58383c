"""A fleet in memory whose application has a database, and the commands that people give for it."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

from failover.lab.fakes.database import DatabaseWorld, MemberFaults
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.databases import Database, DatabaseMember, DatabaseUse, Driver, WriterName
from failover.model.ids import ClusterName, DatabaseName, ZoneName
from failover.model.journal import Run
from failover.model.policy import Application, PlacementRule, Policy
from failover.model.ports import Clock
from failover.model.records import RecordSet, RecordType
from failover.model.verdict import VerdictKind
from failover.status.condition import Condition, Severity
from failover.status.conditions import conditions_of
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, WEB, policy

NORTH, SOUTH, WEST = CLUSTERS = tuple(map(ClusterName, ("north-1", "south-1", "west-1")))
ORDERS, WRITER_NAME = DatabaseName("orders"), "orders.example.test."
PERSON = {"actor": "ada@desk"}


def database_policy(
    *,
    beside: bool = True,
    restart: bool = False,
    members: int = 2,
    shop: dict[str, Any] | None = None,
    **database: Any,
) -> Policy:
    """`shop`, `database`: other fields of the application and of its database."""
    base = policy()
    hosts = (DatabaseMember(cluster=name, host=f"db.{name}.example.net") for name in CLUSTERS[:members])
    orders = Database(
        name=ORDERS,
        driver=Driver.CLOUDNATIVE_PG,
        members=tuple(hosts),
        dns=WriterName(name=WRITER_NAME, zone=ZoneName("example-test"), ttl=2),
    )
    (application,) = base.applications
    workload = replace(
        application.workloads[0], placement=tuple(PlacementRule(cluster=name) for name in CLUSTERS)
    )
    use = DatabaseUse(database=ORDERS, beside=beside, restart=restart)
    application = replace(application, **{"workloads": (workload,), "databases": (use,), **(shop or {})})
    fleet = replace(base.fleet, timing=replace(base.fleet.timing, stable_s=10.0))
    return replace(base, fleet=fleet, applications=(application,), databases=(replace(orders, **database),))


class DatabaseFleet(FakeFleet):
    """The writer begins in the north, with the applications that are beside it."""

    def __init__(self, policy: Policy, clock: Clock | None = None) -> None:
        super().__init__(policy, clock or VirtualClock(), seed=1)
        for application in policy.applications:
            self._deploy(application)
        database = policy.database(ORDERS)
        if database.dns is not None:
            self.zones[database.dns.zone].set_records(database.dns.leading_to(database.members[0]))

    def _deploy(self, application: Application) -> None:
        serving = CLUSTERS[:1] if application.beside else CLUSTERS
        for name in CLUSTERS:
            for workload in application.workloads:
                self.clusters[name].add(
                    workload.ref, 6 // len(serving) if name in serving else workload.standby * (name == SOUTH)
                )
        addresses = tuple(self.policy.fleet.cluster(name).ipv4[0] for name in serving)
        for name in application.dns:
            self.zones[name.zone].set_records(
                RecordSet(name=name.name, record_type=RecordType.A, ttl=5, values=addresses)
            )

    async def start(self) -> None:
        context = self.boot().context
        if not self._vantages:
            self.start_vantages()
        await self.until(lambda: context.judgement.warm_up is None, seconds=60)
        await self.clock.sleep(8)

    @property
    def orders(self) -> DatabaseWorld:
        self.databases[ORDERS].advance()
        return self.databases[ORDERS]

    def faults(self, cluster: ClusterName) -> MemberFaults:
        return self.orders.members[cluster].faults

    def kill(self, cluster: ClusterName) -> None:
        self.faults(cluster).dead = True
        self.kill_cluster(cluster)

    def cut_off_region(self, cluster: ClusterName) -> None:
        """It keeps running, and nothing gets in or out."""
        self.faults(cluster).cut = True
        self.kill_cluster(cluster)

    async def revive(self, cluster: ClusterName) -> None:
        """Returns once a failback may go there."""
        self.faults(cluster).dead = self.faults(cluster).cut = False
        self.revive_cluster(cluster)
        await self.until(lambda: self.verdict(cluster) is VerdictKind.HEALTHY, seconds=60)
        await self.clock.sleep(15)

    def verdict(self, cluster: ClusterName) -> VerdictKind | None:
        verdict = self.controller and self.controller.context.judgement.of_cluster(cluster)
        return verdict.kind if verdict else None

    def published(self, name: str = NAME) -> list[str]:
        addresses = self.addresses("example-test", name)
        return [one.name for one in self.policy.fleet.clusters if one.ipv4[0] in addresses]

    def named_writer(self) -> str:
        return self.addresses("example-test", WRITER_NAME, "CNAME")[0].split(".")[1]

    def wanted(self) -> list[int]:
        return [wanted for wanted, _ in self.replicas(WEB).values()]

    def runs(self) -> list[Run]:
        assert self.controller is not None
        return list(self.controller.context.runs.values())

    def conditions(self) -> dict[str, Condition]:
        """Those that page or warn, by their code."""
        assert self.controller is not None
        found = conditions_of(self.controller.status(), self.clock.now().wall.timestamp())
        return {one.code: one for one in found if one.severity is not Severity.INFO}

    def pages(self) -> set[str]:
        return {code for code, one in self.conditions().items() if one.severity is Severity.PAGE}

    async def ask(self, verb: str, kind: str, domain: str, **more: Any) -> dict[str, Any]:
        assert self.controller is not None
        return await self.controller.command({**PERSON, "verb": verb, "kind": kind, "domain": domain, **more})

    async def finish(self, run: str | None) -> Run:
        assert run is not None
        await self.until(
            lambda: any(one.id == run and one.state.final for one in self.runs()), seconds=900, step=0.5
        )
        return next(one for one in self.runs() if one.id == run)

    async def carry_out(self, kind: str, domain: str, **more: Any) -> Run:
        return await self.finish((await self.ask("start", kind, domain, **more))["run"])

    async def type(self, command: str) -> Run:
        """A `failover database` command, as a condition offers it."""
        _, _, verb, name, _, cluster, *flags = command.split()
        overrides = flags[flags.index("--override") + 1 :] if "--override" in flags else []
        kind = "rejoin" if verb == "rejoin" else "switch"
        return await self.carry_out(
            kind, name, cluster=cluster, accept_loss=verb != "switch", overrides=overrides
        )


def play(story: Callable[[DatabaseFleet], Awaitable[None]], policy: Policy) -> None:
    """Plays a story in virtual time. No defect of the controller may go unnoticed."""

    async def whole() -> None:
        fleet = DatabaseFleet(policy)
        await fleet.start()
        try:
            await story(fleet)
        finally:
            print("\n".join(line for line in fleet.log.lines[-60:] if " figures" not in line))
            await fleet.stop()
        assert not [line for line in fleet.log.lines if " defect " in line]

    run_virtual(whole())
