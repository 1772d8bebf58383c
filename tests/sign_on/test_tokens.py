"""One controller's sign-in and sessions, against a small provider: what is refused, and with which reason."""

import json
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import jwt
import pytest

from failover.authority import new_session_key
from failover.model.api import SESSION_PREFIX
from failover.model.errors import BadToken, LocalFault, Unavailable
from failover.model.issuer import users_of
from failover.policy import load
from failover.web import provider_keys, sessions
from failover.web.new_user import user_document
from failover.web.sign_on import SignOn
from tests.sign_on.provider import AUDIENCE, Data, Provider, grant, running_provider
from tests.teams.repositories import FLEET, write

ON_CALL = grant("responder", groups="/on-call")
ADA: Data = {"groups": ["/all", "/on-call"], "preferred_username": "ada"}


@pytest.fixture
def provider(monkeypatch: pytest.MonkeyPatch) -> Iterator[Provider]:
    monkeypatch.setattr(sessions, "RELOAD_S", 0.0)
    with running_provider() as running:
        yield running


class Door:
    """A controller's `SignOn`, with a policy that the test replaces."""

    def __init__(self, folder: Path, *issuers: Data) -> None:
        self.folder, self.key = folder, folder / "session.key"
        self.context: Any = SimpleNamespace(emit_event=lambda *_: None)
        self.key.touch(mode=0o600)
        self.key.write_bytes(new_session_key())
        self.push(*issuers)
        self.restart()

    def push(self, *issuers: Data, fleet: str = "test") -> None:
        write(self.folder / "policies/issuers.yaml", *issuers)
        (self.folder / "policies/fleet.yaml").write_text(FLEET.replace("{name: test}", f"{{name: {fleet}}}"))
        self.context.policy = load(self.folder / "policies").policy

    def restart(self) -> None:
        self.sign_on = SignOn(self.context, self.folder, self.key)

    async def session(self, id_token: str) -> str:
        return (await self.sign_on.sign_in(id_token))["session"]

    def roles(self, session: str) -> list[tuple[str, ...]]:
        return [(user.name, user.role, *user.applications) for user in self.sign_on.sender_of(session).users]


@pytest.mark.parametrize(
    ("claims", "reason"),
    [
        (
            {"iss": "https://other.example.test"},
            "issuer 'https://other.example.test' is not the `url` of any",
        ),
        ({"aud": "grafana"}, "for the audience 'grafana', not for 'failover'"),
        ({"aud": None}, "has no audience"),
        ({"exp": 1}, "has expired"),
        ({"exp": None}, 'missing the "exp" claim'),
        ({"sub": None}, 'missing the "sub" claim'),
        ({"sub": ""}, "`sub` must have"),
        ({"nbf": 2**40}, "not valid yet"),
        (
            {"groups": ["/on-call-2", "/x"]},
            "no grant of Issuer company matches ada, whose token has groups: /on-call-2, /x",
        ),
        ({"groups": None}, "no claim `groups`"),
    ],
)
async def test_a_token_with_wrong_claims_is_refused(
    provider: Provider, tmp_path: Path, claims: Data, reason: str
) -> None:
    with pytest.raises(BadToken, match=reason):
        await Door(tmp_path, provider.issuer(ON_CALL)).session(provider.token(**ADA | claims))


async def test_forged_tokens_are_refused_and_no_address_in_them_is_fetched(
    provider: Provider, tmp_path: Path
) -> None:
    door, claims, known_key = (
        Door(tmp_path, provider.issuer(ON_CALL)),
        provider.claims(**ADA),
        {"kid": provider.key_id},
    )
    with running_provider() as stranger:
        own_key = {
            "jku": f"{stranger.url}/keys",
            "x5u": f"{stranger.url}/keys",
            "jwk": stranger.keys["keys"][1],
        }
        forged = {
            jwt.encode(claims, None, "none", known_key): "algorithm 'none' is refused",
            jwt.encode(
                claims, provider.keys["keys"][1]["n"], "HS256", known_key
            ): "algorithm 'HS256' is refused",
            stranger.token(own_key, **claims): "is unknown to Issuer company",
            stranger.token(own_key | known_key, **claims): "signature does not match",
            stranger.token(**ADA): "is not the `url` of any Issuer",
            provider.token({"kid": "encrypts"}, **ADA): "key 'encrypts' is unknown",
            "an-opaque-access-token": "is not a JWT",
            "ü.\ud800.": "is not a JWT",
        }
        for token, reason in forged.items():
            with pytest.raises(BadToken, match=reason):
                await door.session(token)
        assert stranger.asked == []
    assert provider.asked.count("/keys") == 1, "unknown keys cause at most one fetch a minute"


