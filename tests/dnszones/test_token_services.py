"""AWS STS and Google's token service: which region is asked, and how their failures are told."""

import json
import os
import re
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from pathlib import Path
from types import SimpleNamespace

import pytest
from aiohttp import web

from failover.model.errors import LocalFault, TargetError, Unavailable

from .worlds import SHOP, CloudDNSWorld, Route53World, Writer, record

SHOP_EAST = record("shop", "192.0.2.10")
ROLE = "arn:aws:iam::111111111111:role/dns"
HANGS_UP = 0


@dataclass
class TokenService:
    """Gives `answers` in order, as (status, body), and the last one again and again."""

    answers: list[tuple[int, str]] = field(default_factory=list)
    signatures: list[str] = field(default_factory=list)
    url: str = ""

    async def answer(self, request: web.BaseRequest) -> web.Response:
        await request.read()
        self.signatures.append(request.headers.get("Authorization", ""))
        status, body = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
        if status == HANGS_UP and request.transport is not None:
            request.transport.abort()
        return web.Response(status=status or 500, text=body)


@pytest.fixture
async def service(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[TokenService]:
    made = TokenService()
    runner = web.ServerRunner(web.Server(made.answer), shutdown_timeout=0.1)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    made.url = f"http://127.0.0.1:{runner.addresses[0][1]}"
    for name in [name for name in os.environ if name.startswith("AWS_") and "METADATA" not in name]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_CONFIG_FILE", os.devnull)
    monkeypatch.setenv("AWS_ENDPOINT_URL_STS", made.url)
    yield made
    await runner.cleanup()


@pytest.fixture
async def route53(tmp_path: Path) -> AsyncIterator[Route53World]:
    world = Route53World(tmp_path)
    await world.start()
    yield world
    await world.close()


def private(path: Path, text: str) -> str:
    path.touch(mode=0o600)
    path.write_text(text)
    return str(path)


def role_profile(folder: Path, region: str = "eu-west-1") -> str:
    source = "[base]\naws_access_key_id = base\naws_secret_access_key = base\n"
    named = f"region = {region}\n" if region else ""
    return private(folder / "role", f"{source}[default]\nrole_arn = {ROLE}\nsource_profile = base\n{named}")


def granted(world: Route53World, action: str = "AssumeRole") -> tuple[int, str]:
    (key, secret), *_ = world.fake.keys.items()
    fields = {
        "AccessKeyId": key,
        "SecretAccessKey": secret,
        "SessionToken": "t",
        "Expiration": "2999-01-01T00:00:00Z",
    }
    body = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
    return (
        200,
        f"<{action}Response><{action}Result><Credentials>{body}</Credentials></{action}Result></{action}Response>",
    )


def refusal(status: int, code: str) -> tuple[int, str]:
    return status, f"<ErrorResponse><Error><Code>{code}</Code><Message>no</Message></Error></ErrorResponse>"


@pytest.mark.parametrize(
    ("profile", "variable", "asked"),
    [
        ("eu-west-1", "", "eu-west-1"),
        ("", "AWS_DEFAULT_REGION", "ap-south-1"),
        ("us-east-1", "AWS_REGION", "ap-south-1"),
        ("", "", "us-east-1"),
    ],
)
async def test_a_role_comes_from_sts_in_the_configured_region(
    service: TokenService,
    route53: Route53World,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    profile: str,
    variable: str,
    asked: str,
) -> None:
    if variable:
        monkeypatch.setenv(variable, "ap-south-1")
    service.answers = [granted(route53)]
    await route53.open(credentials_file=role_profile(tmp_path, profile)).read([SHOP_EAST], [SHOP])
    assert {re.findall(r"/([^/]+)/sts/", one)[0] for one in service.signatures} == {asked}


@pytest.mark.parametrize(
    ("answer", "error", "words"),
    [
        (refusal(403, "AccessDenied"), LocalFault, "trust policy"),
        (refusal(403, "RegionDisabledException"), LocalFault, "activate STS"),
        (refusal(400, "Throttling"), Unavailable, "Throttling"),
        (refusal(503, "ServiceUnavailable"), Unavailable, "ServiceUnavailable"),
        ((200, "nonsense"), Unavailable, "no usable answer"),
        ((HANGS_UP, ""), Unavailable, "no usable answer"),
    ],
    ids=["denied", "disabled", "throttled", "503", "nonsense", "hangs up"],
)
async def test_a_failure_of_sts_is_its_own_and_no_change_has_an_unknown_outcome(
    service: TokenService,
    route53: Route53World,
    tmp_path: Path,
    answer: tuple[int, str],
    error: type[TargetError],
    words: str,
) -> None:
    zone, who = route53.open(credentials_file=role_profile(tmp_path)), Writer()
    service.answers = [answer]
    with pytest.raises(error, match=f"AWS STS in eu-west-1 .*{words}") as caught:
        await zone.change(who.permit(), who.change("plan-1", (None, SHOP_EAST)))
    assert "Route 53" not in str(caught.value)
    service.answers = [granted(route53)]
    await zone.change(who.permit(), who.change("plan-1", (None, SHOP_EAST)))


async def test_a_web_identity_is_exchanged_in_the_configured_region_too(
    service: TokenService, route53: Route53World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    token = tmp_path / "token"
    settings = {
        "ROLE_ARN": ROLE,
        "WEB_IDENTITY_TOKEN_FILE": token,
        "REGION": "eu-west-1",
        "SHARED_CREDENTIALS_FILE": os.devnull,
    }
    for name, value in settings.items():
        monkeypatch.setenv(f"AWS_{name}", str(value))
    zone = route53.open(credentials_file="")
    with pytest.raises(LocalFault, match="token cannot be read"):
        await zone.read([SHOP_EAST], [SHOP])
    token.write_text("a token")
    service.answers = [refusal(400, "InvalidIdentityToken")]
    with pytest.raises(LocalFault, match=r"STS in eu-west-1 .*OIDC provider"):
        await zone.read([SHOP_EAST], [SHOP])
    service.answers = [granted(route53, "AssumeRoleWithWebIdentity")]
    await zone.read([SHOP_EAST], [SHOP])


async def test_the_agent_of_eks_pod_identity_gives_credentials_also_after_a_failure(
    service: TokenService, route53: Route53World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("botocore.utils.ContainerMetadataFetcher.SLEEP_TIME", 0)
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", os.devnull)
    monkeypatch.setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", f"{service.url}/v1/credentials")
    monkeypatch.setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", private(tmp_path / "token", "of the pod"))
    zone, who = route53.open(credentials_file=""), Writer()
    service.answers = [(500, "the agent fails")]
    with pytest.raises(LocalFault, match="no usable AWS credentials"):
        await zone.change(who.permit(), who.change("plan-1", (None, SHOP_EAST)))
    (key, secret), *_ = route53.fake.keys.items()
    told = {"AccessKeyId": key, "SecretAccessKey": secret, "Token": "t", "Expiration": "2999-01-01T00:00:00Z"}
    service.answers = [(200, json.dumps(told))]
    await zone.change(who.permit(), who.change("plan-1", (None, SHOP_EAST)))
    assert (set(service.signatures), route53.fake.changes_made) == ({"of the pod"}, 1)


@pytest.mark.parametrize(
    "answer",
    [
        (503, '{"error": "backend"}'),
        (502, "<html>Bad Gateway</html>"),
        (400, '{"error": "temporarily_unavailable"}'),
    ],
    ids=["503", "502", "in words"],
)
async def test_a_passing_failure_of_googles_token_service_is_not_bad_credentials(
    service: TokenService, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, answer: tuple[int, str]
) -> None:
    monkeypatch.setattr("google.auth._exponential_backoff.time", SimpleNamespace(sleep=lambda _: None))
    world = CloudDNSWorld(tmp_path)
    await world.start()
    key = json.loads(Path(world.zone.credentials_file).read_text()) | {"token_uri": service.url}
    zone, who = world.open(credentials_file=private(tmp_path / "key", json.dumps(key))), Writer()
    service.answers = [answer]
    with pytest.raises(Unavailable, match=r"token service .*temporarily"):
        await zone.change(who.permit(), who.change("plan-1", (None, SHOP_EAST)))
    service.answers = [(400, '{"error": "invalid_grant"}')]
    with pytest.raises(LocalFault, match="expired or were revoked"):
        await zone.read([SHOP_EAST], [SHOP])
    await world.close()
