"""Carries out `failover user add`: writes a User document into the policies, and a client file to hand over."""

import os
import re
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from failover.cli import exit_codes, render
from failover.cli.client.client_file import address_problem
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.git_secrets import ignore_file
from failover.cli.membership.files import write_atomically
from failover.model.user import Role, User
from failover.policy import load
from failover.policy.certificates import read_certificates
from failover.policy.fields import NAME_PATTERN, parse_duration, quote_value
from failover.policy.lint.known_names import describe_unknown_name
from failover.policy.user_document import parse_moment
from failover.policy.yaml_edits import set_fields
from failover.policy.yaml_writer import block_yaml
from failover.web.new_user import client_file_text, user_document
from failover.web.tokens import new_token, token_digest


def add_user(
    place: Place,
    name: str,
    *,
    role: Role | None,
    controllers: Sequence[str],
    ca_file: Path | None,
    applications: Sequence[str],
    expires: str,
    rotate: bool,
    out: Path | None,
    break_glass: bool = False,
) -> None:
    """Add a user, or give one a new token. Addresses and CA default to those in the caller's client file. Raises Stop,
    PolicyError.
    """
    loaded, own = load(place.policies, elsewhere=True), place.remote
    policy, texts = loaded.policy, dict(loaded.texts)
    controllers = controllers or (own.controllers if own else ())
    known = next((one for one in policy.users if one.name == name), None)
    file = place.policies / f"user-{name}.yaml"
    if problem := _usage_problem(name, known, role=role, controllers=controllers, rotate=rotate):
        raise Stop(exit_codes.USAGE, problem)
    names = [str(one.name) for one in policy.applications]
    for wrong in sorted(set(applications) - set(names)):
        raise Stop(exit_codes.USAGE, describe_unknown_name("application", wrong, names))
    token, out = new_token(), out or Path(f"{name}.config")
    ca = read_certificates(str(ca_file)) if ca_file else own.ca if own else ""
    spec: dict[str, Any] = {
        "role": role and role.value,
        "applications": list(applications),
        "expires": expires and _expiry(expires),
        "issued": expires and datetime.now(UTC).isoformat(timespec="seconds"),
        "breakGlass": break_glass,
    }
    document = user_document(name, token, **spec)
    keeps_token = known is not None and not known.has_expired(datetime.now(UTC))
    if known is not None and keeps_token:
        document["spec"]["tokenSHA256"] = [known.token_sha256[-1], token_digest(token)]
    if known is not None:
        role, file = role or known.role, Path(set_fields(texts, "User", name, document["spec"]))
    _create(out, client_file_text(policy.fleet.name, controllers, token, ca=ca), 0o600)
    try:
        if known is None:
            _create(file, block_yaml(document), 0o644)
        else:
            write_atomically(file, texts[str(file)])
    except Stop, OSError:
        out.unlink()
        raise
    ignore_file(out)
    render.line(
        f"{file}: {name}, {role and role.value}{'; remove its first digest once the new token is in use' if keeps_token else ''}"
    )
    render.line(
        f"{out}: this client file contains the user's token. Give the file to the user, and keep no copy"
    )
    if place.is_pushed:
        render.paragraph("run `failover policy push` to apply the change")


def _expiry(text: str) -> str:
    """Returns a date as written, or the time at which a duration from now ends. Raises Stop."""
    with suppress(ValueError):
        parse_moment(text)
        return text
    with suppress(ValueError):
        if (seconds := parse_duration(text)) >= 1:
            return (datetime.now(UTC) + timedelta(seconds=seconds)).isoformat(timespec="seconds")
    raise Stop(
        exit_codes.USAGE,
        f"--expires: {quote_value(text)} is not a valid date, or a duration from 1s to 366d; "
        "write 30d, 2030-01-31, or 2030-01-31T18:00:00Z",
    )


def _usage_problem(
    name: str,
    known: User | None,
    *,
    role: Role | None,
    controllers: Sequence[str],
    rotate: bool,
) -> str:
    if not re.fullmatch(NAME_PATTERN, name) or name == "automation":
        return (
            f"{name!r} is not a valid user name: use lower-case letters, digits, - and . "
            "(at most 63 characters); `automation` is reserved"
        )
    if known is not None and not rotate:
        return f"there is a user {name} already; --rotate gives it a second token"
    if rotate and known is None:
        return f"there is no user {name}, so --rotate has no token to add to"
    if role is None and not rotate:
        return "--role is needed: viewer, responder or admin"
    if not controllers:
        return "--controller is needed: the address of each controller, such as https://east.example.net:7443"
    return next(filter(None, map(address_problem, controllers)), "")


def _create(file: Path, text: str, mode: int) -> None:
    try:
        with os.fdopen(os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "w") as out:
            out.write(text)
    except OSError as error:
        raise Stop(exit_codes.ERROR, f"{file} cannot be written: {error.strerror}") from None
