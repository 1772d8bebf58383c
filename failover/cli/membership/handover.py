"""Brings a rebuilt cluster's endpoint and kubeconfig to controllers that do not read this machine's policy folder."""

import asyncio
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from failover.cli import exit_codes, render
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.install import files
from failover.cli.install.lock import locked
from failover.cli.install.site import Site, wait
from failover.cli.install.survey import controller_clusters
from failover.cli.membership.contexts import find_contexts
from failover.cli.membership.files import kubeconfig_folder, read_cluster_spec, read_join_notes, write_private
from failover.cli.membership.fleet_state import FleetState
from failover.cli.membership.permissions import JoinOptions
from failover.cli.policy_source import fetch_policy
from failover.model import api
from failover.model.codec import to_plain
from failover.model.errors import LocalFault, TargetError
from failover.model.ids import ClusterName
from failover.model.policy import Policy
from failover.policy.bundle import documents_by_name
from failover.policy.text import decode_text
from failover.policy.yaml_edits import set_fields


def push_cluster_fields(store: Place, wanted: JoinOptions) -> None:
    """Pushes only the fields that the options have set, so that an outdated folder undoes no other push. Raises Stop."""
    name, file = wanted.name, store.policies / f"cluster-{wanted.name}.yaml"
    keys = ["endpoint"] * bool(wanted.endpoint) + ["probe", "probes"] * bool(
        wanted.endpoint or wanted.responder
    )
    keys += ["holdReplicas"] * (wanted.hold_replicas is not None)
    fetch_policy.cache_clear()
    held, spec = fetch_policy(store), read_cluster_spec(file, name)
    fields = {key: value for key, value in ({"holdReplicas": False} | spec).items() if key in keys}
    before = documents_by_name(held.bundle, "Cluster").get(name, {}).get("spec", {})
    if not (changed := {key: value for key, value in fields.items() if value != before.get(key)}):
        return
    if not (held.takes_pushes and before):
        raise Stop(
            exit_codes.PARTIAL, f"bring {file} into the controller's policy, then run the same command again"
        )
    texts = dict(held.bundle.files)
    set_fields(texts, "Cluster", name, changed)
    bundle = to_plain(replace(held.bundle, files=texts))
    answer = command(
        store, api.POLICY_PUSH, api.Pushing(bundle=bundle, base=held.revision, reason=f"{name} was rebuilt")
    )
    render.line(f"Revision {answer['revision']} of the policy has the new {', '.join(changed)} of {name}.")


def send_kubeconfig(fleet: FleetState, policy: Policy, wanted: JoinOptions, uid: str) -> list[str]:
    """Replaces the controllers' copies of the kubeconfig. Returns the clusters whose controller could not be given it."""
    own = kubeconfig_folder(fleet.store) / f"{wanted.name}.yaml"
    theirs = Path(policy.fleet.cluster(ClusterName(wanted.name)).access.kubeconfig)
    if fleet.store.remote is None and read_join_notes(theirs):
        write_private(theirs, decode_text(own.read_bytes()))
        return []
    known = {**fleet.accepted, wanted.name: uid}
    uids = {name: known.get(name, "") for name in controller_clusters(policy)}
    contexts = asyncio.run(find_contexts(fleet.store, wanted.kubeconfig, uids))
    missed, sent = [], False
    for name, expected in uids.items():
        try:
            with closing(Site.open(wanted.kubeconfig, contexts.get(name, name))) as site:
                if _deliver(site, expected, policy.fleet.name, {theirs.name: files.flatten_kubeconfig(own)}):
                    render.line(f"The controller in {name} was sent the new kubeconfig.")
                    sent = True
        except (TargetError, Stop) as error:
            render.print_message(f"cannot send the kubeconfig to the controller in {name}: {error}")
            missed.append(name)
    if not (sent or missed):
        render.paragraph(f"Copy {own} over {theirs.name} at each controller that has its own copy.")
    return missed


def _deliver(site: Site, uid: str, fleet: str, kubeconfig: dict[str, bytes]) -> bool:
    """Returns False if `failover install` has put no controller there. Raises TargetError, Stop."""
    if not site.secret("files"):
        return False
    if uid not in ("", wait(site.cluster.uid())) or site.fleet() != fleet:
        raise LocalFault(f"context {site.context} leads to another cluster")
    site.values = {"fleet": fleet}
    with locked([site]):
        files.deliver(site, kubeconfig)
    return True
