"""Reads a client context from environment variables, for pipelines that have no client file."""

from collections.abc import Iterator, Mapping
from pathlib import Path

from failover.cli import exit_codes
from failover.cli.client.client_file import ClientContext, address_problem, is_token
from failover.cli.exit_codes import Stop

CONTROLLERS, FLEET = "FAILOVER_CONTROLLERS", "FAILOVER_FLEET"
CA, CA_FILE = "FAILOVER_CA", "FAILOVER_CA_FILE"
SERVER_NAME = "FAILOVER_TLS_SERVER_NAME"
TOKEN = "FAILOVER_TOKEN"  # noqa: S105 - the name of a variable
ID_TOKEN, ID_TOKEN_FILE = "FAILOVER_ID_TOKEN", "FAILOVER_ID_TOKEN_FILE"
GITHUB_AUDIENCE = "FAILOVER_GITHUB_AUDIENCE"
PROOFS = (TOKEN, ID_TOKEN, ID_TOKEN_FILE, GITHUB_AUDIENCE)


def context_from(environment: Mapping[str, str]) -> ClientContext:
    """Build the connection settings (controller addresses, CA and token) from the environment.

    Raises Stop, naming every variable that is missing or wrong. It quotes no value, because any of them may hold the token.
    """
    given = {
        name: environment[name].strip()
        for name in (CONTROLLERS, CA, CA_FILE, *PROOFS, FLEET, SERVER_NAME)
        if name in environment
    }
    urls = tuple(dict.fromkeys(given.get(CONTROLLERS, "").replace(",", " ").split()))
    if problems := list(_problems(given, urls)):
        raise _environment_error("; ".join(problems))
    return ClientContext(
        name=f"${CONTROLLERS}",
        controllers=urls,
        token=given.get(TOKEN, ""),
        id_token=given.get(ID_TOKEN, ""),
        id_token_file=given.get(ID_TOKEN_FILE, ""),
        github_audience=given.get(GITHUB_AUDIENCE, ""),
        ca=_certificates(given),
        fleet=given.get(FLEET, ""),
        server_name=given.get(SERVER_NAME, ""),
        ca_source=f"${CA if CA in given else CA_FILE}",
    )


def _problems(given: Mapping[str, str], urls: tuple[str, ...]) -> Iterator[str]:
    yield from (f"${name} is empty" for name, value in given.items() if not value)
    if CONTROLLERS not in given:
        yield f"${CONTROLLERS} is not set"
    proofs = [f"${name}" for name in PROOFS if name in given]
    if not proofs:
        yield f"${TOKEN} is not set, nor is ${ID_TOKEN}, ${ID_TOKEN_FILE} or ${GITHUB_AUDIENCE}"
    if proofs[1:]:
        yield f"set only one of {' and '.join(proofs)}"
    if (CA in given) == (CA_FILE in given):
        yield f"set exactly one of ${CA} and ${CA_FILE}"
    if given.get(CONTROLLERS) and (not urls or any(map(address_problem, urls))):
        yield f"${CONTROLLERS} must list addresses as https://HOST:PORT, separated by commas or spaces"
    if given.get(TOKEN) and not is_token(given[TOKEN]):
        yield f"${TOKEN} must be printable ASCII without spaces"


def _certificates(given: Mapping[str, str]) -> str:
    if CA in given:
        return given[CA]
    try:
        text = Path(given[CA_FILE]).read_text(encoding="utf-8-sig", errors="replace")
    except OSError as error:
        raise _environment_error(f"the file named by ${CA_FILE} cannot be read: {error.strerror}") from None
    if not text:
        raise _environment_error(f"the file named by ${CA_FILE} is empty")
    return text


def _environment_error(why: str) -> Stop:
    return Stop(
        exit_codes.USAGE,
        f"invalid controller settings in the environment variables: {why}. See docs/guides/remote.md",
    )
