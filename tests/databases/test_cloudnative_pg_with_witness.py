"""Two regions with the real operator and PostgreSQL, and a witness: three controllers on etcd, which are the only vantages."""

from pathlib import Path

import pytest

from failover.lab.topology import ZONE
from tests.databases.cloudnative_pg_fleet import NORTH, SOUTH, WRITER_NAME, postgres_fleet
from tests.databases.test_cloudnative_pg import lose_the_north_and_promote


@pytest.mark.usefixtures("cloudnative_pg_tier")
def test_the_printed_time_holds_when_the_acting_controller_dies_with_the_writer(tmp_path: Path) -> None:
    with postgres_fleet(tmp_path, etcd=True, vantages=3) as fleet:
        fleet.until_current(NORTH)
        assert fleet.acting() == "north"
        lose_the_north_and_promote(fleet)
        assert fleet.acting() in ("south", "west")
        assert fleet.bind.primary.values(WRITER_NAME, "CNAME") == (f"db.{SOUTH}.example.net.",)
        south = next(one.address for one in fleet.lab.clusters if one.name == SOUTH)
        assert fleet.bind.primary.values(f"shop.{ZONE}", "A") == (south,)
        assert fleet.field(SOUTH, ".status.readyReplicas", "deployment/shop") == "4"
