"""Implements `failover join`: adds clusters to the fleet, with a Cluster document, a kubeconfig and permissions for each.

`member` is the joining cluster, and `way_in` the endpoint at which clients reach it. The responder is a pair of small pods that
answer probes. A witness is a cluster that runs a controller but no applications.
"""

import asyncio
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from failover.cli import exit_codes, render
from failover.cli.actions.status import read_status
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.git_secrets import ignore_secrets_of
from failover.cli.install.record import Record, read_record
from failover.cli.membership.context_names import cluster_name_of, join_command
from failover.cli.membership.endpoint import ensure_responder, private_ranges, resolve_endpoint
from failover.cli.membership.files import (
    ASSUMED,
    document_text,
    kubeconfig_folder,
    read_cluster_spec,
    read_join_notes,
    read_text_of,
    restore,
    write_atomically,
)
from failover.cli.membership.fleet_state import FleetState, read_fleet_state
from failover.cli.membership.holds import choose_holds, hold_by_default, start_holds
from failover.cli.membership.install_command import install_suggestion
from failover.cli.membership.permissions import (
    JoiningCluster,
    JoinOptions,
    grant_permissions,
    provide_token,
    refuse_mixing_fleets,
    uses_token_secret,
)
from failover.cli.membership.preview import WrittenByCluster, needs_preview, print_written, review
from failover.cli.membership.probe import connection_probe, is_generated_probe, request_probe, run_probe
from failover.cli.membership.witnesses import texts_with_witnesses, witnesses_set
from failover.controller.clock import SystemClock
from failover.kube.capacity.growth import Growth, as_quantities, find_growth
from failover.kube.connection.files import load as load_kubeconfig
from failover.kube.connection.responses import MissingPermission
from failover.kube.joining.owner import (
    TOKEN_SECRET,
    NodeLocation,
    ServiceEndpoint,
    owners_config,
)
from failover.kube.joining.recording import RecordingCluster
from failover.kube.joining.responder import responder_objects
from failover.kube.joining.survey import ingress_services
from failover.kube.joining.tokens import SECRET_PATH
from failover.model.errors import LocalFault, PolicyError, TargetError
from failover.model.ids import ClusterName
from failover.model.observation import Outcome, ProbeResult
from failover.model.policy import ClusterEntry, Policy
from failover.model.text import counted, join_abbreviated
from failover.policy import LoadResult, load
from failover.policy.path_lists import split_path_list
from failover.rendering import load_rendered
from failover.status.document import Status

OWN_MACHINES = "own-machines"


def join(place: Place, contexts: list[str], wanted: JoinOptions) -> None:
    """Join the clusters one at a time, after asking on a terminal. Raises Stop at the first failure."""
    if place.policies.is_file():
        raise Stop(
            exit_codes.USAGE,
            f"{place.policies} is one file, but `join` requires a folder: it writes a file for each cluster",
        )
    if not place.policies.is_dir():
        raise Stop(
            exit_codes.USAGE,
            f"there are no policies in {place.policies}: create a fleet with `failover init CONTEXT`",
        )
    if len(contexts) > 1 and wanted.name:
        raise Stop(exit_codes.USAGE, "--name can only be used when joining a single cluster")
    policy = _policy(place)
    record = read_record(place.state, policy.fleet.name) if policy else None
    members = {str(one.name) for one in policy.fleet.clusters} if policy else set()
    again = any((wanted.name or cluster_name_of(context)) in members for context in contexts)
    fleet = read_fleet_state(
        place,
        policy,
        installed=bool(record and record.has_store),
        again=again,
        named_state=wanted.named_state,
    )
    if needs_preview(wanted):
        review(place, preview_joins(place, contexts, wanted, fleet, {}), wanted)
    known = dict(fleet.identities)
    for context in contexts:
        name = wanted.name or cluster_name_of(context)
        known[name] = join_one(place, context, replace(wanted, name=name), fleet, known)
    if policy is not None:
        ignore_secrets_of(policy, place.policies)
    if record is not None and not wanted.quiet:
        render.paragraph(install_advice(fleet.store, record, contexts, wanted.kubeconfig))
    elif fleet.store.remote is not None and not wanted.quiet:
        render.paragraph(
            "Permissions take effect immediately. To send a new cluster, endpoint or kubeconfig to the "
            "controllers, run `failover install` with the contexts of their clusters. If they were installed by "
            "hand, copy the kubeconfig to them, then run `failover policy push`."
        )


