"""Carries out `failover login`, `logout` and `whoami`, and `dashboard --open`."""

import os
import sys
import webbrowser
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from failover.cli import exit_codes, render
from failover.cli.client.client_file import (
    ClientContext,
    address_problem,
    edited_client_file,
    find_context,
    has_static_token,
    parse_context,
    read_client_file,
)
from failover.cli.client.device_flow import ask_person
from failover.cli.client.remote import Remote, remote_of
from failover.cli.client.sign_in import ask_any_controller, exchange, read_id_token
from failover.cli.directories import (
    CONTEXT_VARIABLE,
    Place,
    actor,
    client_files,
    environment_context,
    folder_fleet,
)
from failover.cli.exit_codes import Stop
from failover.cli.git_secrets import ignore_file
from failover.cli.membership.files import write_private
from failover.cli.suggestions import no_such
from failover.model import api, api_answers
from failover.model.text import one_line
from failover.policy.certificates import read_certificates
from failover.policy.endpoints import url_problem

Entry = dict[str, Any]
"""A context as the client file has it."""
LOGIN_SUFFIX = "-login"


def login(controllers: Sequence[str], ca_file: Path | None, issuer: str, id_token_file: Path | None) -> None:
    """Signs in, and saves the session in the client file. Raises Stop, LocalFault."""
    file, entry = _new_entry(controllers, ca_file) if controllers else _chosen_entry()
    if ca_file and not controllers:
        raise Stop(exit_codes.USAGE, "--ca-file needs --controller")
    context = parse_context(file, entry, needs_token=False)
    if os.path.lexists(file):
        read_client_file(file, whole=True)  # before a person is sent to the browser
    id_token = read_id_token(id_token_file) if id_token_file else ask_person(_provider(context, issuer))
    signed_in = exchange(context, id_token)
    remote = Remote(replace(context, token=signed_in["session"]))
    hello = remote.hello
    name = os.environ.get(CONTEXT_VARIABLE) or signed_in["fleet"] if controllers else entry.get("name")
    entry = {**entry, "name": name, "fleet": signed_in["fleet"], "token": signed_in["session"]}
    name = _save_session(file, entry)
    _show_access(hello)
    render.line(f"The session is in {file}, whose current context is now {name}.")
    accepting = remote.answering()
    if silent := [url for url in context.controllers if url not in accepting]:
        render.print_message(
            f"warning: {', '.join(silent)} did not answer, or did not accept the session. All "
            "controllers need the same session key"
        )


def _new_entry(controllers: Sequence[str], ca_file: Path | None) -> tuple[Path, Entry]:
    if problem := next(filter(None, map(address_problem, controllers)), ""):
        raise Stop(exit_codes.USAGE, problem)
    entry: Entry = {"name": "--controller", "controllers": list(dict.fromkeys(controllers))}
    return client_files()[0], entry | ({"ca": read_certificates(str(ca_file))} if ca_file else {})


def _chosen_entry() -> tuple[Path, Entry]:
    if environment_context() is not None:
        raise Stop(
            exit_codes.USAGE,
            "the environment's variables replace the client file, so there is no session to keep",
        )
    if not any(map(os.path.lexists, files := client_files())):
        raise Stop(
            exit_codes.USAGE,
            f"there is no client file {files[0]}: run `failover login --controller URL --ca-file FILE`, with the "
            "address of each controller",
        )
    fleet = folder_fleet()
    return find_context(files, os.environ.get(CONTEXT_VARIABLE, ""), fleet.name if fleet else "")


def _provider(context: ClientContext, name: str) -> api_answers.LoginIssuer:
    listed: api_answers.LoginIssuers = ask_any_controller(context, api.ISSUERS, api.Nothing())
    providers = {provider["name"]: provider for provider in listed["issuers"]}
    if not providers:
        raise Stop(
            exit_codes.ERROR,
            "the fleet's policy has no Issuer at which people sign in: see docs/guides/sign-on.md",
        )
    if not name and len(providers) > 1:
        raise Stop(exit_codes.USAGE, f"choose a provider with --issuer: {', '.join(providers)}")
    if (name := name or next(iter(providers))) not in providers:
        raise Stop(exit_codes.USAGE, no_such("issuer", name, list(providers)))
    return providers[name]


