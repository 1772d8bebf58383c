"""`login`, `whoami`, pipelines and the live page, at a running controller and its standby."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from failover.authority import new_session_key
from failover.cli import exit_codes as exits
from failover.lab.truth import answers
from failover.model import api
from tests.dashboard.test_server import ask as ask_page
from tests.dashboard.test_server import serving
from tests.remote.laptops import Laptop, ask, token_in
from tests.servers.kubernetes.controlplane import ControlPlane
from tests.sign_on.people import in_pipeline, newcomer, session_for
from tests.sign_on.provider import Provider, grant, running_provider
from tests.support.shop import Shop
from tests.teams.company import running_company
from tests.teams.repositories import application, write

GRANTS = (
    grant("responder", groups="/on-call"),
    grant("viewer", groups="/all"),
    grant("admin", "shop", groups="/shop"),
    grant("responder", "ledger", groups="/ledger"),
)


@pytest.fixture(scope="module")
def provider() -> Iterator[Provider]:
    with running_provider() as running:
        yield running


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory, provider: Provider) -> Iterator[Shop]:
    running = Shop(tmp_path_factory.mktemp("sign-on"), remote=True, standby=True)
    write(running.lab.policies / "company.yaml", provider.issuer(*GRANTS))
    admin = Laptop(running.lab.folder / "lab-admin.config", running.lab.folder)
    admin.run(f"user add emergency --role responder --break-glass --policies {running.lab.policies}")
    try:
        running.open()
        running.lab.start_controller("standby")
        yield running
    finally:
        running.lab.stop()


def signed_in(shop: Shop, provider: Provider, folder: Path, name: str, *groups: str) -> Laptop:
    session = session_for(shop, provider.token(sub=f"id-{name}", preferred_username=name, groups=groups))
    return Laptop(shop.lab.folder / "lab-admin.config", folder, token=session)


def test_a_newcomer_signs_in_acts_under_their_name_and_signs_out(
    shop: Shop, provider: Provider, tmp_path: Path
) -> None:
    laptop, first_time = newcomer(shop, tmp_path)
    assert "--controller URL" in laptop.run("login", exits.USAGE)
    provider.person, provider.polls = {"groups": ["/on-call"], "preferred_username": "ada"}, ["access_denied"]
    assert "access_denied" in laptop.run(f"login {first_time}", exits.ERROR)
    assert not laptop.file.exists()
    provider.polls = ["authorization_pending"]
    shown = laptop.run(f"login {first_time}")
    assert all(text in shown for text in (f"{provider.url}/confirm", "AB-CD", "responder of the whole fleet"))
    identity = laptop.data("whoami")
    assert (identity["user"], identity["identity"]["claims"]) == ("company/ada", [["groups", "/on-call"]])

    provider.is_down = True
    assert "An earlier session still works" in laptop.run("login", exits.ERROR)
    laptop.run("cordon region/west --reason test")
    laptop.run("uncordon region/west")
    assert "company/ada" in laptop.run("audit show")
    provider.is_down = False
    laptop.run("logout")
    assert "run `failover login`" in laptop.run("status", exits.ERROR)
    laptop.run("login")
    laptop.run("status")


def test_a_login_keeps_the_static_token(shop: Shop, provider: Provider, tmp_path: Path) -> None:
    laptop = Laptop(shop.lab.folder / "lab-admin.config", tmp_path)
    (tmp_path / "id").write_text(provider.token(groups=["/all"]) + "\r\n", encoding="utf-16")
    for line in (
        "login --id-token-file id",
        "login --id-token-file id",
        "login --id-token-file id --context lab",
    ):
        assert "context is now lab-login." in laptop.run(line)
    assert laptop.data("whoami")["user"] == "company/id-1"
    assert laptop.data("whoami --context lab")["user"] == "lab-admin"
    assert "has no session" in laptop.run("logout --context lab")


def test_two_grants_never_add_up(shop: Shop, provider: Provider, tmp_path: Path) -> None:
    person = signed_in(shop, provider, tmp_path, "both", "/all", "/shop", "/ledger")
    for route in (api.PAUSE, api.POLICY_PUSH, api.BACKUP):
        assert ask(shop, person.token, route)[0] == 403
    assert ask(shop, person.token, api.APP_PUSH, {"application": "ledger"})[0] == 403
    assert (
        ask(shop, person.token, api.START, {"kind": "deploy", "applications": ["ledger"], "hash": ""})[0]
        == 403
    )
    assert "one grant must allow" in person.run("drain north -a shop -a ledger --yes", exits.REFUSED)
    before = answers(shop.lab, "ledger")
    person.run("drain north --yes")
    assert (answers(shop.lab, "shop"), answers(shop.lab, "ledger")) == (before[1:], before)
    person.run("drain north -a ledger --yes")
    assert answers(shop.lab, "ledger") == before[1:]


def test_a_pipeline_presents_its_own_token_and_stores_nothing(
    shop: Shop, provider: Provider, tmp_path: Path
) -> None:
    provider.person = {"sub": "repo:acme/shop", "groups": "/shop"}
    job = {
        "ACTIONS_ID_TOKEN_REQUEST_URL": f"{provider.url}/workflow?v=2",
        "ACTIONS_ID_TOKEN_REQUEST_TOKEN": "of-the-job",
    }
    home = {"HOME": str(tmp_path), "XDG_CONFIG_HOME": str(tmp_path)}
    for proof in (
        {"FAILOVER_GITHUB_AUDIENCE": "failover", **job},
        {"FAILOVER_ID_TOKEN": provider.token(**provider.person)},
    ):
        assert "company/repo:acme/shop" in in_pipeline(shop, tmp_path, "whoami", **proof, **home)
    assert list(tmp_path.iterdir()) == []
    assert "id-token: write" in in_pipeline(
        shop, tmp_path, "status", exits.USAGE, FAILOVER_GITHUB_AUDIENCE="failover"
    )
    assert "not for 'failover'" in in_pipeline(
        shop, tmp_path, "status", exits.REFUSED, FAILOVER_GITHUB_AUDIENCE="other", **job
    )
    assert "set only one" in in_pipeline(
        shop, tmp_path, "status", exits.USAGE, FAILOVER_TOKEN="a", FAILOVER_ID_TOKEN="b"
    )


def test_the_sign_in_takes_only_a_small_well_formed_request(shop: Shop) -> None:
    assert ask(shop, "", api.SIGN_IN, {"id_token": 7})[0] == 400
    assert ask(shop, "", api.SIGN_IN, {"id_token": "x" * 70_000})[0] == 413


def test_an_emergency_users_use_is_announced_and_marked(shop: Shop, tmp_path: Path) -> None:
    laptop = Laptop(shop.lab.folder / "emergency.config", tmp_path)
    assert "user.emergency" not in json.dumps(shop.status())
    laptop.run("cordon region/west --reason test")
    laptop.run("uncordon region/west")
    shop.until(lambda status: any(row["code"] == "user.emergency" for row in status["notices"]), 30)
    assert "emergency (emergency)" in laptop.run("audit show")


def test_a_link_opens_the_live_page_once_and_a_denial_closes_everything(
    shop: Shop, provider: Provider, tmp_path: Path
) -> None:
    person = signed_in(shop, provider, tmp_path / "leaver", "leaver", "/all")
    emergency = Laptop(shop.lab.folder / "emergency.config", tmp_path / "emergency")
    assert "pass --url" in person.run("dashboard --open", exits.USAGE)
    key = Path(shutil.copy(shop.lab.folder / "session.key", tmp_path))
    with serving(shop.lab.state, "--login", "--session-key", str(key)) as port:

        def cookie_of(laptop: Laptop) -> str:
            link = urlsplit(laptop.run(f"dashboard --open --url http://127.0.0.1:{port}").split()[-1])
            status, headers, _ = ask_page(port, f"{link.path}?{link.query}")
            assert (status, "HttpOnly" in headers["Set-Cookie"]) == (303, True)
            assert ask_page(port, f"{link.path}?{link.query}")[0] == 403
            assert ask_page(port, Cookie=f"failover-page={link.query.partition('=')[2]}")[0] == 401
            return str(headers["Set-Cookie"].partition(";")[0])

        cookie = cookie_of(person)
        assert [ask_page(port, Cookie=given)[0] for given in (cookie, cookie_of(emergency), "")] == [
            200,
            200,
            401,
        ]
        assert ask_page(port, Authorization=f"Bearer {person.token}")[0] == 200
        assert ask_page(port, Authorization=f"Bearer {token_in(emergency.file)}")[0] == 401
        assert ask_page(port, f"/open?ticket={person.token}")[0] == 403
        write(shop.lab.policies / "company.yaml", provider.issuer(*GRANTS, deny=["leaver"]))
        shop.until(lambda _: ask_page(port, Cookie=cookie)[0] == 401, 30)
        cookie = cookie_of(emergency)
        key.write_bytes(new_session_key())
        shop.until(lambda _: ask_page(port, Cookie=cookie)[0] == 401, 30)
    shop.until(lambda _: ask(shop, person.token, api.HELLO, port=shop.lab.lab.standby_port)[0] != 200, 30)
    assert "`deny` list" in person.run("status", exits.REFUSED)


def test_a_service_account_pushes_its_teams_policy_and_nothing_else(
    control_plane: ControlPlane, tmp_path: Path
) -> None:
    def token_of(account: str, *audiences: str) -> dict[str, str]:
        path = f"/api/v1/namespaces/default/serviceaccounts/{account}/token"
        (tmp_path / "token").write_text(
            control_plane.admin.create(path, {"spec": {"audiences": audiences}})["status"]["token"]
        )
        return {"FAILOVER_ID_TOKEN_FILE": str(tmp_path / "token")}

    for name in ("alpha", "other"):
        control_plane.admin.create("/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": name}})
    spec = {
        "url": control_plane.admin.get("/.well-known/openid-configuration")["issuer"],
        "audience": "failover",
        "keysFile": "cluster.jwks",
        "grants": [grant("admin", "alpha", sub="system:serviceaccount:default:alpha")],
    }
    issuer = {**application("cluster", **spec), "kind": "Issuer"}
    with running_company(tmp_path) as company:
        shop, platform = company.shop, company.platform
        alpha, beta = (company.teams[name].folder for name in ("alpha", "beta"))
        write(platform.folder / "policies/cluster.yaml", {**issuer, "spec": spec | {"deny": ["gone"]}})
        assert "has no file" in platform.run("policy push --yes", exits.REFUSED)
        (shop.lab.folder / "cluster.jwks").write_text(json.dumps(control_plane.admin.get("/openid/v1/jwks")))
        platform.run("policy push --yes")
        write(platform.folder / "policies/cluster.yaml", issuer)
        assert "--restore-tokens" in platform.run("policy push --yes", exits.REFUSED)
        write(
            platform.folder / "policies/cluster.yaml",
            {**issuer, "spec": spec | {"audience": "typo", "deny": ["gone"]}},
        )
        assert "ends every session of Issuer cluster" in platform.run("policy push --dry-run")
        for name in ("alpha", "beta"):
            company.write_release(name, 1)

        assert "audience" in in_pipeline(shop, alpha, "app deploy --yes", exits.REFUSED, **token_of("alpha"))
        assert "no grant" in in_pipeline(
            shop, alpha, "app deploy --yes", exits.REFUSED, **token_of("other", "failover")
        )
        pod = token_of("alpha", "failover")
        in_pipeline(shop, alpha, "app deploy --yes", **pod)
        assert company.running("alpha") == ({"alpha:1"}, 3)
        assert "cluster/system:serviceaccount:default:alpha" in company.viewer.run("app history alpha")
        for folder, line in (
            (beta, "app deploy --yes"),
            (platform.folder, "policy push --yes"),
            (alpha, "pause"),
        ):
            assert "only on alpha" in in_pipeline(shop, folder, line, exits.REFUSED, **pod)

        # The client would leave out an Issuer, so this goes straight to the controller.
        session = session_for(shop, (tmp_path / "token").read_text())
        (push,) = ask(shop, session, api.POLICY_GET)[1]["teams"]
        push["text"] += "\n---\n" + json.dumps({**issuer, "metadata": {"name": "own"}})
        status, answer = ask(shop, session, api.APP_PUSH, {"application": "alpha", "push": push, "base": 1})
        assert (status, "and no other document" in answer["error"]) == (422, True), answer
