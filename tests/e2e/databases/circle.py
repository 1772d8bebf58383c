"""Plays the whole circle: switchover, loss, promotion, the old writer's return, rejoin and failback.

After the switchover, the person on call types only what `status` offers and `rejoin` prints.
"""

import itertools
import json
import re
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from typing import Any

from failover.status.suggested_commands import suggest_commands
from tests.e2e.databases import images, operators
from tests.e2e.databases.service import Service, Write
from tests.e2e.databases.topologies import FIRST, MEMBERS, SECOND, Topology
from tests.e2e.fleet import Fleet
from tests.e2e.rig.region import INGRESS_SERVICE


def together(act: Callable[[Any], Any], items: Sequence[Any]) -> list[Any]:
    with ThreadPoolExecutor() as pool:
        return list(pool.map(act, items))


def add_services(fleet: Fleet, topologies: Sequence[Topology]) -> list[Service]:
    fleet.rig.push(images.built_images())
    operators.start_object_store(fleet.rig)
    together(operators.install_operators, [fleet.regions[name] for name in MEMBERS])
    services = [Service(fleet, one) for one in topologies]
    together(Service.set_up, services)
    tell_failover(fleet, services)
    return services


def tell_failover(fleet: Fleet, services: Sequence[Service]) -> None:
    for one in services:
        one.wait_for_writes(FIRST)
        one.write_policies()
    fleet.laptop.type(f"failover join {' '.join(MEMBERS)} --endpoint {INGRESS_SERVICE}")
    print(fleet.laptop.type("failover policy push --yes"))
    fleet.laptop.type("failover dns adopt main --yes")


def play_circle(fleet: Fleet, services: Sequence[Service]) -> None:
    """All these databases lose their writers' region at one moment."""
    fleet.wait_until_calm(with_standbys=True)
    together(switch_over, services)
    fleet.wait_until_calm(with_standbys=True)
    assert not [one for one in fleet.pages(services[0].writes()[0].at) if "no-writer" in one.key]
    lose_and_return(fleet, services)


def lose_and_return(fleet: Fleet, services: Sequence[Service]) -> None:
    fleet.regions[SECOND].kill()
    lost = together(promote_as_offered, services)
    returned = time.time()
    fleet.regions[SECOND].start()
    together(rejoin_as_offered, services)
    rejoined = time.time()
    fail_back_as_offered(fleet)

    for one, known in zip(services, lost, strict=True):
        one.wait_for_writes(SECOND)
        assert one.lacking_at(SECOND) == known
        assert {write.region for write in one.writes(returned) if write.at < rejoined} == {FIRST}
        assert [name for name, _ in itertools.groupby(write.region for write in one.writes())] == [
            *MEMBERS
        ] * 2
        assert one.topology.query(fleet.regions[FIRST], "select pg_is_in_recovery()").strip() == "t"
    fleet.wait_until_calm(with_standbys=True)


def switch_over(service: Service) -> None:
    print(service.fleet.laptop.type(f"failover database switch {service.name} --to {SECOND} --yes"))
    service.wait_for_writes(SECOND)
    assert service.lacking_at(SECOND) == []


def offered(fleet: Fleet, words: str) -> tuple[str, str]:
    """Waits until `status` offers a command with these words, and returns its condition's sentence and the command."""

    def find() -> tuple[str, str] | None:
        done = fleet.laptop.attempt("failover status -o json")
        conditions = json.loads(done.stdout)["conditions"] if done.returncode == 0 else ()
        found = ((one["sentence"], line) for one in conditions for line in one["commands"] if words in line)
        return next(found, None)

    return fleet.wait_for(f"an offer of `{words}`", find)


def promote_as_offered(service: Service) -> list[Write]:
    """Returns the lost writes. None of them was acknowledged before the time that the page names."""
    sentence, command = offered(service.fleet, f"database promote {service.name} ")
    print(service.fleet.laptop.type(f"{command} --yes"))
    service.wait_for_writes(FIRST)
    (text,) = re.findall(r"writes after ([\d:]+) UTC may be lost", sentence)
    printed = datetime.fromisoformat(f"{datetime.now(UTC).date()}T{text}Z").timestamp()
    lost = service.lacking_at(FIRST)
    print(f"{service.name}: {len(lost)} acknowledged writes were lost")
    assert [one for one in lost if one.at < printed] == []
    return lost


def rejoin_as_offered(service: Service) -> None:
    fleet = service.fleet
    _, command = offered(fleet, f"database rejoin {service.name} ")
    archived = operators.archived_files(fleet.rig, service.topology.member_name(SECOND))
    said = fleet.laptop.type(command)
    print(said)
    commands = re.findall(r"(?m)^ +\$ (.*)$", said)
    assert commands
    for line in commands:
        print(fleet.laptop.type("bash -o pipefail", given=line))
    assert service.topology.query(fleet.regions[SECOND], "select pg_is_in_recovery()").strip() == "t"
    assert archived <= operators.archived_files(fleet.rig, service.topology.member_name(SECOND))


def fail_back_as_offered(fleet: Fleet) -> None:
    """Until the region has been stable, `status` says "Only from" and a time before the command."""
    _, command = offered(fleet, "failover failback ")

    def may_run_now() -> bool:
        done = fleet.laptop.attempt("failover status -o json")
        if done.returncode != 0:
            return False
        return not suggest_commands(json.loads(done.stdout), [command], time.time())[-1].unless

    fleet.wait_for(f"`status` to allow `{command}`", may_run_now)
    print(fleet.laptop.type(f"{command} --yes"))
