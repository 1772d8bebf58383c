"""Who may use which route, and what bad input gets, at a running controller and its standby."""

import json
import socket
import sys
import time
from base64 import b64encode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from subprocess import PIPE, Popen
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from failover.cli import exit_codes as exits
from failover.lab.certificates import write_certificates
from failover.lab.truth import answers
from failover.model import api, api_answers
from failover.web.protocol import HEARTBEAT_PATH, PROBES_PATH, REPORT_PATH
from failover.web.server import vantage_app
from failover.web.user_api import UNTHROTTLED_MAX, WINDOW_S, UserApi
from tests.dashboard.test_server import ask as ask_page
from tests.dashboard.test_server import serving
from tests.remote import flood
from tests.remote.laptops import Laptop, ask, connection_to, token_in
from tests.sign_on.people import session_for
from tests.sign_on.provider import Provider, grant, running_provider
from tests.support.shop import Shop
from tests.teams.repositories import write

VIEWER = {
    *("traffic", "live-page"),
    *("hello", "status", "standing", "journal", "plan", "survivability", "leave", "probe", "check-live"),
    *("zone-status", "zone-verify", "zone-discover", "policy-get", "policy-history", "policy-stakes"),
    *("policy-suggest", "app-history"),
}
LIMITED = VIEWER | {"start", "apply", "approve", "abort", "resume-run", "step"}
RESPONDER = LIMITED | {"pause", "resume", "ack", "cordon", "uncordon", "notify-test", "notify-test-here"}
RESPONDER |= {"drill-plan", "drill-run", "drill-stop"}
MAY = {
    "viewer": VIEWER | {"drill-plan"},
    "responder": RESPONDER,
    "lab-admin": RESPONDER
    | {
        "policy-check",
        "policy-push",
        "store-detach",
        "store-attach",
        "deployed",
        "checkpoint",
        "backup",
        "segment",
        "backup-result",
    }
    | {"zone-checks", "zone-prepare", "zone-selftest", "name-release", "app-check", "app-push"},
    "shop-responder": LIMITED,
    "shop-admin": LIMITED | {"app-check", "app-push"},
}
"""Written out, so that a new route or a changed role needs a decision here."""
FIELDS: dict[str, dict[str, Any]] = {
    "plan": {"kind": "drain", "domain": "region/north"},
    **{name: {"zone": "lab-test"} for name in ("zone-discover", "zone-checks", "zone-selftest")},
    "zone-prepare": {"zone": "lab-test", "create": []},
    "name-release": {"name": "former.lab.test"},
    **{name: {"application": "shop"} for name in ("app-history", "app-check", "app-push")},
    "leave": {"cluster": "north-1"},
    "start": {"kind": "drain", "domain": "region/north", "hash": "of-no-plan"},
    "apply": {"plan": {}, "hash": ""},
    "step": {"application": "shop", "step": "promote", "decision": "skip", "reason": "a test"},
    "approve": {"run": "none", "hash": ""},
    **{name: {"run": "none"} for name in ("abort", "resume-run")},
    **{name: {"target": "region/west"} for name in ("cordon", "uncordon")},
    **{name: {"bundle": {"files": {}}, "base": 0} for name in ("policy-check", "policy-push")},
}


@pytest.fixture(scope="module")
def provider() -> Iterator[Provider]:
    with running_provider() as running:
        yield running


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory, provider: Provider) -> Iterator[Shop]:
    found = Shop(tmp_path_factory.mktemp("roles"), remote=True, standby=True)
    grants = (
        grant(user.rpartition("-")[2], *["shop"] * user.startswith("shop"), groups=user) for user in MAY
    )
    write(found.lab.policies / "company.yaml", provider.issuer(*grants))
    for role in ("viewer", "responder"):
        found.lab.add_user(role, role=role)
    for role in ("responder", "admin"):
        found.lab.add_user(f"shop-{role}", role=role, applications=["shop"])
    found.lab.add_user("former", role="admin", expires="2020-01-01")
    found.lab.add_user("leaver", role="viewer")
    try:
        found.open()
        found.lab.start_controller("standby")
        yield found
    finally:
        found.lab.stop()


def token(shop: Shop, user: str) -> str:
    return token_in(shop.lab.folder / f"{user}.config")


def laptop(shop: Shop, user: str, folder: Path, **changes: Any) -> Laptop:
    return Laptop(shop.lab.folder / f"{user}.config", folder, **changes)