async def test_a_new_key_is_fetched_and_the_old_one_ends(
    provider: Provider, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(provider_keys, "RETRY_S", 0.0)
    door, old_token = Door(tmp_path, provider.issuer(ON_CALL)), provider.token(**ADA)
    await door.session(old_token)
    provider.replace_key()
    await door.session(provider.token(**ADA))
    with pytest.raises(BadToken, match="is unknown"):
        await door.session(old_token)


async def test_sessions_and_keys_outlast_the_provider_and_a_restart(
    provider: Provider, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    door = Door(tmp_path, provider.issuer(ON_CALL))
    session = await door.session(provider.token(**ADA))
    provider.is_down = True
    door.restart()
    assert door.roles(await door.session(provider.token(**ADA))) == [("company/ada", "responder")]
    monkeypatch.setattr(provider_keys, "TRUSTED_S", 0.0)
    with pytest.raises(Unavailable, match=r"lacks the keys of Issuer company.*HTTP 503"):
        await door.session(provider.token(**ADA))
    assert door.roles(session) == [("company/ada", "responder")]


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"issuer": "https://other.example.test"}, "calls itself"),
        ({"jwks_uri": "http://keys.example.test"}, "https://"),
    ],
)
async def test_a_wrong_discovery_document_is_named(
    provider: Provider, tmp_path: Path, change: Data, reason: str
) -> None:
    door = Door(tmp_path, provider.issuer(ON_CALL))
    provider.discovery |= change
    with pytest.raises(Unavailable, match=reason):
        await door.session(provider.token(**ADA))
    assert [reason in cause.sentence for cause in door.sign_on.causes()] == [True]


async def test_each_request_applies_the_current_policy(provider: Provider, tmp_path: Path) -> None:
    door = Door(tmp_path, provider.issuer(ON_CALL))
    session = await door.session(provider.token(**ADA))
    door.push(provider.issuer({**ON_CALL, "role": "viewer"}))
    assert door.roles(session) == [("company/ada", "viewer")]
    for issuer, reason in (
        (provider.issuer(grant("admin", groups="/other")), "no grant"),
        (provider.issuer(ON_CALL, deny=["id-1"]), "`deny` list"),
        (provider.issuer(ON_CALL, deny=["company/Ada"]), "`deny` list"),
        (provider.issuer(ON_CALL, url="https://other.example.test"), "removed or replaced"),
        (provider.issuer(ON_CALL, name="other"), "removed or replaced"),
    ):
        door.push(issuer)
        with pytest.raises(BadToken, match=reason):
            door.roles(session)
    for name, is_verified in (("ada", True), ("ada@example.test", False)):
        door.push(provider.issuer(ON_CALL, deny=[name]))
        with pytest.raises(BadToken, match="`deny` list"):
            await door.session(provider.token(**ADA, email="ada@example.test", email_verified=is_verified))


@pytest.mark.parametrize(("at_sign_in", "later"), [("1h", "12h"), ("12h", "1h")])
async def test_a_session_ends_by_the_shorter_limit(
    provider: Provider, tmp_path: Path, at_sign_in: str, later: str
) -> None:
    door = Door(tmp_path, provider.issuer(ON_CALL, session=at_sign_in))
    identity = door.sign_on.key.identity_in(await door.session(provider.token(**ADA)))
    door.push(provider.issuer(ON_CALL, session=later))
    assert users_of(identity, door.context.policy.issuers, datetime.now(UTC) + timedelta(minutes=59))
    with pytest.raises(BadToken, match=r"expired at .* run `failover login`"):
        users_of(identity, door.context.policy.issuers, datetime.now(UTC) + timedelta(minutes=61))


