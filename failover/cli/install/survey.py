"""Decides which clusters (`sites`) get a controller or a vantage in `failover install`. Changes nothing.

An installation has one controller, or three in three regions; other layouts are rejected. Each remaining region gets a vantage.
A witness is a small cluster that runs a controller but no applications, as the third site of a two-region fleet. A release is
failover's Helm release.
"""

import shlex
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from failover.cli import exit_codes
from failover.cli.actions.status import read_status
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.install.access import ClientFile
from failover.cli.install.incidents import unreachable_cluster_advice
from failover.cli.install.options import InstallOptions
from failover.cli.install.record import uninstall_command
from failover.cli.install.site import CORE, Data, Site, wait
from failover.cli.install.storage import storage_obstacles
from failover.cli.membership.context_names import cluster_name_of, join_command
from failover.cli.membership.files import kubeconfig_folder, read_join_notes
from failover.cli.membership.install_command import missing_contexts
from failover.kube.joining.footprint import joined_fleet
from failover.kube.permissions.access import GrantedPermissions, describe_permissions
from failover.model.errors import LocalFault, TargetError
from failover.model.policy import Policy
from failover.model.reasons import if_rebuilt
from failover.rendering.releases import NAMESPACE

REQUIRED_RESOURCES = (
    *(("", name, NAMESPACE) for name in ("secrets", "services", "serviceaccounts", "pods")),
    *(("apps", name, NAMESPACE) for name in ("statefulsets", "deployments")),
    ("coordination.k8s.io", "leases", NAMESPACE),
)


@dataclass(kw_only=True)
class Layout:
    """The clusters of an installation.

    `earlier`: the installed controllers, with their addresses where a release has them. `skipped`: a message for each vantage
    that cannot be installed now. `lost`: installed controllers that a restore leaves out, because their clusters are
    unreachable.
    """

    sites: list[Site] = field(default_factory=list)
    earlier: dict[str, Data] = field(default_factory=dict)
    skipped: list[str] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)

    @property
    def controllers(self) -> list[Site]:
        return [one for one in self.sites if one.controller]


def by_site(sites: Sequence[Site], given: Sequence[str], option: str) -> dict[Site, list[str]]:
    """Group an option's values by cluster: `east=VALUE` applies to `east`, and a plain `VALUE` to every cluster. Raises Stop."""
    found: dict[Site, list[str]] = {one: [] for one in sites}
    for text in given:
        name, _, value = ("", "", text) if Path(text).is_file() else text.rpartition("=")
        if not (chosen := [one for one in sites if name in ("", one.name, one.context)]):
            raise Stop(
                exit_codes.USAGE,
                f"{option}: {name} is not one of the clusters {', '.join(one.name for one in sites)}",
            )
        if not value:
            raise Stop(exit_codes.USAGE, f"{option} {text} is missing a value")
        for site in chosen:
            found[site].append(value)
    return found


def survey(layout: Layout, place: Place, policy: Policy, wanted: InstallOptions) -> None:
    """Inspect the clusters, and record in `layout` which get a controller or a vantage. Raises Stop, TargetError."""
    if len(set(wanted.contexts)) == 2:
        raise Stop(exit_codes.USAGE, _explain_two_site_refusal(place, policy, wanted.contexts))
    for context in dict.fromkeys(wanted.contexts):
        try:
            _add_site(layout, place, policy, wanted, context)
        except TargetError as error:
            raise Stop(
                exit_codes.ERROR,
                f"cannot access context {context}, and nothing was changed: {error}\n  {_remedy(place, policy, wanted, context)}",
            ) from None
    _find_installed_controllers(layout, place, policy, wanted)
    if wanted.restore:
        _skip_lost_controllers(layout, place, wanted)
    _choose_controllers(layout, wanted, policy.fleet.witnesses)
    _choose_vantages(layout, place, policy, wanted)


def _remedy(place: Place, policy: Policy, wanted: InstallOptions, context: str) -> str:
    """Return advice for an unreachable context. Asks the remaining controllers whether there is an outage."""
    try:
        missing = missing_contexts(wanted.kubeconfig, wanted.contexts)
    except LocalFault:
        missing = [context]
    if context in missing:  # nothing was asked of the cluster, so nothing suggests that it is lost
        return (
            f"Pass `--kubeconfig` a file that has every context of the command ({', '.join(wanted.contexts)}), "
            "or several files separated by `:`."
        )
    names = (str(one.name) for one in policy.fleet.clusters)
    cluster, status = next((one for one in names if context_of(place, one) == context), ""), None
    with suppress(Stop):
        if cluster and (remote := ClientFile(policy.fleet.name).context):
            status = read_status(replace(place, remote=remote, named=True))
    return unreachable_cluster_advice(status, cluster or "CLUSTER")


