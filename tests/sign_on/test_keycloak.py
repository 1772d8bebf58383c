"""A sign-in at a real Keycloak outlasts Keycloak, the leader's region and a restart. The name server is the witness."""

from pathlib import Path

from failover.cli import exit_codes as exits
from failover.lab import faults
from failover.lab.truth import answers
from failover.model import api
from tests.conftest import require_tier
from tests.etcd.test_standbys import acting
from tests.etcd.test_two_teams import wait_for
from tests.remote.laptops import ask, token_in
from tests.servers.keycloak import running_keycloak
from tests.servers.tiers import KEYCLOAK
from tests.sign_on.people import newcomer
from tests.sign_on.provider import grant
from tests.support.shop import Shop
from tests.teams.repositories import application, write


def test_the_earlier_sign_in_evacuates(tmp_path: Path, kubernetes_tier: None) -> None:
    require_tier(KEYCLOAK)
    with running_keycloak(tmp_path) as keycloak:
        shop = Shop(tmp_path / "lab", remote=True, etcd=True)
        try:
            spec = {
                "url": keycloak.url,
                "audience": "failover",
                "grants": [grant("responder", groups="/on-call")],
            }
            write(shop.lab.policies / "company.yaml", {**application("company", **spec), "kind": "Issuer"})
            emergency = token_in(shop.lab.add_user("emergency", role="responder", breakGlass=True))
            shop.open()
            laptop, first_time = newcomer(shop, tmp_path / "laptop")
            with laptop.start("login", *first_time.split()) as login:
                keycloak.confirm(login.stdout.readline().split()[-1])
                assert "responder of the whole fleet" in login.communicate(timeout=120)[0]
            laptop.run("pause --reason so-that-the-person-moves-it")
            lost = acting(shop.until(acting))
            restarted = next(site for site in shop.lab.lab.sites if site.region != lost)

            assert ask(shop, emergency, api.HELLO, port=restarted.listen)[1]["acting"] is False
            shop.until(lambda status: any(row["code"] == "user.emergency" for row in status["notices"]), 60)

            keycloak.kill()
            faults.region(shop.lab, lost, True, {})
            shop.lab.kill(f"controller-{restarted.region}")
            shop.lab.spawn_site_controller(restarted)
            assert "does not answer" in laptop.run("login", exits.ERROR)
            gone = {cluster.address for cluster in shop.lab.lab.clusters if cluster.region == lost}
            assert gone & set(answers(shop.lab, "shop"))

            def is_allowed() -> bool:
                dry_run = laptop.start("evacuate", f"region/{lost}", "--dry-run")
                return bool(dry_run.communicate()) and dry_run.returncode == 0

            wait_for(is_allowed)
            laptop.run(f"evacuate region/{lost} --yes")
            assert answers(shop.lab, "shop")
            assert gone.isdisjoint(answers(shop.lab, "shop"))
            assert "company/tester" in laptop.run("history")
            assert (
                ask(shop, token_in(laptop.file), api.HELLO, port=restarted.listen)[1]["user"]
                == "company/tester"
            )
        finally:
            shop.lab.stop()