def join_one(
    place: Place, context: str, wanted: JoinOptions, fleet: FleetState, known: Mapping[str, str]
) -> str:
    """Join the cluster as `wanted.name`, and return its identity. `known`: the members' identities. Raises Stop."""
    with _failures_explained(context):
        member = _member(place, context, wanted, fleet, drafts=None)
        try:
            joined = asyncio.run(_join(member, known))
        finally:
            print_written(member.name, member.cluster.written.values())
    if not wanted.quiet:
        _print_join_result(member, joined)
    return joined.found.uid


def preview_joins(
    place: Place, contexts: Sequence[str], wanted: JoinOptions, fleet: FleetState, drafts: dict[Path, str]
) -> WrittenByCluster:
    """The objects that joining would write. Changes no cluster, and puts policy files into `drafts`. Raises Stop."""
    known, planned = {} if wanted.rebuilt else dict(fleet.identities), {}
    for context in contexts:
        name = wanted.name or cluster_name_of(context)
        with _failures_explained(context):
            member = _member(place, context, replace(wanted, name=name), fleet, drafts)
            known[name] = asyncio.run(_preview(member, known))
        planned[name] = list(member.cluster.written.values())
    return planned


def _member(
    place: Place, context: str, wanted: JoinOptions, fleet: FleetState, drafts: dict[Path, str] | None
) -> JoiningCluster:
    config = replace(owners_config(wanted.kubeconfig, context), name=wanted.name)
    cluster = RecordingCluster(config, SystemClock(), dry_run=drafts is not None)
    return JoiningCluster(
        place=place,
        context=context,
        name=wanted.name,
        wanted=wanted,
        cluster=cluster,
        fleet=fleet,
        drafts=drafts,
    )


@contextmanager
def _failures_explained(context: str) -> Iterator[None]:
    try:
        yield
    except MissingPermission as error:
        raise Stop(
            exit_codes.ERROR,
            f"{error}\n"
            "  This requires an administrator of the cluster. Ask one to run the same command, or do it "
            "by hand (docs/guides/installation-by-hand.md, step 3).",
        ) from None
    except (TargetError, ValueError) as error:
        raise Stop(exit_codes.ERROR, f"{context} cannot join: {error}") from None


def _policy(place: Place, drafts: Mapping[Path, str] | None = None) -> Policy | None:
    """Load the policy, or return None if it is invalid, for example before the first cluster joins."""
    try:
        return load(place.policies, elsewhere=True, vantages_follow=True, drafts=drafts).policy
    except PolicyError:
        return None


@dataclass(frozen=True, slots=True, kw_only=True)
class Joined:
    """A joined cluster. `probed`: the local probe result, None without an endpoint. `ingress`: a candidate endpoint Service."""

    found: NodeLocation
    result: LoadResult
    spec: Mapping[str, Any]
    probed: ProbeResult | None
    ingress: str


async def _join(member: JoiningCluster, known: Mapping[str, str]) -> Joined:
    """Set up one cluster."""
    cluster, wanted, name = member.cluster, member.wanted, member.name
    try:
        found, way_in, document = await _inspect(member, known)
        file = member.policy_file
        responder, refused = None, None
        try:
            responder = await ensure_responder(cluster) if wanted.responder else None
        except MissingPermission as error:
            refused = error
        before = file.read_bytes() if file.exists() else None
        set_endpoint(document["spec"], way_in, responder)
        growth = await find_growth(cluster)
        with ExitStack() as undoing:
            if wanted.witness:
                undoing.enter_context(witnesses_set(*_with_witness(member)))
            result = await _write_with_best_probe(member, file, document, way_in, growth)
            try:
                if await hold_by_default(member, document["spec"], result):
                    result = await _write_with_best_probe(member, file, document, way_in, growth)
                await grant_permissions(member, found, result, refused)
            except Stop, TargetError:
                restore(file, before)
                raise
        await provide_token(member, found, result.policy)
        await start_holds(member, document["spec"], result)
        member.news[:0] = _autoscaling_notices(growth, result.policy.fleet.cluster(ClusterName(name)), file)
        unreachable = not document["spec"].get("endpoint") and not wanted.quiet
        ingress = await ingress_services(cluster) if unreachable else []
    finally:
        await cluster.close()
    return Joined(
        found=found,
        result=result,
        spec=document["spec"],
        probed=None if wanted.quiet else await run_probe(result.policy, ClusterName(name)),
        ingress=ingress[0] if len(ingress) == 1 else "",
    )