async def test_only_this_fleets_key_makes_a_session(provider: Provider, tmp_path: Path) -> None:
    door = Door(tmp_path, provider.issuer(ON_CALL))
    session = await door.session(provider.token(**ADA))
    claims = jwt.decode(session.removeprefix(SESSION_PREFIX), options={"verify_signature": False})
    ticket = door.sign_on.key.ticket_for(door.sign_on.key.identity_in(session), "")
    for forged in (jwt.encode(claims, None, "none"), provider.token(**claims), ticket):
        with pytest.raises(BadToken, match="not signed with this controller's key"):
            door.roles(SESSION_PREFIX + forged)
    with pytest.raises(BadToken, match="unknown"):
        door.roles(provider.token(**ADA))
    door.push(provider.issuer(ON_CALL), fleet="another")
    with pytest.raises(BadToken):
        door.roles(session)
    door.push(provider.issuer(ON_CALL))
    door.key.write_bytes(new_session_key())
    with pytest.raises(BadToken, match="may have been replaced"):
        door.roles(session)
    door.key.unlink()
    with pytest.raises(LocalFault, match="openssl genpkey"):
        await door.session(provider.token(**ADA))
    assert [cause.code for cause in door.sign_on.causes()] == ["sign-on"]


async def test_grants_stay_apart_and_need_all_their_claims(provider: Provider, tmp_path: Path) -> None:
    grants = (
        grant("admin", "shop", groups="/on-call", number=7),
        grant("responder", "shop", groups="/on-call"),
        grant("viewer", groups="/all"),
        grant("admin", groups="/on-call", team="platform"),
    )
    door = Door(tmp_path, provider.issuer(*grants))
    session = await door.session(provider.token(**ADA, number="7", team="shop"))
    assert door.roles(session) == [("company/ada", "viewer"), ("company/ada", "admin", "shop")]


async def test_an_address_counts_only_if_it_is_verified(provider: Provider, tmp_path: Path) -> None:
    door = Door(tmp_path, provider.issuer(grant("admin", email="ada@example.test"), ON_CALL))
    with pytest.raises(BadToken, match="not verified"):
        await door.session(provider.token(email="ada@example.test", email_verified=False))
    session = await door.session(provider.token(email="ada@example.test", email_verified=True))
    assert door.roles(session) == [("company/ada@example.test", "admin")]
    session = await door.session(provider.token(**ADA | {"preferred_username": "a\n\x1b[2Jb"}))
    assert door.roles(session)[0][0].isprintable()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
async def test_clusters_with_one_address_differ_by_their_keys(
    provider: Provider, tmp_path: Path, encoding: str
) -> None:
    issuers, tokens = [], []
    for name in ("east", "west"):
        provider.replace_key()
        (tmp_path / f"{name}.jwks").write_text(json.dumps(provider.keys), encoding=encoding)
        issuers.append(provider.issuer(grant("viewer", sub=name), name=name, keysFile=f"../{name}.jwks"))
        tokens.append(provider.token(sub="west", aud=[AUDIENCE], iat=int(time.time())))
    door = Door(tmp_path, *issuers)
    assert door.roles(await door.session(tokens[1])) == [("west/west", "viewer")]
    with pytest.raises(BadToken, match="no grant of Issuer east"):
        await door.session(tokens[0])
    assert provider.asked == []


def test_an_emergency_use_is_repeated_until_a_leader_has_had_time_to_announce_it(tmp_path: Path) -> None:
    door, noted = Door(tmp_path, user_document("emergency", "a-token", role="responder", breakGlass=True)), []
    controller, now = SimpleNamespace(acting=False), SimpleNamespace(mono=0.0)
    vars(door.context).update(
        controllers=lambda: [controller], now=lambda: now, note_emergency_use=noted.append
    )
    assert door.roles("a-token") == [("emergency (emergency)", "responder")]
    for now.mono, controller.acting, is_noted in (
        (3600, False, True),
        (3660, True, True),
        (3700, True, False),
    ):
        noted.clear()
        door.sign_on.repeat_until_announced()
        assert noted == ["emergency"] * is_noted
