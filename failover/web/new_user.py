"""Builds the User document and the client configuration file for a new user's token."""

from collections.abc import Sequence
from typing import Any

import yaml

from failover.web.tokens import token_digest


def user_document(name: str, token: str, **spec: Any) -> dict[str, Any]:
    """Returns a User document with the token's digest and the non-empty fields of `spec`."""
    fields = {**spec, "tokenSHA256": token_digest(token)}
    spec = {key: value for key, value in fields.items() if value}
    return {"apiVersion": "failover/v1alpha1", "kind": "User", "metadata": {"name": name}, "spec": spec}


class _Dumper(yaml.SafeDumper):
    """Writes a certificate as a block of lines."""


_Dumper.add_representer(
    str,
    lambda dumper, text: dumper.represent_scalar(
        "tag:yaml.org,2002:str", text, "|" if "\n" in text else None
    ),
)


def client_file_text(fleet: str, controllers: Sequence[str], token: str, **more: str) -> str:
    """Returns a client file with one context, named after the fleet. Adds the non-empty fields of `more`."""
    context = {"name": fleet, "fleet": fleet, "controllers": list(controllers), "token": token}
    context |= {key: value for key, value in more.items() if value}
    return client_text({"currentContext": fleet, "contexts": [context]})


def client_text(data: dict[str, Any]) -> str:
    return str(yaml.dump(data, Dumper=_Dumper, sort_keys=False))