async def _preview(member: JoiningCluster, known: Mapping[str, str]) -> str:
    """Take the steps of `_join` that write objects, with a client that only notes them. Returns the cluster's identity."""
    cluster, wanted = member.cluster, member.wanted
    assert cluster.dry_run
    assert member.drafts is not None
    try:
        found, way_in, document = await _inspect(member, known)
        set_endpoint(document["spec"], way_in, None)
        if wanted.witness:
            texts = texts_with_witnesses(*_with_witness(member))
            member.drafts.update({Path(file): text for file, text in texts.items()})
        result = await _write_with_best_probe(member, member.policy_file, document, way_in, None)
        if await hold_by_default(member, document["spec"], result):
            result = await _write_with_best_probe(member, member.policy_file, document, way_in, None)
        await grant_permissions(member, found, result, None)
        for responder_object in responder_objects() if wanted.responder else ():
            await cluster.apply(responder_object)
        if uses_token_secret(member) and not await cluster.read(SECRET_PATH):
            await cluster.apply(TOKEN_SECRET)
    finally:
        await cluster.close()
    return found.uid


async def _inspect(
    member: JoiningCluster, known: Mapping[str, str]
) -> tuple[NodeLocation, ServiceEndpoint | None, dict[str, Any]]:
    """Read the cluster's location and endpoint, and begin its document. Changes nothing."""
    cluster, wanted, file = member.cluster, member.wanted, member.policy_file
    found = await cluster.look()
    refuse_mixing_fleets(member, found, known)
    _check_identity(member, found, known)
    way_in = await resolve_endpoint(cluster, wanted.endpoints.get(member.context, wanted.endpoint))
    if wanted.responder and way_in is None and "endpoint" not in read_cluster_spec(file, member.name):
        raise LocalFault(
            "--responder requires the address at which clients reach the cluster; add --endpoint"
        )
    document = _document(file, member.name, _with_own_datacenter(member, found), wanted, member.kubeconfig)
    await choose_holds(member, document["spec"])
    return found, way_in, document


def _with_witness(member: JoiningCluster) -> tuple[LoadResult, tuple[str, ...]]:
    """The policy, and its witnesses with this cluster. Raises LocalFault if it has objects managed by failover, and PolicyError."""
    name = ClusterName(member.name)
    if held := [one.application for one in member.fleet.deployed.held(name)]:
        raise LocalFault(
            f"a witness cluster runs a controller and no applications, but cluster {name} holds "
            f"objects of {join_abbreviated(held)}. Remove the cluster from the `placement` of "
            "those applications, then run `failover prune`"
        )
    before = load(member.place.policies, elsewhere=True, vantages_follow=True, drafts=member.drafts)
    if placed := [one.name for one in before.policy.applications if name in one.clusters]:
        member.news.append(
            "A witness cluster hosts no applications, so this cluster leaves the placement of "
            f"{join_abbreviated(placed)}. Their workloads in this cluster keep running, but are no longer monitored."
        )
    return before, (*before.policy.fleet.witnesses, name)


def _check_identity(member: JoiningCluster, found: NodeLocation, known: Mapping[str, str]) -> None:
    """Reject a second name for a known cluster, and a different cluster under a known name."""
    context, name = member.context, member.name
    clash, hidden_file = _hidden_cluster(member)
    if same := [other for other, uid in known.items() if uid == found.uid and other != name]:
        remedy = (
            f"{clash}. To join the cluster of {hidden_file}, run `{join_command(context, name, '--kubeconfig', hidden_file)}`"
            if clash
            else f"to join that cluster again, add `--name {same[0]}`"
        )
        raise LocalFault(
            f"context {context} points to a cluster that has already joined as {same[0]}; {remedy}"
        )
    if name in known and known[name] != found.uid:
        raise LocalFault(
            f"a different cluster has already joined as {name}. To join this cluster under another name, add "
            f"`--name`. Only if {name} was rebuilt: `{join_command(context, name, '--rebuilt')}`"
        )
    if clash:
        member.news.append(f"Warning: {clash}. So {name} is not the cluster of {hidden_file}.")


