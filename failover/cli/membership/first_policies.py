"""`failover init`: writes a fleet's first policy files from the workloads found in its clusters.

Settings that cannot be detected are written as commented lines with an explanation.
"""

import asyncio
import hashlib
import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from failover.cli import exit_codes, render
from failover.cli.advice import with_targets
from failover.cli.directories import Place, place_of_new_fleet
from failover.cli.exit_codes import Stop
from failover.cli.git_secrets import KEY_FILES, ignore_patterns
from failover.cli.membership.application_names import ProposedName, propose_names
from failover.cli.membership.application_probe import ProposedProbe, Routes, propose_probes
from failover.cli.membership.application_workloads import (
    ProposedWorkloads,
    RunningWorkloads,
    by_cluster,
    by_workload,
    propose_workloads,
    split_workloads,
)
from failover.cli.membership.context_names import cluster_name_of
from failover.cli.membership.fleet_state import FleetState
from failover.cli.membership.joining import join, preview_joins
from failover.cli.membership.permissions import JoinOptions
from failover.cli.membership.preview import WrittenByCluster, needs_preview, review
from failover.controller.clock import SystemClock
from failover.kube.joining.owner import OwnedCluster, owners_config
from failover.kube.joining.routes import IngressRoute, read_routes
from failover.kube.joining.shared_ingress import SharedIngress, own_ingresses, read_ingress
from failover.kube.joining.survey import SurveyedWorkload, survey
from failover.model.errors import TargetError
from failover.model.policy import ClusterEntry, WorkloadRef
from failover.model.text import join_abbreviated, one_line
from failover.policy import load
from failover.policy.fields import NAME_PATTERN
from failover.policy.yaml_writer import flow_yaml

FLEET = (
    "# Written by `failover init`. Every field: docs/reference/policy/fleet.md\n"
    "apiVersion: failover/v1alpha1\n"
    "kind: Fleet\n"
    "metadata:\n"
    "  name: {name}           # marks the DNS records that failover manages: must be unique per installation\n"
    "spec:\n"
    "  # profile: fast        # an outage is seen in seconds instead of tens of seconds, with more false alarms\n"
    "  vantages:\n"
    "    - name: control\n"
    "      controller: true   # the controller itself\n"
    "      # Two or more addresses outside your regions, which the vantage uses to test its own network:\n"
    "      # references: [{{name: resolver-one, address: 192.0.2.1}}, {{name: resolver-two, address: 192.0.2.2}}]\n"
    "    # Automation needs two more vantages, in other places. `failover vantage-token FILE` prints the digest:\n"
    "    # - {{name: elsewhere, tokenSHA256: …}}\n"
)
APPLICATION = (
    "# Written by `failover init`: these workloads run in several clusters.\n"
    "apiVersion: failover/v1alpha1\n"
    "kind: Application\n"
    "metadata: {metadata}\n"
    "spec:\n"
    "  mode: recommend        # show what automation would do; later change to approve, then auto\n"
    "  onShortage: partial    # if other clusters lack capacity: move what fits (or hold: move nothing)\n"
    "  traffic: adaptive      # in mode auto, take a failing cluster out of DNS until it recovers\n"
    "  together: true         # a cluster runs all of these or none: a Service reaches only pods of its own "
    "cluster\n"
)
EXAMPLE = """\
apiVersion: failover/v1alpha1
kind: Application
metadata: {{name: {name}}}
spec:
  mode: recommend
  onShortage: partial
  traffic: adaptive
  manifests: {folder}/         # a folder beside this file, with plain Kubernetes YAML
  placement: [{{domain: fleet}}]   # every cluster, also those that join later
"""
NGINX = (
    "apiVersion: v1\n"
    "kind: Namespace\n"
    "metadata: {{name: {name}}}\n"
    "---\n"
    "apiVersion: apps/v1\n"
    "kind: ReplicaSet\n"
    "metadata: {{name: nginx, namespace: {name}}}\n"
    "spec:\n"
    "  replicas: 9              # over all clusters\n"
    "  selector: {{matchLabels: {{app: nginx}}}}\n"
    "  template:\n"
    "    metadata: {{labels: {{app: nginx}}}}\n"
    "    spec:\n"
    "      containers:\n"
    "        - name: nginx\n"
    "          image: nginx:1.29\n"
    "          resources: {{requests: {{cpu: 100m, memory: 64Mi}}}}\n"
    "---\n"
    "apiVersion: v1\n"
    "kind: Service\n"
    "metadata: {{name: nginx, namespace: {name}}}\n"
    "spec:\n"
    "  type: LoadBalancer       # to use it as a cluster's endpoint: failover join CONTEXT --endpoint "
    "service/{name}/nginx\n"
    "  selector: {{app: nginx}}\n"
    "  ports: [{{port: 8080, targetPort: 80}}]\n"
)