def _explain_two_site_refusal(place: Place, policy: Policy, contexts: Sequence[str]) -> str:
    known = [one for name in policy.fleet.witnesses if (one := context_of(place, name)) not in contexts]
    command = shlex.join(("failover", "install", *dict.fromkeys(contexts), known[0] if known else "CONTEXT"))
    return (
        "two controllers cannot survive the loss of either one: etcd needs a majority of its members, which means "
        "both. Also, neither site can tell the loss of the other from a network partition.\n"
        + (
            f"  Include the witness cluster too: `{command}`."
            if known
            else "  Add a small cluster in a third region, which runs a controller and no application: "
            f"`failover join CONTEXT --witness`, then `{command}`. See docs/guides/high-availability.md."
        )
        + "\n  Or name a single context: that installs one controller, which fails if its cluster does."
    )


def _add_site(layout: Layout, place: Place, policy: Policy, wanted: InstallOptions, context: str) -> Site:
    site = Site.open(wanted.kubeconfig, context)
    try:
        identify(site, place, policy)
        if same := [one.context for one in layout.sites if one.name == site.name]:
            raise Stop(exit_codes.USAGE, f"{context} and {same[0]} are the same cluster")
    except BaseException:
        site.close()
        raise
    layout.sites.append(site)
    return site


def identify(site: Site, place: Place, policy: Policy) -> None:
    """Read the cluster's Helm release, and set the site's name and region. Raises Stop, TargetError."""
    uid, members = wait(site.cluster.uid()), {str(one.name): one for one in policy.fleet.clusters}
    site.read_release()
    if (joined := wait(joined_fleet(site.cluster))) not in ("", policy.fleet.name):
        raise Stop(
            exit_codes.REFUSED,
            f"context {site.context} leads to a cluster of fleet {joined}, but this fleet is {policy.fleet.name}. "
            "Nothing was changed. Check --kubeconfig and $KUBECONFIG",
        )
    if (fleet := site.fleet()) not in ("", policy.fleet.name):
        raise Stop(
            exit_codes.REFUSED,
            f"{site.context}: its namespace {NAMESPACE} holds the installation of fleet {fleet}, but "
            f"this fleet is {policy.fleet.name}. Nothing was changed. If the other fleet is no longer "
            f"in use, run this outside this folder: `{uninstall_command(site.context)}`",
        )
    noted = {name: read_join_notes(kubeconfig_folder(place) / f"{name}.yaml").get("uid") for name in members}
    site.name = (
        next((name for name in members if noted[name] == uid), "")
        or site.installed.get("cluster")
        or cluster_name_of(site.context)
    )
    if site.name not in members or noted[site.name] not in (None, uid) or not site.get(CORE):
        remedy = (
            if_rebuilt(site.name)
            if site.name in members
            else f"add it with `{join_command(site.context, site.name)}`"
        )
        raise Stop(
            exit_codes.USAGE,
            f"{site.context} has not joined fleet {policy.fleet.name}: {remedy}",
        )
    site.region = members[site.name].region


def context_of(place: Place, cluster: str) -> str:
    return read_join_notes(kubeconfig_folder(place) / f"{cluster}.yaml").get("context", cluster)


def controller_clusters(policy: Policy) -> list[str]:
    """The clusters in which the policy says that a controller runs."""
    clusters = {str(one.name) for one in policy.fleet.clusters}
    return [str(one.name) for one in policy.fleet.vantages if one.controller and one.name in clusters]


def _find_installed_controllers(layout: Layout, place: Place, policy: Policy, wanted: InstallOptions) -> None:
    """Find the installed controllers, including those in the policy, unless their cluster has neither release nor volume."""
    named = {one.name: one for one in layout.sites}
    for site in sorted(layout.sites, key=lambda one: len(one.installed.get("controllers", ()))):
        if site.installed.get("controller", {}).get("enabled") and not site.installed.get("servicesOnly"):
            layout.earlier |= {one["name"]: one for one in site.installed["controllers"]}
    layout.earlier |= {
        one.name: {} for one in layout.sites if one.name not in layout.earlier and one.volumes()
    }
    for name in set(controller_clusters(policy)) - set(named) - set(layout.earlier):
        other = None
        try:
            other = Site.open(wanted.kubeconfig, context_of(place, name))
            layout.earlier |= {name: {}} if other.volumes() else {}
        except TargetError:
            layout.earlier[name] = {}
        finally:
            if other is not None:
                other.close()


def _skip_lost_controllers(layout: Layout, place: Place, wanted: InstallOptions) -> None:
    """Leave unreachable controllers out of a restore, which needs no quorum.

    The user must name every reachable controller that still has its store, or there would be two stores.
    """
    for name in sorted(layout.earlier.keys() - {one.name for one in layout.sites}):
        try:
            with closing(Site.open(wanted.kubeconfig, context_of(place, name))) as other:
                if other.volumes():
                    continue
        except TargetError:
            layout.lost.append(name)
        del layout.earlier[name]