def _hidden_cluster(member: JoiningCluster) -> tuple[str, str]:
    """Finds a kubeconfig whose cluster is hidden by an earlier file's of the same name, as kubeadm's always is.

    Returns a clause that says so, and the hidden file; both are "" if there is none.
    """
    merged = load_kubeconfig(split_path_list(member.wanted.kubeconfig))
    used = merged.entry("cluster", merged.entry("context", member.context).text("cluster"))
    for file in map(str, merged.files):
        entries = load_kubeconfig([file]).entries
        other = entries.get(("cluster", used.name))
        # The user cannot have meant a file that lacks the context.
        if other and other.text("server") != used.text("server") and ("context", member.context) in entries:
            return (
                f"both {used.file} and {file} define the cluster {used.name!r}, and the first file wins",
                file,
            )
    return "", ""


# -- the document ------------------------------------------------------------------------------------------------------


def _document(
    file: Path,
    name: str,
    found: NodeLocation,
    wanted: JoinOptions,
    kubeconfig: Path,
) -> dict[str, Any]:
    """The new Cluster document. Fields that a person wrote stay, unless an option overrides them."""
    said = read_cluster_spec(file, name)
    region = wanted.region or said.get("region") or as_name(found.region)
    if not region:
        why = (
            "you may not read the cluster's nodes, whose labels might show"
            if found.nodes is None
            else "the cluster's nodes have no label that shows"
        )
        raise LocalFault(f"{why} its region; add --region NAME")
    spec: dict[str, Any] = {
        "provider": wanted.provider or said.get("provider") or as_name(found.provider) or OWN_MACHINES,
        "region": region,
        "datacenter": wanted.datacenter or said.get("datacenter") or as_name(found.datacenter) or region,
        "access": {"kubeconfig": str(kubeconfig)},
        "fence": "policy",
        **{key: value for key, value in said.items() if key not in ("provider", "region", "datacenter")},
    }
    return {
        "apiVersion": "failover/v1alpha1",
        "kind": "Cluster",
        "metadata": {"name": name},
        "spec": spec,
    }


def set_endpoint(
    spec: dict[str, Any], way_in: ServiceEndpoint | None, responder: ServiceEndpoint | None
) -> None:
    """Set the endpoint and the probe in a cluster's `spec`. Probes go to the responder, if there is one."""
    if way_in is not None:
        given = {"ipv4": list(way_in.ipv4), "ipv6": list(way_in.ipv6), "hostname": way_in.hostname}
        spec["endpoint"] = {key: value for key, value in given.items() if value}
        spec["probe"] = _probe_of(way_in, dict(spec.get("probe") or {}))
    if responder is not None:
        address = (*responder.ipv4, *responder.ipv6, responder.hostname)[0]
        spec["probe"] = {"kind": "http", "port": responder.port, "address": address}
    if ranges := private_ranges(way_in, responder):
        allowed = dict.fromkeys([*((spec.get("probes") or {}).get("allowCidrs") or ()), *ranges])
        spec["probes"] = {**(spec.get("probes") or {}), "allowCidrs": list(allowed)}


def _probe_of(way_in: ServiceEndpoint, said: dict[str, Any]) -> dict[str, Any]:
    """Return the endpoint's probe. A handwritten probe only gets the new port; one with its own address is unchanged."""
    if "address" in said:
        return said
    return connection_probe(way_in) if is_generated_probe(said) else {**said, "port": way_in.port}


async def _write_with_best_probe(
    member: JoiningCluster,
    file: Path,
    document: dict[str, Any],
    way_in: ServiceEndpoint | None,
    growth: Growth | None,
) -> LoadResult:
    """Write the document, preferring an HTTP(S) probe to a TCP probe if it passes and the policy allows it."""
    spec = document["spec"]
    if way_in is not None and is_generated_probe(spec["probe"]) and (probe := await request_probe(way_in)):
        with suppress(Stop):  # Route 53's health checks take no 404
            return _write_and_reload(member, file, {**document, "spec": {**spec, "probe": probe}}, growth)
    return _write_and_reload(member, file, document, growth)