def init(place: Place, contexts: list[str], wanted: JoinOptions, *, fleet: str, example: str) -> None:
    """Write the first policy files and join the clusters. Raises Stop if the folder is not empty."""
    folder = place.policies
    if folder.is_file():
        raise Stop(exit_codes.USAGE, f"{folder} is a file: pass a folder to --policies")
    if folder.exists() and any(folder.iterdir()):
        raise Stop(
            exit_codes.USAGE,
            f"{folder} is not empty: for a new fleet, work in an empty folder. To add a cluster to an existing "
            "fleet, run `failover join CONTEXT`",
        )
    if len(contexts) > 1 and wanted.endpoint and not wanted.endpoint.startswith("service/"):
        raise Stop(
            exit_codes.USAGE,
            "each cluster needs its own address: write `--endpoint service/NAMESPACE/NAME`, or omit the option "
            "and run `failover join CONTEXT --endpoint ADDRESS` for each cluster afterwards",
        )
    name = fleet or _default_name(folder, contexts[0], wanted.kubeconfig)
    if not re.fullmatch(NAME_PATTERN, name):
        raise Stop(
            exit_codes.USAGE,
            f"--fleet: {name!r} is not a valid name: use lower-case letters, digits, - and . (at most 63 characters)",
        )
    place = place_of_new_fleet(place, name)
    if not wanted.endpoint:
        wanted = replace(wanted, endpoints=_endpoints(contexts, wanted))
    if needs_preview(wanted):
        review(place, _preview(place, contexts, wanted, name, example), wanted)
    wanted = replace(wanted, yes=True)
    folder.mkdir(parents=True, exist_ok=True)
    try:
        _write_fleet(folder, name, example)
        join(place, contexts, wanted)
    except Stop:
        if not list(folder.glob("cluster-*.yaml")):  # nothing was set up: the next attempt begins anew
            for file in (folder / "fleet.yaml", folder / f"{example}.yaml", folder / example / "nginx.yaml"):
                file.unlink(missing_ok=True)
            if example and (folder / example).is_dir():
                (folder / example).rmdir()
        raise
    finally:
        if (folder / "fleet.yaml").exists():
            ignore_patterns(folder, KEY_FILES)
    try:
        applications, left_out, routes = _survey(contexts, wanted, example)
    except TargetError as error:
        sentence = (
            f"the clusters have joined, but no Application file was generated: {error}; "
            "to write one by hand, see docs/reference/policy/application.md"
        )
        raise Stop(exit_codes.ERROR, sentence) from None
    clusters = {str(one.name): one for one in load(folder).policy.fleet.clusters}
    found, names = _write_applications(folder, applications, left_out, routes, clusters)
    if found:
        join(
            place, contexts, replace(wanted, endpoint="", endpoints={}, hold_replicas=None, quiet=True)
        )  # it grants what these applications need
    render.line(
        "\n"
        f"{folder} holds the "
        f"policies{'' if fleet else f' of fleet {name}, named after this folder (--fleet sets a different name)'}. "
        "Next:"
    )
    render.command(f"failover deploy {example}" if example else "failover validate --live", indent="  ")
    render.command(
        with_targets("failover run        # on this machine; `failover install` runs it in the clusters"),
        indent="  ",
    )
    if found:
        render.paragraph(
            f"Applications that run in several clusters: {', '.join(found)}. Review their files in {folder}."
        )
    _print_probe_summary(found)
    _print_names(names)
    _print_left_out(left_out)


