"""Missing host names, firewalls, single dead addresses and second ingresses, in virtual time."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

import pytest

from failover.lab.virtual import run_virtual
from failover.model.drills import DrillOutcome
from failover.model.endpoints import with_name_endpoints
from failover.model.errors import Refused
from failover.model.ids import ApplicationName
from failover.model.journal import RunState
from failover.model.observation import Outcome, ProbeDefinition, ProbeKind, ProbeResult, Signal
from failover.model.policy import DataProbe, OnShortage, Policy
from failover.model.records import RecordSet, RecordType
from failover.model.zones import NameEndpoint
from failover.probes.prober import merge
from tests.controller.test_connection_drain import shop_policy
from tests.controller.test_drills import MONTHLY, end, say
from tests.support.database_fleet import CLUSTERS, NORTH, PERSON, DatabaseFleet, database_policy
from tests.support.policies import NAME

V4 = ("198.51.100.11", "198.51.100.21", "198.51.100.31")
V6 = ("2001:db8::1", "2001:db8::2", "2001:db8::3")
SECOND = ("203.0.113.1", "203.0.113.2", "203.0.113.3")
DEAD = ProbeResult(outcome=Outcome.REFUSED)


class AddressFleet(DatabaseFleet):
    """`results`: what an address gives every vantage, one (vantage, address) or one (address, port), instead of its cluster's answer."""

    def __init__(self, policy: Policy) -> None:
        super().__init__(policy)
        self.results: dict[object, ProbeResult] = {}

    def _prober(self, vantage: str) -> Any:
        prober: Any = super()._prober(vantage)
        usual = prober._send

        async def send(definition: ProbeDefinition) -> ProbeResult:
            result: ProbeResult = await usual(definition)
            if definition.signal is Signal.CONTROL_PLANE or not result.outcome.is_success:
                return result
            each = (definition.address, *definition.more_addresses)
            answers = []
            for address in each:
                keys = ((vantage, address), (address, definition.port), address)
                answers.append(next((self.results[key] for key in keys if key in self.results), result))
            return merge(each, answers)

        prober._send = send
        return prober

    def held(self, kind: str = "A") -> tuple[str, ...]:
        return tuple(sorted(self.addresses("example-test", NAME, kind)))

    async def sync(self, *overrides: str) -> dict[str, Any]:
        assert self.controller is not None
        asked = {"verb": "start", "kind": "sync", "applications": ["shop"], "overrides": list(overrides)}
        answer = await self.controller.command({**PERSON, **asked})
        if answer.get("run"):
            assert (await self.finish(answer["run"])).state is RunState.DONE
        return answer


def play(
    story: Callable[[AddressFleet], Awaitable[None]],
    policy: Policy,
    values: tuple[str, ...] = V4,
    *,
    weight: int = 0,
    dead: tuple[object, ...] = (),
) -> None:
    async def whole() -> None:
        fleet = AddressFleet(policy)
        fleet.results |= dict.fromkeys(dead, DEAD)
        kind = RecordType.AAAA if values == V6 else RecordType.A
        held = RecordSet(
            name=NAME, record_type=kind, ttl=5, values=values, weights=(weight,) * 3 if weight else ()
        )
        fleet.zones[policy.zones[0].name].set_records(held)
        await fleet.start()
        try:
            await story(fleet)
        finally:
            await fleet.stop()
        assert not [line for line in fleet.log.lines if " defect " in line]

    run_virtual(whole())


def dual_stack() -> Policy:
    (name,) = shop_policy().applications[0].dns
    made = shop_policy(dns=(name, replace(name, record_type=RecordType.AAAA)))
    clusters = tuple(replace(one, ipv6=(own,)) for one, own in zip(made.fleet.clusters, V6, strict=True))
    return replace(made, fleet=replace(made.fleet, clusters=clusters))


def second_ingress(*, weighted: bool = False) -> Policy:
    (name,) = shop_policy().applications[0].dns
    own = tuple((cluster, NameEndpoint(ipv4=(one,))) for cluster, one in zip(CLUSTERS, SECOND, strict=True))
    made = shop_policy(dns=(replace(name, endpoints=own, weighted=weighted),))
    zones = tuple(replace(one, provider="route53") if weighted else one for one in made.zones)
    return replace(made, zones=zones, fleet=with_name_endpoints(made.fleet, made.applications))