def _with_own_datacenter(member: JoiningCluster, found: NodeLocation) -> NodeLocation:
    """Prefix the datacenter with its region if another region has the same zone name, such as `nova`."""
    policy, zone = _policy(member.place, member.drafts), as_name(found.datacenter)
    region = member.wanted.region or as_name(found.region)
    if policy and any(one.datacenter == zone and one.region != region for one in policy.fleet.clusters):
        return replace(found, datacenter=f"{region}-{zone}")
    return found


def as_name(text: str) -> str:
    return re.sub(r"[^a-z0-9.-]+", "-", text.lower()).strip("-.")[:63]


def _write_and_reload(
    member: JoiningCluster, file: Path, document: Mapping[str, Any], growth: Growth | None = None
) -> LoadResult:
    """Write the document if it changed, and reload the policies. If they are invalid, restore the file and raise Stop."""
    before = file.read_bytes() if file.exists() else None
    old = read_text_of(file)
    text = document_text(old, document, growth, str(file))
    if member.drafts is not None:
        member.drafts[file] = text
    elif text != old:
        write_atomically(file, text)
    pushed = member.fleet.pushed
    try:
        return load_rendered(
            member.place.policies,
            vantages_follow=True,
            elsewhere=member.fleet.store.is_pushed,
            manifests_before=pushed.manifests if pushed else None,
            drafts=member.drafts,
        )
    except PolicyError as error:
        if member.drafts is None:
            restore(file, before)
        raise Stop(
            exit_codes.ERROR,
            f"the policies would be invalid with this cluster:\n{error}\n"
            "  `--name`, `--region`, `--datacenter` and `--provider` set the values that its nodes lack.",
        ) from None


# -- telling -----------------------------------------------------------------------------------------------------------


def _print_join_result(member: JoiningCluster, joined: Joined) -> None:
    """Print the result of the join, with warnings and next steps."""
    spec, again = joined.spec, join_command(member.context, member.name)
    nodes = f", {counted(joined.found.nodes, 'node')}" if joined.found.nodes is not None else ""
    render.line(
        f"{member.name} is a member of the fleet: provider {spec['provider']}, region {spec['region']}{nodes}"
    )
    if member.name in joined.result.policy.fleet.witnesses:
        render.paragraph(
            "The cluster is a witness: no application runs there. To run a controller "
            "there, pass its context to `failover install`.",
            indent="  ",
        )
    elif not spec.get("endpoint"):
        render.paragraph(
            "The cluster has no endpoint yet, so it receives replicas only from `failover deploy`, "
            f"not in a failover. Once clients can reach the cluster, run `{again} "
            f"--endpoint service/{joined.ingress or 'NAMESPACE/NAME'}`",
            indent="  ",
        )
    if joined.probed is not None and joined.probed.outcome.is_success:
        probe = joined.result.policy.fleet.cluster(ClusterName(member.name)).data_probe
        but = f", but {joined.probed.detail}" if joined.probed.partly else ""
        render.paragraph(
            f"The cluster's probe passes from this machine: {probe.probe}, port {probe.port}{but}.",
            indent="  ",
        )
    _warn_about_probe(
        again, spec, _endpoint_application(joined.result, member.wanted.endpoint), joined.probed
    )
    for sentence in member.news:
        render.paragraph(sentence, indent="  ")


