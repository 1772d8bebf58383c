"""The pages about databases are typed in a lab that has one. The fake database and the name server are the witnesses."""

import time
from collections.abc import Iterator

import pytest

from failover.cli import exit_codes as exits
from failover.lab.database.truth import truth_of
from failover.lab.faults import switch
from failover.lab.truth import answers
from failover.status.failback_readiness import failback_wait_reason
from tests.docs.pages import Reader
from tests.docs.test_pages import LOOKS, evacuation, reader_beside_a_lab
from tests.support.shop import Shop

NORTH, SOUTH = ("127.0.1.1",), ("127.0.1.2",)
UNWELL = (exits.DONE, exits.UNHEALTHY)


@pytest.fixture(scope="module")
def reader(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Reader]:
    yield from reader_beside_a_lab(tmp_path_factory.mktemp("databases"), database=True)


def until_the_copy_follows(shop: Shop) -> None:
    shop.until(
        lambda seen: any(one["follows"] and one["safe_until"] for one in seen["databases"][0]["members"])
    )


def until_found(shop: Shop, code: str) -> None:
    shop.until(lambda seen: code in [one["code"] for one in seen["databases"][0]["findings"]])


def test_the_writer_moves_there_and_back(reader: Reader) -> None:
    shop, writers = reader.shop, []

    def before_a_switch() -> None:
        until_the_copy_follows(shop)
        writers.append((truth_of(shop.lab)["writers"], answers(shop.lab, "shop")))

    until_the_copy_follows(shop)
    reader.follow(
        "docs/guides/databases.md",
        before={"failover database switch": before_a_switch},
        shows={"failover database status": "(?s)SAFE UNTIL.*north-1 +writer.*south-1 +standby"},
        ends={"failover survivability": LOOKS[""]},
    )
    assert writers == [(["north-1"], NORTH), (["south-1"], SOUTH)]
    truth = truth_of(shop.lab)
    assert (truth["writers"], truth["lost"], answers(shop.lab, "shop")) == (["north-1"], 0, NORTH)


def test_a_person_promotes_and_the_old_writer_returns(reader: Reader) -> None:
    shop = reader.shop
    until_the_copy_follows(shop)
    switch(shop.lab, "region", "north", on=True)
    evacuation(shop, "done")
    until_found(shop, "no-writer")
    reader.follow(
        "runbooks/database-waits.md",
        shows={"failover database promote": "writes after .* may be lost"},
        ends={
            "failover status": UNWELL,
            "failover database status": UNWELL,
            "failover validate": (exits.ERROR,),
        },
    )
    assert (truth_of(shop.lab)["writers"], answers(shop.lab, "shop")) == (["south-1"], SOUTH)

    def cloned_by_hand() -> None:
        switch(shop.lab, "clone", "north", on=True)
        until_the_copy_follows(shop)
        shop.until(lambda seen: not failback_wait_reason(seen, "region/north", time.time(), may_ack=False)[0])

    switch(shop.lab, "region", "north", on=False)
    until_found(shop, "copy-diverged")
    rejoin = 'failover database rejoin orders --discard --reason "its last writes are saved" --yes'
    said = reader.follow(
        "runbooks/old-writer-is-back.md",
        before={"failover failback": cloned_by_hand},
        names={rejoin: f"{rejoin} </dev/null 2>&1 | cat"},  # in a terminal it would wait for the clone
        shows={"failover database rejoin": "By hand"},
        ends={"failover database status": UNWELL, "failover database rejoin": (exits.REFUSED,)},
    )
    assert "old writer, fenced" in said
    assert (truth_of(shop.lab)["writers"], answers(shop.lab, "shop")) == (["north-1"], NORTH)