def test_every_route_of_the_port_has_a_declared_role() -> None:
    nobody: Any = SimpleNamespace()
    app = vantage_app(nobody)
    UserApi(nobody, nobody, nobody).add_to(app)
    served = {one.canonical for one in app.router.resources()} - {PROBES_PATH, REPORT_PATH, HEARTBEAT_PATH}
    without_token = {"/v1/issuers", "/v1/commands/sign-in"}
    assert served == {api.ROUTES[name].path for name in MAY["lab-admin"]} | without_token


@pytest.mark.parametrize("signs_in", [False, True])
@pytest.mark.parametrize("user", MAY)
def test_a_role_opens_its_routes_and_no_other(
    shop: Shop, provider: Provider, user: str, signs_in: bool
) -> None:
    bearer = session_for(shop, provider.token(sub=user, groups=[user])) if signs_in else token(shop, user)
    for name, route in api.ROUTES.items():
        status, answer = ask(shop, bearer, route, FIELDS.get(name))
        assert status in ((200, 400, 409, 422) if name in MAY[user] else (403,)), (name, status, answer)
        assert status == 200 or name not in VIEWER, (name, answer)
        assert "request: " not in str((answer or {}).get("error")), "the request was well formed"
        typed = msgspec.convert(answer, route.answer if status == 200 else api_answers.Failure)
        assert answer is None or typed.keys() == answer.keys(), f"the type of {name} lacks a field"


def test_no_route_opens_without_the_valid_token_of_a_user(shop: Shop) -> None:
    tokens = (
        "",
        "wrong",
        f"{api.SESSION_PREFIX}wrong",
        token(shop, "former"),
        shop.lab.tokens["elsewhere"].read_text().strip(),
    )

    def refusal(route: api.Route[Any], given: str) -> int:
        return ask(shop, given, route, FIELDS.get(route.name), Failover_Vantage="elsewhere")[0]

    with ThreadPoolExecutor(20) as pool:
        found = [pool.submit(refusal, route, given) for route in api.ROUTES.values() for given in tokens]
    assert {one.result() for one in found} == {401, 429}
    assert "the token is unknown" in (shop.lab.folder / "controller.log").read_text()


def test_a_client_claims_no_name_and_a_responder_deploys_nothing(shop: Shop) -> None:
    responder = token(shop, "responder")
    for field in ("actor", "only", "owns_policy", "request_id", "verb"):
        assert ask(shop, responder, api.PAUSE, {field: "automation"})[0] == 400
    for kind in ("deploy", "delete", "prune", "adopt"):
        assert ask(shop, responder, api.START, {"kind": kind, "hash": ""})[0] == 403
        assert ask(shop, responder, api.APPLY, {"plan": {"run_kind": kind}, "hash": ""})[0] == 403


def test_a_limited_user_moves_only_its_applications(shop: Shop, tmp_path: Path) -> None:
    person, before = laptop(shop, "shop-responder", tmp_path), answers(shop.lab, "ledger")
    assert "only on shop" in person.run("drain north -a ledger --yes", exits.REFUSED)
    assert "only on shop" in person.run("pause", exits.REFUSED)
    assert "only on shop" in person.run("step skip ledger promote --reason test", exits.REFUSED)
    person.run("drain north --yes")
    assert (answers(shop.lab, "shop"), answers(shop.lab, "ledger")) == (before[1:], before)
    assert "shop-responder" in person.run("history")


def test_bad_tokens_certificates_and_client_files_are_named(shop: Shop, tmp_path: Path) -> None:
    assert "expired" in laptop(shop, "former", tmp_path).run("status", exits.REFUSED)
    assert "unknown" in laptop(shop, "viewer", tmp_path, token="x" * 43).run("status", exits.REFUSED)
    other = write_certificates(tmp_path, ["127.0.0.1"], []).authority.read_text()
    assert "not trusted" in laptop(shop, "viewer", tmp_path, ca=other).run("status", exits.ERROR)
    assert "fleet lab" in laptop(shop, "viewer", tmp_path, fleet="production").run("status", exits.ERROR)
    person = laptop(shop, "viewer", tmp_path)
    assert "lab" in person.run("--context other status", exits.USAGE)
    person.run("status --context lab")
    person.file.chmod(0o644)
    assert "chmod" in person.run("status", exits.ERROR)


def test_a_revoked_token_opens_nothing(shop: Shop) -> None:
    assert ask(shop, token(shop, "leaver"), api.HELLO)[0] == 200
    (shop.lab.policies / "user-leaver.yaml").unlink()
    shop.until(lambda _: ask(shop, token(shop, "leaver"), api.HELLO)[0] != 200, 20)


