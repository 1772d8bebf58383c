"""Decides, from options and environment variables, which fleet and policy directory a command uses. The result is a `Place`.

A command either works on a state directory on this machine, or talks to remote controllers. Their addresses, CA and token form
a context, which comes from a client file (similar to a kubeconfig) or from environment variables.
"""

import os
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.file_presence import is_present
from failover.store.reader import open_reader
from failover.store.schema import CONFINEMENT_FILE

if TYPE_CHECKING:
    from failover.cli.client.client_file import ClientContext
    from failover.model.ports import StoreReader

STATE_VARIABLE = "FAILOVER_STATE"
POLICIES_VARIABLE = "FAILOVER_POLICIES"
CONFIG_VARIABLE, CONTEXT_VARIABLE = "FAILOVER_CONFIG", "FAILOVER_CONTEXT"
CLIENT_VARIABLES = (
    *("FAILOVER_CONTROLLERS", "FAILOVER_TOKEN", "FAILOVER_CA", "FAILOVER_FLEET"),
    *("FAILOVER_ID_TOKEN", "FAILOVER_ID_TOKEN_FILE", "FAILOVER_GITHUB_AUDIENCE"),
)
"""If any of these is set, even to "", the connection settings come from the environment.

`FAILOVER_CA_FILE` is not listed, because a vantage reads it too.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """Where a command finds its state and policy.

    `remote`: the controllers to use instead of the state directory. `named`: `--policies` was given. `take_over`: the command
    may overrule a controller that does not answer.
    """

    state: Path
    policies: Path
    take_over: bool = False
    remote: ClientContext | None = None
    named: bool = False

    @property
    def has_folder(self) -> bool:
        """Whether the policy directory exists, or was given with `--policies`."""
        return str(self.policies) != "store:" and (self.named or is_present(self.policies))

    @property
    def is_pushed(self) -> bool:
        """Whether the active policy comes from the store or a remote controller, rather than this folder."""
        return self.remote is not None or is_present(self.state / CONFINEMENT_FILE)

    def reader(self, *, patient: bool = False) -> StoreReader:
        """Open the store for reading. `patient`: a remote reader waits for a new leader. Raises NoStore."""
        if self.remote is None:
            return open_reader(self.state)
        from failover.cli.client.remote import remote_of
        from failover.cli.client.remote_reader import RemoteReader

        return RemoteReader(remote_of(self.remote), patient=patient)


def place_of(state: Path | None, policies: Path | None = None, take_over: bool = False) -> Place:
    """Choose between local state and remote controllers for a command.

    The precedence is `--state`, `--context`, `CLIENT_VARIABLES` or `$FAILOVER_CONFIG`, `$FAILOVER_STATE`, the default client
    file.
    """
    remote = None if state is not None else chosen_context()
    if remote is not None and take_over:
        raise Stop(
            exit_codes.USAGE,
            "--take-over works only on a controller's machine, with --state: a remote client cannot take over as leader",
        )
    return replace(local_place(state, policies), take_over=take_over, remote=remote)


def local_place(state: Path | None, policies: Path | None) -> Place:
    """Return a `Place` that uses this machine's files, ignoring any client file."""
    return Place(
        state=state_directory(state), policies=policy_directory(policies), named=policies is not None
    )


def environment_context() -> ClientContext | None:
    """Build a context from `CLIENT_VARIABLES`. Returns None if none is set, or if the user named a context. Raises Stop."""
    given = [name for name in CLIENT_VARIABLES if name in os.environ]
    if not given or os.environ.get(CONTEXT_VARIABLE):
        return None
    if os.environ.get(CONFIG_VARIABLE):
        raise Stop(
            exit_codes.USAGE,
            f"${given[0]} and ${CONFIG_VARIABLE} are both set: unset one, or choose "
            "a context of the client file with --context",
        )
    from failover.cli.client.environment import context_from

    return context_from(os.environ)


def chosen_context() -> ClientContext | None:
    """Return the selected client context, or None to work on local state. Raises Stop, LocalFault."""
    if (context := environment_context()) is not None:
        return context
    name = os.environ.get(CONTEXT_VARIABLE, "")
    is_chosen = name or os.environ.get(CONFIG_VARIABLE, "").strip(":")
    if not is_chosen and (os.environ.get(STATE_VARIABLE) or not os.path.exists(default_client_file())):  # noqa: PTH110 - it never raises
        return None
    from failover.cli.client.client_file import read_context

    return read_context(client_files(), name)


def client_files() -> list[Path]:
    """The files in `$FAILOVER_CONFIG`, or else the default one."""
    return [Path(name) for name in os.environ.get(CONFIG_VARIABLE, "").split(":") if name] or [
        default_client_file()
    ]


def default_client_file() -> Path:
    return Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config") / "failover" / "config.yaml"


def default_state() -> Path:
    """`$XDG_STATE_HOME/failover`, usually `~/.local/state/failover`."""
    base = os.environ.get("XDG_STATE_HOME", "")
    return (Path(base) if base else Path.home() / ".local" / "state") / "failover"


def state_directory(option: Path | None) -> Path:
    """The option, else `$FAILOVER_STATE`, else the default."""
    return option or Path(os.environ.get(STATE_VARIABLE, "") or default_state())


def policy_directory(option: Path | None) -> Path:
    """The option, else `$FAILOVER_POLICIES`, else `./policies`."""
    return option or Path(os.environ.get(POLICIES_VARIABLE, "") or "policies")


def actor() -> str:
    """Return the current user as `user@host`."""
    import getpass
    import socket

    user = os.environ.get("SUDO_USER") or getpass.getuser()
    return f"{user}@{socket.gethostname()}"


def own_kubeconfig(option: str) -> str:
    """Find the user's kubeconfig as kubectl does. Empty entries and empty files in a list are ignored."""
    from failover.policy.path_lists import split_path_list

    text = option or os.environ.get("KUBECONFIG", "").strip(":") or str(Path.home() / ".kube" / "config")
    if ":" not in text:
        return text
    names = [
        name for one in split_path_list(text) for name in ([one] if Path(one).is_file() else one.split(":"))
    ]
    paths = [Path(name).expanduser().absolute() for name in names if name]
    return ":".join(str(path) for path in paths if path.is_file() and path.stat().st_size) or text