def _default_name(folder: Path, context: str, kubeconfig: str) -> str:
    """The working folder's name, with a suffix from the first cluster's address and CA, such as `production-3fa9c1`.

    A cluster is in only one fleet, so the name is unique. It is not random, because a repeated `init` must arrive at the same
    name, such as after an administrator has granted the permissions.
    """
    cluster = context
    with suppress(TargetError, ValueError):  # `join` says what is wrong with this context
        config = owners_config(kubeconfig, context)
        cluster = config.server + config.ca_pem
    path = folder.resolve()
    own_name = path.parent.name if path.name == "policies" else path.name
    words = re.sub(r"[^a-z0-9]+", "-", own_name.lower())[:20].strip("-") or "fleet"
    return f"{words}-{hashlib.sha256(cluster.encode()).hexdigest()[:6]}"


def _preview(
    place: Place, contexts: list[str], wanted: JoinOptions, fleet: str, example: str
) -> WrittenByCluster:
    """The objects that `init` would write. The permissions depend on the policy, so that is drafted in a temporary folder."""
    with TemporaryDirectory(prefix="failover-") as temporary:
        folder, drafts = Path(temporary), dict[Path, str]()
        drafted, no_fleet = replace(place, policies=folder), FleetState(store=place)
        _write_fleet(folder, fleet, example)
        # An application may name any cluster, so all of them must be in the policy first.
        clusters = preview_joins(drafted, contexts, wanted, no_fleet, drafts)
        for file, text in drafts.items():
            file.write_text(text, encoding="utf-8")
        applications, left_out, _ = _survey(contexts, wanted, example)
        for name, workloads in applications.items():
            text = application_text(name, propose_workloads(name, workloads, left_out, clusters))
            _application_file(folder, name).write_text(text, encoding="utf-8")
        return preview_joins(drafted, contexts, replace(wanted, endpoint="", endpoints={}), no_fleet, {})


def _write_fleet(folder: Path, fleet: str, example: str) -> None:
    (folder / "fleet.yaml").write_text(FLEET.format(name=flow_yaml(fleet)), encoding="utf-8")
    if example:
        name = flow_yaml(example)
        (folder / example).mkdir(exist_ok=True)
        (folder / f"{example}.yaml").write_text(EXAMPLE.format(name=name, folder=example), encoding="utf-8")
        (folder / example / "nginx.yaml").write_text(NGINX.format(name=name), encoding="utf-8")


def _endpoints(contexts: list[str], wanted: JoinOptions) -> dict[str, str]:
    """The endpoint of each context whose routes leave no doubt."""

    async def look(context: str) -> SharedIngress | None:
        cluster = OwnedCluster(owners_config(wanted.kubeconfig, context), SystemClock())
        try:
            return await read_ingress(cluster, await read_routes(cluster))
        finally:
            await cluster.close()

    found = {}
    for context in contexts:
        with suppress(TargetError, ValueError):  # `join` says what is wrong with this cluster
            if ingress := asyncio.run(look(context)):
                found[context] = ingress
    return {context: ingress.endpoint for context, ingress in own_ingresses(found).items()}


def _survey(
    contexts: list[str], wanted: JoinOptions, example: str
) -> tuple[dict[str, RunningWorkloads], dict[WorkloadRef, str], Routes]:
    """The applications of these clusters, the workloads that are left out, and each cluster's routes. Raises TargetError."""

    async def look(context: str) -> tuple[list[SurveyedWorkload], list[IngressRoute]]:
        cluster = OwnedCluster(owners_config(wanted.kubeconfig, context), SystemClock())
        try:
            return await survey(cluster), await read_routes(cluster)
        finally:
            await cluster.close()

    surveyed = {cluster_name_of(context): asyncio.run(look(context)) for context in contexts}
    applications, left_out = split_workloads(
        by_workload({cluster: workloads for cluster, (workloads, _) in surveyed.items()})
    )
    applications.pop(example, None)
    return applications, left_out, {cluster: routes for cluster, (_, routes) in surveyed.items()}


def _write_applications(
    folder: Path,
    applications: Mapping[str, RunningWorkloads],
    left_out: Collection[WorkloadRef],
    routes: Routes,
    clusters: Mapping[str, ClusterEntry],
) -> tuple[dict[str, ProposedProbe], dict[str, list[ProposedName]]]:
    """Write an application for each namespace. Returns the probe and the DNS names that were proposed for each."""
    running = {name: by_cluster(workloads) for name, workloads in applications.items()}
    probes, names = asyncio.run(propose_probes(running, routes)), propose_names(running, routes, clusters)
    for name, workloads in applications.items():
        file = _application_file(folder, name)
        text = application_text(name, propose_workloads(name, workloads, left_out, clusters))
        file.write_text(text + dns_text(names[name]) + probe_text(probes[name]), encoding="utf-8")
    return probes, names