def test_another_release_and_a_huge_request_are_refused_at_once(shop: Shop) -> None:
    admin = token(shop, "lab-admin")
    assert "version 1" in ask(shop, admin, api.STATUS, Failover_Api="2")[1]["error"]
    assert "newer" in ask(shop, admin, api.PLAN, {"of_tomorrow": 1})[1]["error"]
    for route, size in ((api.PAUSE, 1 << 30), (api.POLICY_PUSH, 100 << 20)):
        assert ask(shop, admin, route, Content_Length=str(size))[0] == 413
    with closing(connection_to(shop)) as connection:
        headers = {"Authorization": f"Bearer {admin}", api.REQUEST_HEADER: "0123456789"}
        connection.request("POST", api.PAUSE.path, iter([b" " * 65536] * 20), headers)
        assert connection.getresponse().status == 413


def test_a_slow_client_sends_all_of_a_huge_body_and_then_reads_413(shop: Shop) -> None:
    def slowly() -> Iterator[bytes]:
        for _ in range(34):
            time.sleep(0.15)
            yield b" " * (1 << 20)

    with closing(connection_to(shop)) as connection:
        headers = {"Authorization": f"Bearer {token(shop, 'lab-admin')}", api.REQUEST_HEADER: "0123456789"}
        connection.request(
            "POST", api.POLICY_PUSH.path, slowly(), {**headers, "Content-Length": str(34 << 20)}
        )
        assert connection.getresponse().status == 413


def test_a_long_reason_is_refused_by_command_and_controller(shop: Shop, tmp_path: Path) -> None:
    reason = "x" * (api.REASON_MAX + 1)
    assert "1,001" in laptop(shop, "responder", tmp_path).run(f"pause --reason {reason}", exits.USAGE)
    status, answer = ask(shop, token(shop, "responder"), api.PAUSE, {"reason": reason})
    assert (status, "1,001 characters" in answer["error"]) == (400, True)


def test_a_flood_of_wrong_tokens_keeps_no_user_and_no_vantage_out(shop: Shop) -> None:
    log = shop.lab.folder / "controller.log"
    before, began = len(log.read_text().splitlines()), time.monotonic()
    reports: dict[str, set[str]] = {}

    def every_vantage_reports_again_and_again(_: object) -> bool:
        status, answer = ask(shop, token(shop, "viewer"), api.STATUS)
        assert status == 200
        for one in answer["vantages"]:
            reports.setdefault(one["name"], set()).add(one["seen_at"][:19])
        return all(len(seconds) > 4 for seconds in reports.values())

    assert shop.lab.certificates is not None
    target = (str(shop.lab.lab.listen_port), str(shop.lab.certificates.authority))
    with Popen([sys.executable, flood.__file__, *target], stdin=PIPE, stdout=PIPE, text=True) as flooding:
        assert flooding.stdout is not None
        assert flooding.stdout.readline() == "flooding\n"
        shop.until(every_vantage_reports_again_and_again, 60)
    refusals = [line for line in log.read_text().splitlines()[before:] if flood.ADDRESS in line]
    assert 0 < len(refusals) <= (UNTHROTTLED_MAX + 2) * (2 + (time.monotonic() - began) // WINDOW_S)


def test_a_standby_answers_reads_and_names_the_leader(shop: Shop, tmp_path: Path) -> None:
    port, leader = shop.lab.lab.standby_port, ask(shop, token(shop, "viewer"), api.HELLO)[1]["controller"]
    status, answer = ask(shop, token(shop, "responder"), api.PAUSE, port=port)
    assert (status, answer["leader"]) == (421, leader)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        nowhere = f"https://127.0.0.1:{silent.getsockname()[1]}"
        shown = laptop(shop, "viewer", tmp_path, controllers=[nowhere, f"https://127.0.0.1:{port}"]).run(
            "status -o json"
        )
        assert leader in shown.splitlines()[0], shown
        assert json.loads(shown.partition("\n")[2])["clusters"]
        said = laptop(shop, "responder", tmp_path, controllers=[nowhere]).run("pause", exits.ERROR)
    assert "nothing was changed" in said
    assert "runbooks/controller-dead.md" in said


def test_the_live_page_takes_the_tokens_of_users(shop: Shop) -> None:
    given = (
        token(shop, "viewer"),
        token(shop, "former"),
        shop.lab.tokens["elsewhere"].read_text().strip(),
        "",
    )
    with serving(shop.lab.state, "--login") as port:
        found = [
            ask_page(port, Authorization=f"Basic {b64encode(f'any:{one}'.encode()).decode()}")[0]
            for one in given
        ]
    assert found == [200, 401, 401, 401]
