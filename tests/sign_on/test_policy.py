"""What `validate` says about an Issuer, who may define one, and the key that `install` keeps."""

from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from failover.cli.actions.validate import validate
from failover.cli.directories import Place
from failover.cli.install.credentials import _session_key
from failover.cli.render import Format
from failover.controller.decisions.policy_commands import PolicyCommands
from failover.model import api
from failover.model.errors import BadToken, PolicyError, UsageError
from failover.model.issuer import identity_of, users_of
from failover.policy import LoadResult, load
from failover.policy.bundle import bundle_of, rolled_back
from failover.policy.confinement import Confinement, load_bundle
from failover.policy.lint.issuers import refuse_added_open_grants
from failover.web.new_user import user_document
from tests.sign_on.provider import Data, grant
from tests.teams.repositories import FLEET, application, write

GITHUB = "https://token.actions.githubusercontent.com"
GITLAB = "https://gitlab.com"
ON_CALL = grant("responder", groups="/on-call")
STATIC = user_document("emergency", "a-token", role="responder", breakGlass=True)


def issuer(*grants: Data, name: str = "company", **spec: Any) -> Data:
    usual = {"url": "https://id.example.test/realms/a", "audience": "failover", "grants": list(grants)}
    return {**application(name, **usual | spec), "kind": "Issuer"}


def loaded(folder: Path, *documents: Data) -> LoadResult:
    write(folder / "more.yaml", *documents)
    (folder / "fleet.yaml").write_text(FLEET)
    return load(folder)


def warnings_of(folder: Path, *documents: Data) -> list[str]:
    return [
        warning.sentence for warning in loaded(folder, *documents).warnings if "more.yaml" in warning.file
    ]


@pytest.mark.parametrize(
    ("document", "reason"),
    [
        (issuer(grant("viewer")), "needs a claim"),
        (issuer({"role": "viewer"}), "claims"),
        (issuer(grant("admin", environment="production"), url=GITHUB), "anybody's workflow"),
        (
            issuer(grant("admin", actor="ada"), url=f"{GITHUB.upper().replace('HTTPS', 'https')}/acme"),
            "anybody's",
        ),
        (issuer(ON_CALL, url="http://id.example.test"), "must begin with https://"),
        (issuer(ON_CALL, url="id.example.test"), "not a valid URL"),
        (issuer(grant("viewer", groups=["/a", "/b"])), "must be one value"),
        (
            issuer(ON_CALL, url="https://id.example.test/.well-known/openid-configuration"),
            "remove /.well-known",
        ),
        (issuer(ON_CALL, session="8d"), "between 1s and 7d"),
        (issuer(ON_CALL, name="drill"), "reserved"),
        (issuer(ON_CALL, caFile="missing.pem"), "missing.pem"),
    ],
)
def test_a_bad_issuer_is_refused(tmp_path: Path, document: Data, reason: str) -> None:
    with pytest.raises(PolicyError, match=reason):
        loaded(tmp_path, document, STATIC)


def test_validate_warns_of_what_would_lock_people_out_or_let_strangers_in(tmp_path: Path) -> None:
    by_id = issuer(grant("viewer", repository_id=4711), name="github", url=GITHUB)
    assert warnings_of(tmp_path, issuer(ON_CALL), by_id, STATIC) == []
    viewer = user_document("reader", "another", role="viewer")
    dns = [{"name": "*.example.test"}]
    own = application(
        "keycloak",
        workloads=[{"kind": "Deployment", "namespace": "id", "name": "id"}],
        dns=dns,
        onShortage="partial",
        placement=[{"domain": "fleet"}],
    )
    for documents, reason in (
        ((issuer(ON_CALL), viewer), "no User is a responder"),
        ((issuer(ON_CALL), own, STATIC), "belongs to application keycloak"),
        ((issuer(grant("viewer", repository="acme/shop"), url=GITHUB), STATIC), "a stranger can take a name"),
        ((issuer(grant("admin", "shpo", groups="a")), STATIC), "shpo"),
        ((issuer(ON_CALL, keysFile="fleet.yaml"), STATIC), "not a JSON Web Key Set"),
    ):
        assert [sentence for sentence in warnings_of(tmp_path, *documents) if reason in sentence], reason