def _application_file(folder: Path, name: str) -> Path:
    file = folder / f"{name}.yaml"
    return folder / f"application-{name}.yaml" if file.exists() else file


def probe_text(proposal: ProposedProbe) -> str:
    """The lines of an application's `spec` about its probe. A probe that did not pass everywhere is a comment."""

    def comments() -> Iterator[str]:
        if proposal.probe is None:
            yield f"No probe: {join_abbreviated(proposal.findings)}. See docs/guides/checks.md."
            return
        if proposal.passes:
            yield f"This probe comes from {proposal.source}. Vantages send it to each cluster's endpoint."
        else:
            yield f"This probe comes from {proposal.source}. Uncomment it once it passes in every cluster (docs/guides/checks.md)."
        yield from (f"  {finding}" for finding in map(one_line, proposal.findings))

    lines = [f"# {comment}" for comment in comments()]
    if proposal.probe is not None:
        lines.append(f"{'' if proposal.passes else '# '}probe: {flow_yaml(dict(proposal.probe))}")
    return "".join(f"  {line}\n" for line in lines)


def dns_text(names: Sequence[ProposedName]) -> str:
    """The lines of an application's `spec` about its DNS names. A name with an obstacle is a comment."""
    if not names:
        return "  # dns: [{name: …}]     # the name that clients use; no Ingress or HTTPRoute has one\n"
    lines = ["# dns:" if all(one.obstacle for one in names) else "dns:"]
    for one in names:
        entry = f"  - {flow_yaml(dict(one.entry))}"
        lines.append(f"# {entry}   # {one_line(one.obstacle)}" if one.obstacle else entry)
    return "".join(f"  {line}\n" for line in lines)


def application_text(name: str, workloads: ProposedWorkloads) -> str:
    lines = [
        f"placement: {flow_yaml(workloads.placement)}",
        "workloads:             # an entry without names also covers workloads that are added later",
        *(f"  - {flow_yaml(one)}" for one in workloads.entries),
        *([f"ignoreWorkloads: {flow_yaml(workloads.ignored)}"] if workloads.ignored else []),
    ]
    return APPLICATION.format(metadata=flow_yaml({"name": name})) + "".join(f"  {line}\n" for line in lines)


def _print_probe_summary(proposals: Mapping[str, ProposedProbe]) -> None:
    if passing := [name for name, one in proposals.items() if one.passes]:
        render.paragraph(
            f"These applications got a `probe`, which passed in every cluster that runs them: {', '.join(passing)}."
        )
    if len(passing) < len(proposals):
        render.paragraph(
            "No `probe` was enabled for these applications. A comment in each application's file says why:"
        )
    for name, one in proposals.items():
        if not one.passes:
            render.paragraph(f"{name}: {one_line(one.findings[0])}", indent="  ")


def _print_names(names: Mapping[str, Sequence[ProposedName]]) -> None:
    by_obstacle: dict[str, list[str]] = defaultdict(list)
    for proposals in names.values():
        for one in proposals:
            by_obstacle[one.obstacle].append(str(one.entry["name"]))
    if written := by_obstacle.pop("", None):
        render.paragraph(
            f"DNS names: {join_abbreviated(written)}. Add a DNSZone that contains them (docs/guides/dns.md)."
        )
    if by_obstacle:
        render.paragraph("These DNS names are commented out:")
    for obstacle, found in by_obstacle.items():
        render.paragraph(f"{join_abbreviated(found)}: {obstacle}", indent="  ")
    if nameless := [name for name, proposals in names.items() if not proposals]:
        render.paragraph(
            f"No DNS name was found for {join_abbreviated(nameless)}. If clients use one, add it under `dns`."
        )


def _print_left_out(left_out: Mapping[WorkloadRef, str]) -> None:
    names: dict[tuple[str, str], list[str]] = defaultdict(list)
    for ref, why in left_out.items():
        names[ref.namespace, why].append(ref.name)
    if names:
        render.paragraph("These workloads belong to no application, so failover never moves or stops them:")
    for (namespace, why), found in sorted(names.items()):
        render.paragraph(f"{namespace}: {join_abbreviated(found)} ({why})", indent="  ")
