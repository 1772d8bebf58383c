"""Reads what `failover join` must know beyond the local policy folder: from this machine's store, or from the controllers.

The deployed objects and the controllers' active policy tell `join` which permissions it must not revoke. The clusters'
identities let it notice, for example, that a context leads to a cluster that has already joined as `east`.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace

from failover.cli import render
from failover.cli.client.client_file import ClientContext
from failover.cli.directories import Place, chosen_context, environment_context
from failover.cli.exit_codes import Stop
from failover.cli.install.access import ClientFile
from failover.cli.membership.deployed_objects import DeployedObjects, read_deployed
from failover.cli.membership.files import kubeconfig_folder, read_join_notes
from failover.cli.policy_source import policy_of
from failover.controller.storage.persistence import IDENTITIES_KEY
from failover.model.errors import LocalFault, PolicyError
from failover.model.policy import Policy
from failover.policy import LoadResult
from failover.store.reader import has_store


@dataclass(frozen=True, slots=True, kw_only=True)
class FleetState:
    """The fleet's stored state, and where it was read (`store`).

    `pushed`: the controllers' active policy; None if they read the local folder. `identities`: the UID of each cluster in the
    local policy, by name; `accepted` has only those that the store knows.
    `was_read`: False if no store exists or none answered.
    """

    store: Place
    deployed: DeployedObjects = field(default_factory=DeployedObjects)
    pushed: LoadResult | None = None
    identities: Mapping[str, str] = field(default_factory=dict)
    accepted: Mapping[str, str] = field(default_factory=dict)
    was_read: bool = False


def read_fleet_state(
    place: Place, policy: Policy | None, *, installed: bool, again: bool, named_state: bool
) -> FleetState:
    """Read the fleet's state from the local store or from the controllers. Raises Stop.

    `installed`: this machine installed the controllers. `again`: a cluster is rejoining.
    `named_state`: --state was given, so a store there takes precedence over the client file.
    """
    is_local = not installed and named_state and has_store(place.state)
    store = place if policy is None or is_local else replace(place, remote=_controllers_of(policy.fleet.name))
    try:
        state = _read(store, policy)
    except Stop as stop:
        if store.remote is None:
            raise
        if installed and again:
            raise Stop(
                stop.code,
                f"cannot ask the controllers which permissions the deployed objects need: {stop.sentence}\n"
                "  If the controllers are permanently gone, run `failover uninstall --with-data`",
            ) from None
        render.print_message(f"joining without the controllers: {stop.sentence}")
        state = _read(place, policy) if has_store(place.state) else FleetState(store=store)
    noted = {
        file.stem: uid
        for file in kubeconfig_folder(place).glob("*.yaml")
        if (uid := read_join_notes(file).get("uid"))
    }
    members = {str(entry.name) for entry in policy.fleet.clusters} if policy else set()
    known = {**state.accepted, **noted}
    return replace(state, identities={name: uid for name, uid in known.items() if uid and name in members})


def _controllers_of(fleet: str) -> ClientContext | None:
    """The user's context for this fleet. A context that names no fleet is accepted only by controllers of this one."""
    if (context := environment_context()) is not None:
        return replace(context, fleet=fleet)
    context = ClientFile(fleet).context
    with suppress(Stop, LocalFault):  # before the first installation, the client file need not exist
        context = context or chosen_context()
    return replace(context, fleet=fleet) if context and context.fleet in ("", fleet) else None


def _read(store: Place, policy: Policy | None) -> FleetState:
    if store.remote is None and not has_store(store.state):
        return FleetState(store=store)
    pushed = _pushed_policy(store)
    names = {
        one.name for each in (policy, pushed.policy if pushed else None) if each for one in each.applications
    }
    deployed = read_deployed(store, names)
    return FleetState(
        store=store, deployed=deployed, pushed=pushed, accepted=_identities(store), was_read=True
    )


def _pushed_policy(store: Place) -> LoadResult | None:
    try:
        return policy_of(store) if store.is_pushed else None
    except PolicyError:
        if store.remote is not None:
            raise
        return None  # the store waits for its first push


def _identities(store: Place) -> dict[str, str]:
    with store.reader() as reader:
        if store.remote is None:
            return dict(reader.document(IDENTITIES_KEY) or {})
        return {
            one["name"]: one.get("uid", "") for one in (reader.document("status") or {}).get("clusters", ())
        }