@pytest.mark.parametrize(
    ("url", "strangers", "own"),
    [
        (GITLAB, {"ref": "main", "ref_protected": True, "environment": "production"}, {"project_id": 4711}),
        ("https://GitLab.com:443/", {"project_path": "*"}, {"namespace_id": 7}),
        (GITHUB, {"sub": "repo:*"}, {"repository_id": 4711}),
        (GITHUB, {"repository_owner": ""}, {"repository_id": 4711}),
        ("https://agent.buildkite.com", {"pipeline_slug": "deploy"}, {"organization_id": "0184"}),
        (
            "https://app.terraform.io",
            {"terraform_workspace_name": "prod"},
            {"terraform_workspace_id": "ws-1"},
        ),
        ("https://accounts.google.com", {"email_verified": True}, {"hd": "example.test"}),
    ],
)
def test_a_grant_at_a_shared_issuer_must_name_its_owner(
    tmp_path: Path, url: str, strangers: Data, own: Data
) -> None:
    """The claims are given as verified, so no provider is contacted."""
    now, token = datetime.now(UTC), {"sub": "somebody", **strangers}
    stored = loaded(tmp_path, issuer(grant("admin", **strangers), url=url), STATIC)
    assert "gives no role" in "".join(warning.sentence for warning in stored.warnings)
    refuse_added_open_grants(stored.open_grants, stored.policy.issuers)
    with pytest.raises(PolicyError, match=r"more\.yaml:.*grants.*needs `"):
        validate(Place(state=tmp_path / "state", policies=tmp_path), live=False, output=Format.TABLE)
    with pytest.raises(BadToken, match="gives no role"):
        identity_of(stored.policy.issuers[0], token, now)

    named = loaded(tmp_path, issuer(grant("admin", **strangers | own), url=url), STATIC)
    assert named.open_grants == {}
    identity = identity_of(named.policy.issuers[0], token | own, now)
    assert users_of(identity, named.policy.issuers, now)[0].role == "admin"
    with pytest.raises(BadToken, match="gives no role"):  # a session from before the upgrade
        users_of(identity, stored.policy.issuers, now)


@pytest.mark.parametrize("url", ["https://gitlab.example.test", "https://oidc.vercel.com/acme"])
def test_an_issuer_of_ones_own_needs_no_project(tmp_path: Path, url: str) -> None:
    assert warnings_of(tmp_path, issuer(grant("admin", environment="production"), url=url), STATIC) == []


def test_a_rollback_restores_no_grant(tmp_path: Path) -> None:
    earlier = bundle_of(loaded(tmp_path, issuer(ON_CALL, grant("admin", groups="/gone"))), tmp_path, b"key")
    current = loaded(tmp_path, issuer(ON_CALL, deny=["ada"]))
    restored = load_bundle(rolled_back(earlier, bundle_of(current, tmp_path, b"key")))
    assert restored.policy.issuers == current.policy.issuers


def test_a_pushed_issuer_reads_no_file_outside_the_secrets(tmp_path: Path) -> None:
    bundle = bundle_of(loaded(tmp_path, issuer(ON_CALL, keysFile="../session.key")), tmp_path, b"key")
    with pytest.raises(PolicyError, match=r"session\.key, which is outside"):
        load_bundle(bundle, Confinement(secrets=str(tmp_path)))


@pytest.mark.parametrize("document", [issuer(ON_CALL), STATIC])
def test_a_push_waits_for_older_controllers(tmp_path: Path, document: Data) -> None:
    older = SimpleNamespace(name="west", reads_issuers=False)
    commands: Any = SimpleNamespace(_context=SimpleNamespace(controllers=lambda: [older]))
    with pytest.raises(UsageError, match="upgrade west first"):
        PolicyCommands._check_sign_on(
            commands, loaded(tmp_path, document).policy, api.Pushing(bundle={}, base=0)
        )


def test_install_makes_one_key_keeps_it_and_finishes_an_interrupted_replacement() -> None:
    key = _session_key([{"token": b"of an earlier release"}], renew=False)
    assert _session_key([{"session.key": key}, {}], renew=False) == key
    new_key = _session_key([{"session.key": key}], renew=True)
    assert new_key != key
    assert _session_key([{"session.key": new_key}, {"session.key": key}], renew=False) != key
