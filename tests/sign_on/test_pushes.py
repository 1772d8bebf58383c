"""Pushes that would lock people out, at a controller that follows its store."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from failover.cli import exit_codes as exits
from tests.remote.laptops import Laptop
from tests.remote.test_pushing import start
from tests.sign_on.people import session_for
from tests.sign_on.provider import Data, grant, running_provider
from tests.support.shop import Shop
from tests.teams.repositories import write

ADMINS = grant("admin", groups="/platform")


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    running = Shop(tmp_path_factory.mktemp("pushes"), remote=True)
    try:
        start(running, "--seed-policies", str(running.lab.policies))
        running.lab.start_vantages()
        running.healthy()
        yield running
    finally:
        running.lab.stop()


def test_no_push_locks_people_out_and_no_provider_blocks_another_push(shop: Shop, tmp_path: Path) -> None:
    static = Laptop(shop.lab.folder / "lab-admin.config", tmp_path)
    static.run("policy get")

    def push(person: Laptop, issuer: Data, code: int = 0) -> str:
        write(tmp_path / "policies/company.yaml", issuer)
        return person.run("policy push --yes", code)

    with running_provider() as provider:
        provider.unknown_clients = {"failovre"}
        push(static, provider.issuer(ADMINS))
        assert "cannot be fetched" in push(
            static, provider.issuer(ADMINS, url=f"{provider.url}/typo"), exits.REFUSED
        )
        assert "Issuer company" in static.run("validate --live", exits.ERROR)
        assert "not with 'failovre'" in push(
            static, provider.issuer(ADMINS, audience="failovre"), exits.REFUSED
        )
        # With a `keysFile`, nothing would contact this address.
        for_anybody = provider.issuer(
            grant("admin", ref="main"), url="https://gitlab.com", keysFile="none.jwks"
        )
        assert "`project_id`" in push(static, for_anybody, exits.ERROR)

        session = session_for(shop, provider.token(groups=["/platform"]))
        ada = Laptop(shop.lab.folder / "lab-admin.config", tmp_path, token=session)
        for mistake in (
            provider.issuer(grant("admin", groups="/platfrom")),
            provider.issuer(ADMINS | {"role": "viewer"}),
            provider.issuer(ADMINS, audience="another"),
        ):
            assert "your own session" in push(ada, mistake, exits.REFUSED)

        provider.is_down = True
        push(ada, provider.issuer(ADMINS, grant("viewer", groups="/all")))
        static = Laptop(shop.lab.folder / "lab-admin.config", tmp_path)  # Ada has replaced its client file
        push(static, provider.issuer(grant("viewer", groups="/all")))