def _warn_about_probe(
    again: str, spec: Mapping[str, Any], behind: str, probed: ProbeResult | None = None
) -> None:
    """Warn of a probe that does not pass, or that will not without replicas.

    `again`: the command that joins the cluster again. `behind`: the application at the endpoint, "" for none.
    """
    responder = (
        f"If no ingress controller answers at the cluster's endpoint, `{again} "
        "--responder` starts small pods that always answer probes."
    )
    outcome, detail = (probed.outcome, probed.detail) if probed is not None else (Outcome.OK, "")
    looks_down = "Until the probe passes, the cluster looks down, and automation places no replicas there."
    if behind and "address" not in spec["probe"]:
        text = (
            f"This endpoint belongs to an application ({behind}). Whenever that application "
            "has no replicas in the cluster, the whole cluster would look down, and "
            f"automation would place no replicas in it. {responder}"
        )
        text = (
            text
            if outcome is Outcome.OK
            else f"The cluster's probe does not pass ({outcome}: {detail}). {text}"
        )
    elif outcome is Outcome.OK:
        return
    elif outcome is Outcome.LOCAL:
        text = (
            f"The cluster's probe is inconclusive from this machine: {detail}. Until a probe shows that "
            "the cluster serves traffic, automation places no replicas there. If the load balancer is "
            "new, wait a few minutes, then join again with --endpoint."
        )
    elif outcome in (Outcome.TLS, Outcome.WRONG_ANSWER):
        text = (
            f"The cluster's probe fails from this machine: {detail}. {looks_down} Fix the cluster's "
            "`probe` field, or delete the field and join again with --endpoint."
        )
    else:
        more = "" if "address" in (spec.get("probe") or {}) else f" {responder}"
        text = f"Nothing answers the cluster's probe yet ({outcome}: {detail}). {looks_down}{more}"
    render.paragraph(text, indent="  ")


def _autoscaling_notices(growth: Growth | None, entry: ClusterEntry, file: Path) -> Iterator[str]:
    """Yield a notice that the cluster autoscales, and how much extra capacity its policy assumes."""
    if growth is None:
        return
    counted_on = entry.assumed_free.by_name() if entry.assumed_free is not None else {}
    if not growth.guess and any(amount > growth.free.get(name, 0) for name, amount in counted_on.items()):
        yield (
            f"{growth.why}. New nodes can currently add only {_format_resources(growth.free)}, which "
            f"is less than the policy assumes: lower {ASSUMED} in {file}."
        )
    elif counted_on:
        guess = (
            f" That capacity is a guess: set {ASSUMED} in {file} to the real amount."
            if growth.guess and counted_on == growth.free
            else ""
        )
        yield f"{growth.why}. Plans assume that new nodes can add {_format_resources(counted_on)}.{guess}"
    elif not growth.free.get("cpu"):
        yield f"{growth.why}. The cluster cannot currently add capacity."
    else:
        yield f"{growth.why}. Plans assume no new nodes: to count on the capacity of new nodes, set {ASSUMED} in {file}."


def _format_resources(free: Mapping[str, int]) -> str:
    return ", ".join(f"{name} {amount}" for name, amount in as_quantities(free).items())


def _endpoint_application(result: LoadResult, endpoint: str) -> str:
    """The application whose own Service is the endpoint; "" for none."""
    namespace = endpoint.removeprefix("service/").partition("/")[0] if endpoint.startswith("service/") else ""
    return next(
        (
            str(one.name)
            for one in result.policy.applications
            if any(item.ref.namespace == namespace for item in one.entries)
        ),
        "",
    )


def install_advice(store: Place, record: Record, joined: Sequence[str], kubeconfig: str) -> str:
    """Explain which `failover install` command sends the new clusters to the controllers.

    `store`: where to reach the installed controllers. `joined`: the contexts that just joined, from `kubeconfig`.
    """
    command = install_suggestion(record.controllers, joined_with=kubeconfig, installed_with=record.kubeconfig)
    sentence = (
        "Permissions take effect immediately. To send a new cluster, endpoint or "
        f"kubeconfig to the controllers, run {command}."
    )
    with suppress(Stop):
        for name in _unreadable_clusters(read_status(store)) if store.remote is not None else ():
            context = read_join_notes(kubeconfig_folder(store) / f"{name}.yaml").get("context", name)
            if context in record.controllers and context not in joined:
                return f"{sentence} {_replacement_advice(name, context, record, joined, kubeconfig)}"
    return sentence


def _unreadable_clusters(status: Status) -> list[str]:
    return [
        one["name"] for one in status["clusters"] if one["inventory_error"] and not one["inventory_fresh"]
    ]


def _replacement_advice(
    name: str, context: str, record: Record, joined: Sequence[str], kubeconfig: str
) -> str:
    left = [one for one in record.controllers if one != context]
    new = next((one for one in joined if one not in left), "CONTEXT")
    command = install_suggestion(
        [*left, new], "--replace", name, joined_with=kubeconfig, installed_with=record.kubeconfig, new=new
    )
    return (
        f"`failover install` is refused while cluster {name} is unreachable. If {name} "
        f"is lost for good, replace its controller: {command}."
    )
