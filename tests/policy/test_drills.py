"""A Drill compiles, and each mistake in it gets a sentence at its place."""

from pathlib import Path

import pytest

from failover.cli.views.policy_diff import changes_between
from failover.model.codec import canonical_json
from failover.model.drills import Drill, DrillMethod
from failover.policy import load
from failover.policy.bundle import bundle_of
from failover.policy.loader import load_texts
from tests.policy.facts import mentions
from tests.policy.test_databases import Fields, database, document, folder_with, problems, shop


def drill(name: str = "monthly", **spec: object) -> str:
    return document("Drill", name, {"domains": ["region/south"], "how": "region", **spec})


def promising(rto: str, *, named: bool = True) -> str:
    dns = "  dns: [{name: shop.example.net, zone: internal}]\n" * named
    return f"{shop()}{dns}  rto: {rto}\n"


def test_a_drill_and_the_promises_compile(tmp_path: Path) -> None:
    documents = (
        drill(cron="0 10 1 * *", stopAt="2.5%"),
        drill("asked", domains=["south-1"]),
        promising("3m"),
        database("patroni", {"rpo": "0s"}),
    )
    policy = load(folder_with(tmp_path, *documents)).policy
    assert policy.drills == (
        Drill(name="asked", domains=("cluster/south-1",), how=DrillMethod.REGION),
        Drill(
            name="monthly", cron="0 10 1 * *", domains=("region/south",), how=DrillMethod.REGION, stop_at=2.5
        ),
    )
    assert (policy.applications[0].rto_s, policy.databases[0].rpo_s) == (180, 0)


def test_a_policy_without_them_has_none_in_its_generation(tmp_path: Path) -> None:
    text = canonical_json(load(folder_with(tmp_path, shop(), database("patroni"))).policy)
    assert not any(word in text for word in ('"drills"', '"rto_s"', '"rpo_s"', '"connection_drain_s"'))


@pytest.mark.parametrize(
    ("spec", "place", "sentence"),
    [
        ({"domains": ["sout"]}, "domains[0]", "there is no domain 'sout'"),
        ({"domains": ["fleet"]}, "domains[0]", "no cluster to move to"),
        ({"domains": ["south-1", "cluster/south-1"]}, "domains[1]", "listed twice"),
        ({"how": "application"}, "how", "needs `applications`"),
        ({"applications": ["shop"]}, "applications", "moves all applications"),
        ({"how": "application", "applications": ["shp"]}, "applications[0]", "did you mean 'shop'"),
        ({"how": "application", "applications": ["shop"]}, "applications[0]", "add orders to `databases`"),
        ({"databases": ["order"]}, "databases[0]", "did you mean 'orders'"),
        ({"databases": ["orders"]}, "databases[0]", "`driver: manual`"),
        ({"how": "standby", "stopAt": "1%"}, "stopAt", "remove `stopAt`"),
        ({"stopAt": 0.5}, "stopAt", "such as 0.5%"),
        ({"cron": "0 10"}, "cron", "has 2 fields"),
        ({"timezone": "Mars"}, "timezone", "no time zone"),
        ({"cron": "0 * * * *", "hold": "1h"}, "hold", "this drill's next run"),
        ({"cron": "0 9 13 * *", "hold": "61m"}, "hold", "overlaps with drill fridays ... 60 min"),
        ({"cron": "0 11 13 2 *", "timezone": "Europe/Berlin"}, "cron", "same time as drill fridays"),
    ],
)
def test_a_mistake_has_its_place(spec: Fields, place: str, sentence: str, tmp_path: Path) -> None:
    fridays = drill("fridays", cron="0 10 * * fri", how="plan", suspended=spec.get("hold") == "1h")
    others = database("manual"), shop({"name": "orders", "beside": True}), fridays
    (found,) = problems(tmp_path, *others, drill(**spec))
    assert "orders.yaml:" in found
    assert f"spec.{place}" in found
    assert mentions(found, sentence)


def test_drills_that_never_meet_are_valid(tmp_path: Path) -> None:
    documents = drill(cron="0 10 1 * *", hold="25m"), drill("often", cron="30 * * * *", how="plan", hold="2h")
    assert len(load(folder_with(tmp_path, *documents)).policy.drills) == 2


def test_a_traffic_drill_compiles_and_switches_no_database(tmp_path: Path) -> None:
    (compiled,) = load(folder_with(tmp_path / "valid", drill(how="traffic"))).policy.drills
    assert compiled.how is DrillMethod.TRAFFIC
    (found,) = problems(tmp_path / "wrong", database("patroni"), drill(how="traffic", databases=["orders"]))
    assert "spec.databases" in found
    assert "no database switchover" in found


def test_the_wait_for_open_connections_counts_towards_the_next_drill(tmp_path: Path) -> None:
    waiting, hourly = f"{shop()}  connectionDrain: 15m\n", {"cron": "0 * * * *", "hold": "50m"}
    (found,) = problems(tmp_path / "stops", waiting, drill(**hourly))
    assert mentions(found, "15 min of `connectionDrain` ... this drill's next run")
    policy = load(folder_with(tmp_path / "keeps", waiting, drill(how="traffic", **hourly))).policy
    assert [one.connection_drain_s for one in policy.applications if one.name == "shop"] == [900]


def test_an_rto_needs_a_name(tmp_path: Path) -> None:
    assert "add `dns`, or remove `rto`" in problems(tmp_path, promising("3m", named=False))[0]
    assert "longer than 0s" in problems(tmp_path, promising("0s"))[0]


def test_a_drill_travels_in_a_bundle_and_shows_in_its_diff(tmp_path: Path) -> None:
    results = [load(folder_with(tmp_path, drill(hold=hold))) for hold in ("10m", "20m")]
    before, after = (bundle_of(one, tmp_path, b"key") for one in results)
    pushed = load_texts({tmp_path / name: text for name, text in after.files.items()}, {}, tmp_path)
    assert pushed.policy.drills == results[1].policy.drills
    assert "+  hold: 20m" in changes_between(before, after)[0]["diff"]