def test_a_deleted_host_name_is_down_also_for_vantages_that_restarted_since() -> None:
    async def story(fleet: AddressFleet) -> None:
        fleet.results[V4[0]] = ProbeResult(outcome=Outcome.LOCAL, no_such_name=True)
        await fleet.until(lambda: fleet.held() == V4[1:], seconds=60, step=1)

    play(story, shop_policy())


@pytest.mark.parametrize(("status", "on_shortage"), [(403, OnShortage.HOLD), (429, OnShortage.PARTIAL)])
def test_a_firewall_is_named_and_blocks_no_evacuation(status: int, on_shortage: OnShortage) -> None:
    async def story(fleet: AddressFleet) -> None:
        fleet.results |= dict.fromkeys(V4, ProbeResult(outcome=Outcome.LOCAL, status=status))
        await fleet.clock.sleep(60)
        assert set(fleet.conditions()) == fleet.pages() == {"probes-blocked"}
        assert f"HTTP {status}" in fleet.conditions()["probes-blocked"].summary
        fleet.kill(NORTH)
        await fleet.until(lambda: "not-moved" in fleet.pages(), seconds=60, step=1)
        assert (await fleet.carry_out("evacuation", "north")).state is RunState.DONE
        assert (fleet.held(), fleet.wanted()[1:]) == (V4[1:], [3, 3])

    play(story, shop_policy(on_shortage=on_shortage))


def test_a_firewall_does_not_keep_a_database_and_its_application_from_their_standby() -> None:
    async def story(fleet: AddressFleet) -> None:
        fleet.results |= dict.fromkeys(V4, ProbeResult(outcome=Outcome.LOCAL, status=401))
        await fleet.clock.sleep(20)
        fleet.kill(NORTH)
        await fleet.until(lambda: "no-writer" in fleet.pages(), seconds=120, step=1)
        await fleet.type(*fleet.conditions()["no-writer"].commands)
        assert fleet.held() == V4[1:2]

    play(story, database_policy(), V4[:1])


def test_a_dead_address_pages_leaves_by_a_sync_and_returns_only_when_it_works() -> None:
    async def story(fleet: AddressFleet) -> None:
        no_route = ProbeResult(outcome=Outcome.LOCAL)
        fleet.results |= {V6[0]: DEAD, ("control", V6[0]): no_route, ("elsewhere", V6[0]): no_route}
        await fleet.until(lambda: "address-down" in fleet.pages(), seconds=40, step=1)
        assert V6[0] in fleet.conditions()["address-down"].summary
        del fleet.results[V6[0]]
        await fleet.clock.sleep(1)
        fleet.results[V6[0]] = DEAD
        await fleet.clock.sleep(5)
        assert "address-down" in fleet.pages(), "one answer is no recovery"
        await fleet.sync()
        await fleet.carry_out("drain", "south")
        assert (fleet.held(), fleet.held("AAAA"), fleet.pages()) == (V4[::2], V6[2:], set())
        fleet.results.clear()
        await fleet.until(lambda: "name-lacks" in fleet.conditions(), seconds=90, step=1)
        await fleet.sync()
        assert fleet.held("AAAA") == V6[::2]

    play(story, dual_stack(), V6)


def test_a_record_keeps_its_addresses_when_all_are_dead_and_a_loss_is_still_answered() -> None:
    async def story(fleet: AddressFleet) -> None:
        await fleet.sync()
        assert fleet.held("AAAA") == V6
        fleet.kill(NORTH)
        await fleet.until(lambda: (fleet.held(), fleet.held("AAAA")) == (V4[1:], V6[1:]), seconds=60, step=1)

    play(story, dual_stack(), V6, dead=V6)


def test_a_name_moves_to_its_own_endpoints_and_runs_follow_them() -> None:
    async def story(fleet: AddressFleet) -> None:
        await fleet.until(lambda: "name-holds" in fleet.conditions(), seconds=60, step=1)
        await fleet.sync()
        assert fleet.held() == SECOND
        await fleet.carry_out("drain", "north")
        assert fleet.held() == SECOND[1:]
        await fleet.carry_out("failback", "north")
        assert fleet.held() == SECOND

    play(story, second_ingress())


