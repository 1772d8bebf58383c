"""Asks the controller for a forecast: by its own policy, or by a folder that is not in force."""

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from failover.cli import render
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.model import api
from failover.store.reader import NoStore

if TYPE_CHECKING:
    from failover.policy.bundle import Bundle


def forecast(place: Place, domains: Sequence[str], *, pairs: bool) -> api.Data:
    """The forecast by the folder that `--policies` names, or else by the active policy. Raises Stop, PolicyError."""
    bundle = _named_folder(place) if place.named and place.has_folder else None
    if bundle is not None:
        render.print_message(f"judging the policy in {place.policies}, which is not the controller's")
    answer = forecast_by(place, bundle, domains, pairs=pairs)
    if answer.get("alone"):
        render.print_message("nothing is automatic until a controller runs: the answers assume one")
    return answer


def forecast_by(
    place: Place, bundle: Bundle | None, domains: Sequence[str] = (), *, pairs: bool = False
) -> api.Data:
    request = api.Surviving(domains=list(domains), pairs=pairs)
    if bundle is not None:  # an older controller refuses a field that it does not know
        request = replace(request, policy=_packed(place, bundle))
    return command(place, api.SURVIVABILITY, request, read_only=True)


def _packed(place: Place, bundle: Bundle) -> api.Data:
    """A forecast goes by what is deployed, so of the manifests it needs only the workloads' names."""
    from failover.cli.policy_source import fetch_policy
    from failover.model.codec import to_plain
    from failover.policy.bundle import only_workload_names

    manifests = tuple(map(only_workload_names, bundle.manifests))
    teams = fetch_policy(place).teams if place.is_pushed else ()
    packed: api.Data = to_plain(replace(bundle, manifests=manifests, teams=teams))
    return packed


def _named_folder(place: Place) -> Bundle | None:
    """None if the folder holds the policy that would be judged anyway."""
    from failover.cli.policy_source import fetch_policy, load_local_policy
    from failover.policy import load
    from failover.policy.bundle import bundle_of

    if not place.is_pushed:
        try:
            with place.reader() as reader:
                active = (reader.document("status") or {}).get("generation")
        except NoStore:
            active = None
        if active is None or active == load(place.policies).policy.generation:
            return None
    bundle = bundle_of(load_local_policy(place, with_teams=False), place.policies, b"")
    if not place.is_pushed:
        return bundle
    held = fetch_policy(place)
    return None if held.comparable(bundle).files == held.bundle.files else bundle
