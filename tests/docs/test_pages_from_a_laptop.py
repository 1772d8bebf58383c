"""The pages work with a client file alone, in an empty directory. The name server is the witness."""

from collections.abc import Iterator

import pytest

from failover.cli import exit_codes as exits
from failover.lab.processes import LAB_ADMIN
from failover.lab.truth import answers
from tests.docs.pages import Reader
from tests.docs.test_pages import AWAY, evacuation, follow_tutorial, reader_beside_a_lab
from tests.federation.worlds import write_files


@pytest.fixture(scope="module")
def reader(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Reader]:
    for found in reader_beside_a_lab(tmp_path_factory.mktemp("laptop"), remote=True):
        found.takes_client_file(found.shop.lab.folder / f"{LAB_ADMIN}.config")
        yield found


def typed(reader: Reader, line: str) -> str:
    code, shown = reader.type(line)
    assert code == exits.DONE, shown
    return shown


def test_tutorial(reader: Reader, request: pytest.FixtureRequest) -> None:
    follow_tutorial(reader, request)
    assert LAB_ADMIN in next(
        line for line in typed(reader, "failover history").splitlines() if "failback" in line
    )


def test_users_and_pushes_then_one_application_in_many_clusters(reader: Reader) -> None:
    shop = reader.shop
    said = reader.follow(
        "docs/guides/remote.md",
        before={"failover policy rollback": lambda: another_revision(reader)},
        shows={"FAILOVER_CONFIG=on-call.config": "OK: ", "failover policy history": LAB_ADMIN},
    )
    assert "revision 1 is in force" in said
    write_files(reader.folder / "policies")
    said = reader.follow(
        "docs/guides/federation.md",
        before={
            "failover diff web": lambda: typed(reader, "failover policy push --yes"),
            "failover deploy web --yes": lambda: typed(reader, "failover policy push --yes"),
            "failover status -w": lambda: evacuation(shop, "done"),
        },
        ends={"failover diff": (exits.DONE, exits.CHANGES_PENDING)},
    )
    assert "Namespace/web created" in said
    assert "15 of 15 ready" in said
    assert answers(shop.lab, "shop") == AWAY


def another_revision(reader: Reader) -> None:
    file = reader.folder / "policies/applications.yaml"
    file.write_text(file.read_text().replace("ttl: 1s", "ttl: 2s"))
    assert "ttl: 2s" in typed(reader, "failover policy push --yes")
