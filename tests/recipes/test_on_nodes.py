"""The primary's region is lost and returns, and is failed back. The person on call types only what `status` offers.

Valkey, the name server and the clients' acknowledgements judge.
"""

import itertools
import time
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from tests.e2e.databases.circle import fail_back_as_offered, offered
from tests.e2e.databases.service import Write
from tests.e2e.fleet import running_fleet
from tests.e2e.rig.region import Region
from tests.recipes.cart import HOST, Cart, Client

CUT_OFF_WRITES_S = 10 + 2
"""`min-replicas-max-lag`. Valkey counts the lag in whole seconds, and checks it once a second."""
REPLICATION_LAG_S = 1


@pytest.fixture(scope="module")
def cart(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cart]:
    with running_fleet(tmp_path_factory.mktemp("recipe") / "rig") as fleet:
        cart = Cart(fleet)
        cart.set_up()
        yield cart


def confirm_as_offered(cart: Cart, step: str) -> float:
    """Returns when the command was offered."""
    _, command = offered(cart.fleet, f"failover step confirm cart {step}")
    offered_at = time.time()
    print(cart.fleet.laptop.type("failover status", 0, 1, 2, 3))
    line = command.replace("TEXT", "'as the guide says'")
    print(f"$ {line}\n{cart.fleet.laptop.type(line)}")
    return offered_at


def first_write(cart: Cart, client: Client, region: Region, since: float) -> Write:
    """Waits for ten writes in the region."""
    cart.fleet.wait_for(f"writes in {region.name}", lambda: len(client.writes(region, since)) >= 10)
    return client.writes(region, since)[0]


@pytest.mark.parametrize("fault", ["killed", "cut-off"])
def test_the_loss_of_the_primary_its_return_and_the_failback(cart: Cart, fault: str) -> None:
    fleet, east, west = cart.fleet, cart.east, cart.west
    lose, bring_back = (east.kill, east.start) if fault == "killed" else (east.cut, east.heal)
    fleet.wait_until_calm(with_standbys=True)
    with ExitStack() as running:
        by_name = running.enter_context(cart.client())
        cached_east = running.enter_context(cart.client(cached=east))
        clients = [by_name, cached_east, running.enter_context(cart.client(cached=west))]
        if fault == "cut-off":
            clients.append(running.enter_context(cart.client(cached=east, inside=east)))
            first_write(cart, clients[-1], east, 0)
        first_write(cart, by_name, east, 0)
        first_write(cart, cached_east, east, 0)

        def acknowledged(region: Region | None = None, since: float = 0.0) -> list[Write]:
            return [write for client in clients for write in client.writes(region, since)]

        def lacking_in(region: Region) -> set[Write]:
            writes = acknowledged()
            numbers = cart.numbers(region)
            return {write for write in writes if write.number not in numbers}

        before_loss = time.time()
        lose()
        after_loss = time.time()
        offered(fleet, "failover step confirm cart promote")
        assert "role:slave" in cart.ask(west, "info replication")
        assert fleet.rig.published(HOST) == ["east"]
        asked_at = confirm_as_offered(cart, "promote")
        served_again = first_write(cart, by_name, west, before_loss)
        assert fleet.rig.published(HOST) == ["west"]
        lost = lacking_in(west)
        assert [write for write in lost if write.at < before_loss - REPLICATION_LAG_S] == []
        assert bool(lost) or fault == "killed", "the client inside the region shows what the guide warns of"

        # The old primary is still a primary, and clients reach it. It keeps the lost writes until a person agrees.
        returned_at = time.time()
        bring_back()
        offered(fleet, "failover step confirm cart discard-and-follow")
        asked_again_at, refused = time.time(), cart.refused_writes(east)
        fleet.wait_for("the old primary to refuse writes", lambda: cart.refused_writes(east) > refused + 10)
        assert "role:master" in cart.ask(east, "info replication")
        assert {write.number for write in lost} <= cart.numbers(east)
        assert fleet.rig.published(HOST) == ["west"]
        confirm_as_offered(cart, "discard-and-follow")
        cart.wait_until_replicated(west, east)
        assert acknowledged(east, after_loss + CUT_OFF_WRITES_S) == []

        failback_at = time.time()
        fail_back_as_offered(fleet)
        back = first_write(cart, by_name, east, failback_at)
        assert fleet.rig.published(HOST) == ["east"]
        cart.wait_until_replicated(east, west)
        assert lacking_in(east) == lost
        in_order = sorted(acknowledged(), key=lambda write: write.at)
        regions = [region for region, _ in itertools.groupby(write.region for write in in_order)]
        assert regions == ["east", "west", "east"]

    fleet.wait_until_calm(with_standbys=True)
    assert cart.numbers(west) == cart.numbers(east)
    print(
        f"{fault}: asked {asked_at - before_loss:.0f} s after the loss, and writes worked {served_again.at - asked_at:.0f} s "
        f"later. {len(lost)} of {len(in_order)} acknowledged writes were lost, {len(lost & set(by_name.writes()))} of them "
        f"by the DNS name. Asked again {asked_again_at - returned_at:.0f} s after the return. "
        f"The failback paused writes for {back.at - by_name.writes(west)[-1].at:.0f} s."
    )
