"""Decides, from options and environment variables, which fleet and policy directory a command uses. The result is a `Place`.

A command either works on a state directory on this machine, or talks to remote controllers. Their addresses, CA and token form
a context, which comes from a client file (similar to a kubeconfig) or from environment variables.
"""

import os
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from failover.cli import advice, exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.own_fleet import (
    OtherFleet,
    OwnFleet,
    claim_state,
    default_state,
    first_state,
    fleet_in,
    refuse_foreign_state,
    works_from_here,
)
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
    may overrule a controller that does not answer. `fleet`: the fleet of the policy folder, if there is one.
    """

    state: Path
    policies: Path
    take_over: bool = False
    remote: ClientContext | None = None
    named: bool = False
    fleet: OwnFleet | None = None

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


def place_of(
    state: Path | None, policies: Path | None = None, take_over: bool = False, *, only_reads: bool = False
) -> Place:
    """Choose between local state and remote controllers for a command. Raises Stop if they are not the folder's fleet.

    The precedence is `--state`, `--context`, `CLIENT_VARIABLES` or `$FAILOVER_CONFIG`, `$FAILOVER_STATE`, the default client
    file. `only_reads`: with `--context` or `--state`, the command may look at another fleet than the folder's.
    """
    looks_elsewhere = only_reads and (state is not None or advice.was_given("--context"))
    # A named folder may have no Fleet, such as the empty one of `policy get`. Then the working folder decides.
    fleet = None if looks_elsewhere else folder_fleet(policies) or folder_fleet()
    place = _place_with(state, policies, fleet)
    remote = None if state is not None else chosen_context(place.fleet)
    if remote is not None and take_over:
        raise Stop(
            exit_codes.USAGE,
            "--take-over works only on a controller's machine, with --state: a remote client cannot take over as leader",
        )
    if remote is None and place.fleet is not None:
        refuse_foreign_state(place.state, place.fleet, is_named=_names_state(state), uses_store=True)
    return replace(place, take_over=take_over, remote=remote)


def place_of_files(state: Path | None, policies: Path | None) -> Place:
    """Like `place_of`, for a command that can work with the policy files alone. It ignores another fleet's controllers."""
    try:
        return place_of(state, policies)
    except OtherFleet:
        fleet = folder_fleet(policies)
        return replace(_place_with(state, policies, fleet), state=default_state(fleet, is_new=True))


def local_place(state: Path | None, policies: Path | None) -> Place:
    """Return a `Place` that uses this machine's files, ignoring any client file. Raises Stop if they are another fleet's."""
    place = _place_with(state, policies, folder_fleet(policies))
    if place.fleet is not None:
        refuse_foreign_state(place.state, place.fleet, is_named=_names_state(state), uses_store=False)
    return place


def place_of_controller(state: Path | None, policies: Path | None) -> Place:
    """The `Place` of `failover run`, whose state directory is then recorded as its fleet's. Raises Stop."""
    place = _place_with(state, policies, folder_fleet(policies))
    # A controller that takes its policy from the store it was given has nothing to do with the working folder.
    if place.fleet is not None and (place.has_folder or not _names_state(state)):
        refuse_foreign_state(place.state, place.fleet, is_named=_names_state(state), uses_store=True)
        claim_state(place.state, place.fleet)
    return place


def place_of_new_fleet(place: Place, name: str) -> Place:
    """Where `init` keeps the files of the fleet that it creates. Raises Stop."""
    fleet = OwnFleet(name, place.policies.resolve())
    is_named = _names_state(None) or place.state != first_state()
    state = place.state if is_named else default_state(fleet, is_new=True)
    refuse_foreign_state(state, fleet, is_named=is_named, uses_store=False)
    return replace(place, state=state, fleet=fleet)


def _place_with(state: Path | None, policies: Path | None, fleet: OwnFleet | None) -> Place:
    return Place(
        state=state or Path(os.environ.get(STATE_VARIABLE, "") or default_state(fleet)),
        policies=policy_directory(policies),
        named=policies is not None,
        fleet=fleet,
    )


def _names_state(option: Path | None) -> bool:
    return option is not None or bool(os.environ.get(STATE_VARIABLE))


def folder_fleet(policies: Path | None = None) -> OwnFleet | None:
    """The fleet of the policy folder that the command names, that it is run beside, or that it is run in."""
    folder = policy_directory(policies)
    if str(folder) not in ("policies", "store:"):
        fleet = fleet_in(folder)
        if policies is None:
            _refuse_leftover_variable(fleet)
        return fleet
    return _working_fleet()


def _refuse_leftover_variable(named: OwnFleet | None) -> None:
    """A shell that was set up for one fleet, such as the lab, must not act on that one from another fleet's folder."""
    if named is not None and (here := _working_fleet()) is not None and here.name != named.name:
        raise OtherFleet(
            f"{here}, but ${POLICIES_VARIABLE} leads to fleet {named.name}.\n"
            f"  For fleet {here.name}, run `unset {POLICIES_VARIABLE} {STATE_VARIABLE}`. For fleet {named.name}, leave this folder"
        )


def _working_fleet() -> OwnFleet | None:
    if os.path.lexists("policies") or not os.path.lexists("fleet.yaml"):
        return fleet_in(Path("policies"))
    return fleet_in(Path())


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


def chosen_context(fleet: OwnFleet | None = None) -> ClientContext | None:
    """Return the selected client context, or None to work on local state. Raises Stop, LocalFault.

    With `fleet`, a context for it is preferred to the current one, and the result reaches no other fleet.
    """
    if (context := environment_context()) is not None:
        return only_for(fleet, context)
    name = os.environ.get(CONTEXT_VARIABLE, "")
    is_chosen = name or os.environ.get(CONFIG_VARIABLE, "").strip(":")
    if not is_chosen and (os.environ.get(STATE_VARIABLE) or not os.path.exists(default_client_file())):  # noqa: PTH110 - it never raises
        return None
    from failover.cli.client.client_file import find_context, parse_context

    file, entry = find_context(client_files(), name, fleet.name if fleet else "")
    if fleet is not None and entry.get("fleet") and str(entry["fleet"]) != fleet.name:
        if not is_chosen and works_from_here(default_state(fleet), fleet):
            return None
        return only_for(fleet, parse_context(file, entry, needs_token=False))
    return only_for(fleet, parse_context(file, entry))


def only_for(fleet: OwnFleet | None, context: ClientContext) -> ClientContext:
    """Raises Stop if the context is for another fleet. If it names none, only controllers of this fleet will be accepted."""
    if fleet is None or context.fleet == fleet.name:
        return context
    if not context.fleet:
        return replace(context, fleet=fleet.name, fleet_source=f"the policy in {fleet.folder}")
    raise OtherFleet(
        f"{fleet}, but context {context.name} leads to fleet {context.fleet}.\n"
        f"  For fleet {fleet.name}, choose one of its contexts with --context or ${CONFIG_VARIABLE}. For fleet "
        f"{context.fleet}, run the command in another folder"
    )


def client_files() -> list[Path]:
    """The files in `$FAILOVER_CONFIG`, or else the default one."""
    return [Path(name) for name in os.environ.get(CONFIG_VARIABLE, "").split(":") if name] or [
        default_client_file()
    ]


def default_client_file() -> Path:
    return Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config") / "failover" / "config.yaml"


def state_directory(option: Path | None) -> Path:
    """The option, else `$FAILOVER_STATE`, else the default for the folder's fleet."""
    return _place_with(option, None, folder_fleet()).state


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