def test_a_drill_sees_clients_leave_a_second_ingress() -> None:
    async def story(fleet: AddressFleet) -> None:
        await say(fleet, "drill-run")
        assert (await end(fleet))[0] is DrillOutcome.PASSED
        assert fleet.held() == SECOND

    play(story, replace(second_ingress(), drills=(MONTHLY,)), SECOND)


@pytest.mark.parametrize("weight", [0, 70])
def test_a_dead_second_ingress_leaves_by_a_sync(weight: int) -> None:
    async def story(fleet: AddressFleet) -> None:
        await fleet.until(lambda: "address-down" in fleet.pages(), seconds=40, step=1)
        await fleet.sync()
        await fleet.until(lambda: "address-down" not in fleet.conditions(), seconds=20, step=1)
        assert not (await fleet.sync()).get("run")

    play(story, second_ingress(weighted=bool(weight)), SECOND, weight=weight, dead=SECOND[:1])


def shared_ingress(*, other_first: bool) -> Policy:
    """`shop` shares its second ingress with an application whose probe uses port 8443."""
    policy = second_ingress()
    (shop,) = policy.applications
    other = replace(
        shop,
        name=ApplicationName("other"),
        workloads=(),
        dns=(replace(shop.dns[0], name=f"other.{NAME}"),),
        data_probe=DataProbe(probe=ProbeKind.TCP, port=8443),
    )
    return replace(policy, applications=(other, shop) if other_first else (shop, other))


@pytest.mark.parametrize("other_first", [True, False])
def test_a_closed_port_of_a_shared_ingress_fails_only_its_own_application(other_first: bool) -> None:
    async def story(fleet: AddressFleet) -> None:
        fleet.results[SECOND[0], 8443] = DEAD
        await fleet.until(lambda: fleet.controller.context.judgement.dead_addresses, seconds=40, step=1)
        await fleet.sync()
        assert fleet.held() == SECOND
        fleet.results = {(SECOND[1], fleet.policy.fleet.clusters[1].data_probe.port): DEAD}
        await fleet.until(lambda: "address-down" in fleet.pages(), seconds=60, step=1)
        await fleet.sync()
        assert fleet.held() == SECOND[::2]

    play(story, shared_ingress(other_first=other_first), SECOND)


def test_a_port_that_admits_no_vantage_is_not_dead_because_another_port_answers() -> None:
    async def story(fleet: AddressFleet) -> None:
        await fleet.clock.sleep(60)
        assert not fleet.controller.context.judgement.dead_addresses

    play(story, shared_ingress(other_first=False), SECOND, dead=tuple((address, 8443) for address in SECOND))


def test_a_cluster_keeps_its_old_endpoint_while_the_new_one_is_dead() -> None:
    async def story(fleet: AddressFleet) -> None:
        await fleet.until(lambda: fleet.controller.context.judgement.dead_addresses, seconds=40, step=1)
        await fleet.sync()
        assert fleet.held() == (V4[0], *SECOND[1:])

    play(story, second_ingress(), V4, dead=SECOND[:1])


def test_an_ingress_that_admits_no_vantage_is_not_dead() -> None:
    async def story(fleet: AddressFleet) -> None:
        await fleet.clock.sleep(90)
        assert not fleet.pages()
        fleet.kill(NORTH)
        await fleet.until(lambda: fleet.held() == SECOND[1:], seconds=60, step=1)

    play(story, second_ingress(), SECOND, dead=SECOND)


def test_a_record_of_unknown_addresses_is_neither_drained_nor_added_to() -> None:
    async def story(fleet: AddressFleet) -> None:
        with pytest.raises(Refused, match="`endpoints`"):
            await fleet.ask("start", "drain", "north")
        assert "foreign-record" in str(await fleet.sync())
        assert fleet.held() == SECOND
        await fleet.sync("foreign-record")
        assert fleet.held() == V4 + SECOND

    play(story, shop_policy(), SECOND)
