"""An upgrade gives all controllers one session key, and `--new-session-key` ends the sessions. On real nodes."""

import json
import sys
from pathlib import Path

from failover.cli import exit_codes as exits
from tests.e2e import policies
from tests.e2e.fleet import running_fleet
from tests.sign_on.provider import grant

OPEN_PAGE = """
import ssl, sys, urllib.request as web
browser = web.build_opener(web.HTTPCookieProcessor(), web.HTTPSHandler(context=ssl._create_unverified_context()))
print(browser.open(sys.argv[1]).read().decode())
"""


def test_an_upgrade_creates_the_key_and_it_can_be_replaced(tmp_path: Path) -> None:
    with running_fleet(tmp_path / "rig") as fleet:
        laptop, east = fleet.laptop, fleet.regions["east"]

        def keys() -> set[str]:
            secrets = (
                region.get("-n failover secret failover-controller") for region in fleet.regions.values()
            )
            return {secret["data"]["session.key"] for secret in secrets}

        # An earlier release has written no key.
        for region in fleet.regions.values():
            region.kubectl(
                """-n failover patch secret failover-controller --patch '{"data":{"session.key":null}}'"""
            )
        east.kubectl("create serviceaccount pipeline")
        laptop.write("policies/east.jwks", east.kubectl("get --raw /openid/v1/jwks"))
        issuer = {
            "url": json.loads(east.kubectl("get --raw /.well-known/openid-configuration"))["issuer"],
            "audience": "failover",
            "keysFile": "east.jwks",
            "grants": [grant("viewer", sub="system:serviceaccount:default:pipeline")],
        }
        policies.add_document(fleet.rig, "Issuer", "east", issuer)
        print(laptop.type("failover install --yes"))
        (first_key,) = keys()

        laptop.write("id", east.kubectl("create token pipeline --audience failover --duration 1h"))
        shown = laptop.type("failover login --id-token-file id")
        assert ("viewer of the whole fleet" in shown, "warning" in shown) == (True, False), shown
        link = laptop.attempt("failover dashboard --open").stdout.strip()
        assert "shop" in laptop.type(f"{sys.executable} - {link}", given=OPEN_PAGE)

        assert "new session key" in " ".join(laptop.type("failover install --new-session-key --yes").split())
        assert len(keys() - {first_key}) == len(keys()) == 1
        assert "may have been replaced" in " ".join(laptop.type("failover status", exits.REFUSED).split())
        assert "warning" not in laptop.type("failover login --id-token-file id")
