"""Sets up access to an installation: the user's client file, the first admin, and files for external vantages."""

import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from failover.cli import exit_codes, render
from failover.cli.client.client_file import (
    ClientContext,
    edited_client_file,
    has_static_token,
    read_client_file,
    read_context,
)
from failover.cli.directories import client_files
from failover.cli.exit_codes import Stop
from failover.cli.git_secrets import ignore_file
from failover.cli.install.files import PROBE_SECRETS, probe_file_names
from failover.cli.membership.files import read_text_of, write_atomically, write_private
from failover.model.policy import Policy
from failover.policy.fields import NAME_PATTERN
from failover.policy.yaml_writer import block_yaml
from failover.shipped import SYSTEMD
from failover.web.credentials import read_token
from failover.web.new_user import user_document
from failover.web.tokens import find_user_by_token, new_token


class ClientFile:
    """The client file with a context for this fleet, or else the first file. `context`: that context, if any."""

    def __init__(self, fleet: str) -> None:
        files = client_files()
        self._fleet, self.path = fleet, files[0]
        self.context: ClientContext | None = None
        for file in (one for one in reversed(files) if one.exists()):
            data = read_client_file(file)
            entries = [
                entry for entry in data["contexts"] if (entry.get("fleet") or entry.get("name")) == fleet
            ]
            # A static token also works with a new session key, and after a restore.
            names = [str(entry.get("name")) for entry in [*filter(has_static_token, entries)] or entries]
            if names:
                chosen = data.get("currentContext")
                self.path, self.context = file, read_context([file], chosen if chosen in names else names[0])

    def write(self, controllers: Sequence[str], ca: str) -> ClientContext:
        """Save the addresses and CA in the fleet's context. A new context gets a new token, and becomes the current one."""
        known = self.context
        if known is not None and (known.controllers, known.ca) == (tuple(controllers), ca):
            return known
        name = known.name if known else self._fleet

        def change(data: dict[str, Any]) -> None:
            nonlocal name
            entry = next((one for one in data["contexts"] if one.get("name") == name), None)
            if known is None or entry is None:
                name = name if entry is None else f"{name}-installed"
                data["contexts"].append(entry := {"name": name, "fleet": self._fleet, "token": new_token()})
                data["currentContext"] = name
            entry.pop("caFile", None)
            entry |= {"controllers": list(controllers), "ca": ca}

        write_private(self.path, edited_client_file(self.path, change))
        ignore_file(self.path)
        self.context = read_context([self.path], name)
        return self.context


def needs_admin(policy: Policy, client: ClientFile, name: str, *, has_store: bool) -> bool:
    """Whether a first admin is to be written. Raises Stop if the person could not use the controllers."""
    if has_store and client.context is None:
        raise Stop(
            exit_codes.ERROR,
            f"fleet {policy.fleet.name} is installed, but {client.path} has no context for it. Nothing was "
            "changed.\n"
            "  Ask an admin for a client file (`failover user add`), and set $FAILOVER_CONFIG to its path. If "
            "all client files are lost, see docs/guides/installation.md",
        )
    user = find_user_by_token(policy.users, client.context.token) if client.context else None
    if has_store or (user is not None and user.owns_policy):
        return False
    if user is not None:
        raise Stop(
            exit_codes.REFUSED,
            f"{client.path} authenticates you as {user.name}, who is not an admin of the whole fleet",
        )
    if any(one.name == name for one in policy.users):
        raise Stop(
            exit_codes.USAGE,
            f"the client file {client.path} has no token of a user in the policy. A new admin {name!r} cannot be "
            "created either, because that user name is taken. Nothing was changed.\n"
            "  Set $FAILOVER_CONFIG to an admin's client file, or add yourself as a new admin with `--admin NAME`.",
        )
    if not re.fullmatch(NAME_PATTERN, name) or name == "automation":
        raise Stop(
            exit_codes.USAGE,
            f"{name!r} cannot be the first admin's name: it is reserved or invalid. Choose another with --admin.",
        )
    return True


def write_admin(policies: Path, name: str, token: str) -> None:
    file = policies / f"user-{name}.yaml"
    # The policy has no user of this name, but a file of this name may hold other documents.
    others = f"{before}\n---\n" if (before := read_text_of(file)) else ""
    write_atomically(file, others + block_yaml(user_document(name, token, role="admin")))


def probe_secret_notices(policy: Policy) -> Iterator[str]:
    """Says which files to copy to the vantages outside the clusters, which `install` cannot reach."""
    outside = [
        one.name
        for one in policy.fleet.vantages
        if not one.controller and str(one.name) not in policy.fleet.region_of
    ]
    if outside and (names := probe_file_names(policy)):
        yield (
            f"Vantage {', '.join(outside)}: keep a current copy of {', '.join(sorted(names))} in its --secrets folder "
            f"({PROBE_SECRETS}), owned by the vantage's user and with mode 0600."
        )


def external_vantage_tokens(policy: Policy, names: Sequence[str]) -> dict[str, str]:
    """Return tokens for vantages not yet in the policy, reusing token files from an interrupted command."""
    known = {str(one.name) for one in policy.fleet.vantages}
    return {
        name: read_token(file) if (file := Path(f"{name}.token")).is_file() else new_token()
        for name in names
        if name not in known
    }


def show_systemd_unit(name: str, client: ClientContext, fleet: str) -> None:
    ca = f"{fleet}-ca.pem"
    write_atomically(Path(ca), client.ca)
    words = [
        f"--name {name}",
        *(f"--controller {url}" for url in client.controllers),
        f"--token-file {name}.token --ca-file {ca}",
        f"--secrets {PROBE_SECRETS}",
    ]
    render.line()
    render.paragraph(
        f"Vantage {name}: on its machine, install failover, create the user `failover`, and copy {name}.token "
        f"and {ca} to /etc/failover, owned by that user. Then enable this systemd unit:"
    )
    render.block(
        (SYSTEMD / "failover-vantage.service")
        .read_text()
        .replace("failover vantage\n", f"failover vantage {' '.join(words)}\n")
    )