def _save_session(file: Path, entry: Entry) -> str:
    """Returns the context's name. A static token is never replaced, because it may be the way in during an outage."""
    contexts = read_client_file(file)["contexts"] if os.path.lexists(file) else []
    name = str(entry["name"] or entry["fleet"])
    while any(str(other.get("name")) == name and has_static_token(other) for other in contexts):
        name += LOGIN_SUFFIX
    saved = {key: value for key, value in entry.items() if key != "tokenFile"} | {"name": name}

    def change(data: dict[str, Any]) -> None:
        names = [str(other.get("name")) for other in data["contexts"]]
        at = names.index(name) if name in names else len(names)
        data["contexts"][at : at + 1] = [saved]
        data["currentContext"] = name

    _edit(file, change)
    ignore_file(file)
    return name


def _edit(file: Path, change: Callable[[dict[str, Any]], object]) -> None:
    try:
        write_private(file, edited_client_file(file, change))
    except OSError as error:
        raise Stop(exit_codes.ERROR, f"{file} cannot be written: {error.strerror}") from None


def logout() -> None:
    """Removes the session from the client file. Raises Stop, LocalFault."""
    file, chosen = _chosen_entry()
    if has_static_token(chosen) or not chosen.get("token"):
        render.line(f"Context {chosen.get('name')} has no session.")
        return
    contexts = read_client_file(file)["contexts"]
    _edit(file, lambda data: data["contexts"][contexts.index(chosen)].pop("token"))
    render.line(f"The session is removed from {file}. A copy of it would work until it expires.")
    if static := [str(entry.get("name")) for entry in contexts if has_static_token(entry)]:
        render.line(f"To use a static token, pass --context with one of: {', '.join(static)}")


def whoami(place: Place, output: render.Format) -> None:
    if place.remote is None:
        if not render.data({"user": actor(), "grants": [{"role": "admin", "applications": []}]}, output):
            render.line(
                f"You are {actor()}. Commands on the state directory {place.state} need no "
                "token, and no role limits them."
            )
        return
    hello = remote_of(place.remote).hello
    answer = {
        "fleet": hello["fleet"],
        "user": hello["user"],
        "grants": _grants(hello),
        "expires": hello.get("expires"),
    }
    if not render.data(answer | {"identity": hello.get("identity")}, output):
        _show_access(hello)


def _grants(hello: api_answers.Hello) -> list[api_answers.GrantedRole]:
    return hello.get("grants") or [{"role": hello["role"], "applications": hello["applications"]}]


def _show_access(hello: api_answers.Hello) -> None:
    facts = [("User", hello["user"]), ("Fleet", hello["fleet"])]
    facts += (
        ("Role", f"{grant['role']} of {', '.join(grant['applications']) or 'the whole fleet'}")
        for grant in _grants(hello)
    )
    if identity := hello.get("identity"):
        facts += [("Issuer", identity["url"]), ("Subject", identity["subject"])]
        facts += (("Claim", f"{name}: {value}") for name, value in identity["claims"])
    if expires := hello.get("expires"):
        facts.append(("Expires", f"{datetime.fromtimestamp(expires, UTC):%Y-%m-%d %H:%M} UTC"))
    for label, value in facts:
        render.line(f"{label + ':':9}{one_line(value)}")


def open_live_page(place: Place, url: str) -> None:
    """Prints a link that opens the live page once, and hands it to the browser. `url`: the page's address, if given."""
    if place.remote is None:
        raise Stop(
            exit_codes.USAGE,
            "--open needs a client file. On a controller's machine, run `failover dashboard`",
        )
    answer: api_answers.LivePage = remote_of(place.remote).call(api.LIVE_PAGE, api.Nothing())
    if not (url := url or answer["url"]):
        raise Stop(
            exit_codes.USAGE,
            "the controller does not know the live page's address: pass --url, or set the Fleet's `dashboardUrl`",
        )
    if problem := url_problem(url):
        raise Stop(exit_codes.USAGE, f"the live page's address {problem}")
    link = f"{url.rstrip('/')}/open?{urlencode({'ticket': answer['ticket']})}"
    render.print_message(f"This link opens the live page once, within {api.TICKET_S // 60} minutes:")
    render.line(link)
    # Without a display, Python would start a text browser, which uses up the link.
    if sys.stdout.isatty() and (
        sys.platform == "darwin" or os.environ.keys() & {"DISPLAY", "WAYLAND_DISPLAY", "BROWSER"}
    ):
        webbrowser.open(link)