def _choose_controllers(layout: Layout, wanted: InstallOptions, witnesses: Sequence[str]) -> None:
    """Choose up to three controller clusters in different regions: installed ones first, then witnesses, then the rest."""
    named, earlier = {one.name: one for one in layout.sites}, layout.earlier
    if left := sorted(set(earlier) - set(named) - {wanted.replace}):
        raise Stop(
            exit_codes.REFUSED,
            f"this fleet has {'a controller' if len(earlier) == 1 else 'controllers'} in "
            f"{', '.join(sorted(earlier))}, but the command omits {', '.join(left)}. Nothing was "
            "changed. Name the context of every controller; or, "
            + (
                "to continue without a cluster, first run `failover uninstall CONTEXT --with-data` for it."
                if wanted.restore
                else f"if {left[0]} is lost for good, add `--replace {left[0]}`."
            ),
        )
    if wanted.replace and wanted.replace not in earlier and not earlier.keys() == named.keys():
        raise Stop(
            exit_codes.USAGE,
            f"--replace: {wanted.replace} has no controller; clusters with a "
            f"controller: {', '.join(sorted(earlier)) or 'none'}",
        )
    if wanted.replace and len(earlier) >= 3 > len(named):
        raise Stop(
            exit_codes.USAGE,
            "--replace needs three contexts: those of the two surviving controllers, and one for the new controller",
        )
    if wanted.replace in named and len(earlier) == 1:
        raise Stop(
            exit_codes.USAGE,
            f"the controller in {wanted.replace} cannot be replaced, because it has the only copy of "
            "the state store. To start over: `failover uninstall --with-data`",
        )
    by_region: dict[str, Site] = {}
    for site in sorted(
        layout.sites,
        key=lambda one: (one.name not in earlier, one.name == wanted.replace, one.name not in witnesses),
    ):
        by_region.setdefault(site.region, site)
    if len(named) > 1 and len(by_region) < 3:
        where = ", ".join(f"{one.name} in {one.region}" for one in layout.sites)
        raise Stop(
            exit_codes.USAGE,
            "three controllers need three regions, or the loss of one region would take down two "
            f"controllers: {where}. Name a cluster in a third region, which may be a witness "
            "(`failover join CONTEXT --witness`), or name only one context.",
        )
    for site in list(by_region.values())[:3]:
        site.controller = True


def _choose_vantages(layout: Layout, place: Place, policy: Policy, wanted: InstallOptions) -> None:
    """Add a vantage in each region that has neither a controller nor a separately installed vantage."""
    fleet, named = policy.fleet, {one.name: one for one in layout.sites}
    clusters, known = {str(one.name) for one in fleet.clusters}, {str(one.name) for one in fleet.vantages}
    covered = {one.region for one in layout.controllers}
    covered |= {one.region for one in fleet.vantages if not one.controller and one.name not in clusters}
    for entry in sorted(fleet.clusters, key=lambda one: (one.name not in known, one.name not in named)):
        if entry.region in covered or entry.name in (wanted.replace, *layout.lost):
            continue
        covered.add(entry.region)
        context = context_of(place, entry.name)
        try:
            # Clusters that joined from separate files may share a context's name, as kubeadm's do.
            if entry.name not in named and any(site.context == context for site in layout.sites):
                raise LocalFault(f"in this kubeconfig, its context {context} leads to another cluster")
            (named.get(entry.name) or _add_site(layout, place, policy, wanted, context)).vantage = True
        except TargetError as error:
            layout.skipped.append(
                f"Skipped installing the vantage of region {entry.region}: cannot access cluster {entry.name} ({error})."
            )


def obstacles(sites: Sequence[Site], *, by_helm: bool, restores: bool) -> Iterator[str]:
    """Yield missing permissions and StorageClasses, and values that another tool has yet to apply."""
    for site in sites:
        if not by_helm and site.installed != site.values:
            yield (
                f"{site.name} does not have the required Helm values yet: the same command with `--print DIR` "
                "writes them. Apply them, then run the command again without `--print`."
            )
        kinds = list(
            REQUIRED_RESOURCES
            if by_helm
            else (one for one in REQUIRED_RESOURCES if one[1] in ("secrets", "pods", "leases"))
        )
        if by_helm and site.values.get("priorityClass", {}).get("create", True):
            kinds.append(("scheduling.k8s.io", "priorityclasses", ""))
        if by_helm and site.values.get("newStorageClass"):
            kinds.append(("storage.k8s.io", "storageclasses", ""))
        permissions = [
            (verb, group, kind, "", namespace, "")
            for group, kind, namespace in kinds
            for verb in ("get", "create", "patch", "delete")
        ]
        if lacking := wait(GrantedPermissions(site.cluster.transport).lacking(permissions)):
            yield (
                f"{site.name}: you may not {'; '.join(describe_permissions(lacking))}. Ask an "
                "administrator of the cluster to run the same command."
            )
        elif by_helm:
            yield from storage_obstacles(site, restores=restores)
