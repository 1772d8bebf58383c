"""A session and the stored Issuers, as an earlier release has written them, still give their role."""

import json
from datetime import UTC, datetime
from pathlib import Path

import msgspec

from failover.model.issuer import Issuer, users_of
from failover.web.sessions import SessionKey

STORED = json.loads((Path(__file__).parent / "sign-on/session.json").read_text())


def test_an_upgrade_ends_no_session(tmp_path: Path) -> None:
    (tmp_path / "key").write_text(STORED["public_key"])
    identity = SessionKey(tmp_path / "key").identity_in(STORED["session"], "prod")
    (user,) = users_of(
        identity, msgspec.convert(STORED["issuers"], list[Issuer]), datetime(2027, 1, 5, 23, tzinfo=UTC)
    )
    assert (user.name, user.role, user.applications) == ("company/ada", "admin", ("shop",))
