"""Implements `failover join --rebuilt`: takes back a member that was rebuilt under its old name.

Every step can be repeated. The controller accepts the new identity last, and changes nothing in the cluster before that.
The journal stays as it is, so an evacuated cluster still awaits its failback.
"""

import asyncio
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from failover.cli import exit_codes, render
from failover.cli.actions.status import read_status
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.exit_codes import RefusedUnchanged, Stop
from failover.cli.install.record import read_record
from failover.cli.install.survey import context_of, controller_clusters
from failover.cli.install.waiting import TELL_AFTER_S, print_wait_once
from failover.cli.membership.context_names import cluster_name_of
from failover.cli.membership.contexts import context_by_name
from failover.cli.membership.endpoint import resolve_endpoint
from failover.cli.membership.files import kubeconfig_folder, read_join_notes
from failover.cli.membership.fleet_state import FleetState, read_fleet_state
from failover.cli.membership.handover import push_cluster_fields, send_kubeconfig
from failover.cli.membership.install_command import install_suggestion
from failover.cli.membership.joining import join_one, preview_joins
from failover.cli.membership.permissions import JoinOptions
from failover.cli.membership.preview import needs_preview, review
from failover.cli.run_plan import plan_only
from failover.controller.clock import SystemClock
from failover.kube.connection import files as kubeconfigs
from failover.kube.connection.kubeconfig import read_config
from failover.kube.joining.owner import OwnedCluster, owners_config
from failover.model import api
from failover.model.errors import TargetError
from failover.model.ids import ClusterName
from failover.model.policy import ClusterAccess, ClusterEntry, Policy
from failover.model.text import join_abbreviated
from failover.policy import load
from failover.policy.path_lists import split_path_list

ACCEPT_S, ASK_EVERY_S = 120.0, 2.0
"""A kubelet may take a minute to deliver a Secret, and a controller rereads its kubeconfigs every ten seconds."""
OLD_CLUSTER_S = 5.0
"""How long the old API server gets to show that it still exists."""
AGAIN = "Run the same command again to continue."


def take_back(place: Place, contexts: Sequence[str], wanted: JoinOptions) -> None:
    """Raises Stop, PolicyError, TargetError."""
    if len(contexts) > 1 or wanted.witness or wanted.provider or wanted.region or wanted.datacenter:
        raise Stop(
            exit_codes.USAGE,
            "--rebuilt takes one cluster back into its old place: name one context, and leave out "
            "--provider, --region, --datacenter and --witness",
        )
    policy = load(place.policies, elsewhere=True, vantages_follow=True).policy
    name, context = _member_and_context(place, policy, contexts[0], wanted)
    wanted = replace(wanted, name=name)
    record = read_record(place.state, policy.fleet.name)
    installed = bool(record and record.has_store)
    fleet = read_fleet_state(place, policy, installed=installed, again=False, named_state=wanted.named_state)
    active = fleet.pushed.policy if fleet.pushed and name in fleet.pushed.policy.fleet.region_of else policy
    uid, dropped = asyncio.run(_inspect(context, wanted, active.fleet.cluster(name)))
    _refuse_another_cluster(fleet, active, name, context, uid)
    if needs_preview(wanted):
        was_joined = (place.policies / f"cluster-{name}.yaml").exists()
        render.paragraph(f"Context {context} leads to the cluster that takes the place of {name}.")
        review(place, preview_joins(place, [context], wanted, fleet, {}) if was_joined else {}, wanted)
    if (installed and not fleet.pushed) or (fleet.store.remote and not fleet.was_read):
        # A restore needs the cluster joined. Its endpoint waits, because DNS may still hold the old one.
        _join(place, context, replace(wanted, endpoint="", responder=False), fleet)
        raise Stop(
            exit_codes.PARTIAL,
            f"no controller answers, so none has accepted the rebuilt {name}. Bring the controllers back, "
            f"if need be from a backup (runbooks/backups.md). {AGAIN}",
        )
    has_clients = fleet.was_read and _has_clients(fleet.store, name, dropped)
    missed: list[str] = []
    try:
        if _join(place, context, wanted, fleet) and fleet.pushed:
            push_cluster_fields(fleet.store, wanted)
            missed = send_kubeconfig(fleet, active, wanted, uid)
        if fleet.was_read:
            _accept(fleet.store, name, uid)
    except KeyboardInterrupt:
        raise Stop(exit_codes.INTERRUPTED, f"\ninterrupted. {AGAIN}") from None
    for sentence in _next_steps(fleet, active, name, wanted.kubeconfig, has_clients=has_clients):
        render.paragraph(sentence)
    if missed:
        raise Stop(
            exit_codes.PARTIAL,
            f"the controller in {join_abbreviated(missed)} lacks the new kubeconfig. {AGAIN}",
        )


def _member_and_context(
    place: Place, policy: Policy, given: str, wanted: JoinOptions
) -> tuple[ClusterName, str]:
    """`given` is a context, or a member's name as `status` offers it: the controller does not know a person's contexts."""
    members = policy.fleet.region_of
    noted = next((one for one in members if context_of(place, one) == given), "")
    name = ClusterName(wanted.name or noted or cluster_name_of(given))
    if name not in members:
        raise Stop(
            exit_codes.USAGE,
            f"the fleet has no cluster {name}, only {join_abbreviated(members)}. Say with `--name` which one "
            "was rebuilt, or leave out --rebuilt to add a new cluster",
        )
    entries = kubeconfigs.load(split_path_list(wanted.kubeconfig)).entries
    contexts = [one for kind, one in entries if kind == "context"]
    if given != name or given in contexts:
        return name, given
    return name, context_by_name(place, name, contexts) or given


async def _inspect(context: str, wanted: JoinOptions, entry: ClusterEntry) -> tuple[str, list[str]]:
    """Returns the new cluster's identity, and the addresses that its endpoint loses."""
    cluster = OwnedCluster(owners_config(wanted.kubeconfig, context), SystemClock())
    try:
        uid, new = await cluster.uid(), await resolve_endpoint(cluster, wanted.endpoint)
    except ValueError as error:
        raise Stop(exit_codes.ERROR, f"{context} cannot join: {error}") from None
    finally:
        await cluster.close()
    old = {*entry.ipv4, *entry.ipv6, entry.hostname.rstrip(".")} - {""}
    return uid, sorted(old - {*new.ipv4, *new.ipv6, new.hostname.rstrip(".")}) if new else []


def _refuse_another_cluster(fleet: FleetState, policy: Policy, name: str, context: str, uid: str) -> None:
    """Refuses a context that leads to another member, and any other cluster while the old one still answers."""
    for other, known in (*fleet.identities.items(), *fleet.accepted.items()):
        if known == uid and other != name and (other in policy.fleet.region_of or other in fleet.identities):
            raise RefusedUnchanged(f"context {context} leads to the member {other}, not to a rebuilt {name}")
    old = fleet.accepted.get(name) or fleet.identities.get(name, uid)
    if old != uid and _still_answers(fleet, name, old):
        raise RefusedUnchanged(
            f"the old cluster {name} still answers, and context {context} leads to another one. To replace a running "
            "cluster, join the new one under another `--name`, and drain the old one (runbooks/replace-cluster.md)"
        )


def _still_answers(fleet: FleetState, name: str, uid: str) -> bool:
    file = kubeconfig_folder(fleet.store) / f"{name}.yaml"
    if read_join_notes(file).get("uid") == uid:
        with suppress(TargetError, TimeoutError):
            return asyncio.run(_identity_behind(name, file)) == uid
    rows = read_status(fleet.store)["clusters"] if fleet.store.remote and fleet.was_read else []
    return any(one["name"] == name and one["inventory_fresh"] and not one["inventory_error"] for one in rows)


async def _identity_behind(name: str, kubeconfig: Path) -> str:
    cluster = OwnedCluster(read_config(name, ClusterAccess(kubeconfig=str(kubeconfig))), SystemClock())
    try:
        return await asyncio.wait_for(cluster.uid(), OLD_CLUSTER_S)
    finally:
        await cluster.close()


def _has_clients(store: Place, name: str, dropped: Sequence[str]) -> bool:
    """Whether DNS may still lead to the cluster. Refuses to drop addresses that an evacuation can still take out of DNS.

    An address that has left the policy belongs to no cluster, so no later run would remove it.
    """
    if not command(store, api.LEAVE, api.Leaving(cluster=name, gone=True), read_only=True)["needed"]:
        return False
    if dropped:
        plan = plan_only(store, api.Planning(kind="evacuation", domain=f"cluster/{name}"))["plan"]
        if any(part["records"] for part in plan["applications"]):
            raise RefusedUnchanged(
                f"DNS still sends clients to {join_abbreviated(dropped)}, the old endpoint of {name}. "
                f"Move them first: `failover evacuate cluster/{name}`. {AGAIN}"
            )
        render.paragraph(
            f"DNS may still hold {join_abbreviated(dropped)}, the old endpoint of {name}, where no evacuation "
            "can remove it. Replace it at your DNS provider."
        )
    return True


def _join(place: Place, context: str, wanted: JoinOptions, fleet: FleetState) -> bool:
    """Sets the cluster up. Returns False for a cluster that a person has described and given access to by hand."""
    if (place.policies / f"cluster-{wanted.name}.yaml").exists():
        join_one(place, context, wanted, fleet, {})
        return True
    by_hand = (
        f"`join` did not write the policy of {wanted.name}, so its endpoint, permissions and kubeconfig are "
        "yours to renew (docs/guides/installation-by-hand.md)."
    )
    plain = JoinOptions(
        kubeconfig=wanted.kubeconfig, name=wanted.name, rebuilt=True, named_state=wanted.named_state
    )
    if replace(wanted, yes=False) != plain:
        raise Stop(exit_codes.USAGE, f"{by_hand} Then run this command with only --rebuilt.")
    render.paragraph(by_hand)
    return False


def _accept(store: Place, name: str, uid: str) -> None:
    """Has the leader accept this identity, as soon as its kubeconfig leads there. Raises Stop."""
    request = api.OnTarget(target=f"cluster/{name}", identity=True, uid=uid, reason="the cluster was rebuilt")
    began = time.monotonic()
    while True:
        try:
            command(store, api.ACK, request)
            render.line(f"failover has read the rebuilt {name}, and accepts it.")
            return
        except Stop as stop:
            waited_s = time.monotonic() - began
            if stop.code != exit_codes.USAGE or waited_s > ACCEPT_S:
                sentence = f"the controller has not accepted the rebuilt {name}: {stop.sentence}\n  {AGAIN}"
                raise Stop(exit_codes.PARTIAL, sentence) from None
            if waited_s > TELL_AFTER_S + ASK_EVERY_S:
                print_wait_once(stop.sentence)
        time.sleep(ASK_EVERY_S)


def _next_steps(
    fleet: FleetState, policy: Policy, name: str, kubeconfig: str, *, has_clients: bool
) -> Iterator[str]:
    store, controllers = fleet.store, controller_clusters(policy)
    if store.remote is not None and controllers:
        record = read_record(store.state, policy.fleet.name)
        command = install_suggestion(
            [context_of(store, one) for one in controllers],
            *(["--replace", name] if name in controllers and len(controllers) > 1 else []),
            joined_with=kubeconfig,
            installed_with=record.kubeconfig if record else "",
            new=context_of(store, name) if name in controllers else "",
        )
        yield f"If failover's own pods are missing in {name}, bring them back with {command}."
    moves = read_status(store).get("moves", ()) if fleet.was_read else ()
    if has_clients:
        yield f"DNS may still send clients to {name}: `failover status` shows whether they are served."
    for domain in dict.fromkeys(one["domain"] for one in moves if name in one["clusters"]):
        yield f"The clients that were moved away return with `failover failback {domain}`."
