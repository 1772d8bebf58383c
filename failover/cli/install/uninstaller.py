"""Implements `failover uninstall`, which removes failover's Helm release from each cluster, and lists what stays.

`--with-data` also deletes the store's volumes and the Secrets. `--everything` also deletes failover's `Footprint`: its tokens,
roles, admission policies, backups and namespace. Applications and their DNS records are never touched.
"""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import replace

from failover.cli import exit_codes, render
from failover.cli.actions.status import read_status
from failover.cli.directories import Place, chosen_context
from failover.cli.exit_codes import Stop
from failover.cli.install import leftovers
from failover.cli.install.lock import locked
from failover.cli.install.pods import delete_check_pods
from failover.cli.install.record import Record, forget_context, read_record, uninstall_command, write_record
from failover.cli.install.site import CORE, WORKLOADS, Site, wait
from failover.cli.install.survey import context_of, controller_clusters
from failover.cli.install.waiting import until
from failover.cli.membership.holds import release_holds
from failover.cli.run_plan import confirm
from failover.kube.fence import FENCE_PATH, HOLDS_KEY, text_in
from failover.kube.holds import held_in
from failover.kube.joining.footprint import delete_footprint, joined_fleet, read_footprint
from failover.model.errors import LocalFault, PolicyError, TargetError
from failover.model.ids import ClusterName
from failover.model.policy import ClusterEntry, Policy
from failover.model.text import join_abbreviated
from failover.policy import load
from failover.rendering import releases

DELETION_TIMEOUT_S = 120.0


def uninstall(
    place: Place, contexts: Sequence[str], kubeconfig: str, *, with_data: bool, everything: bool, yes: bool
) -> int:
    """Remove failover from these contexts, after a confirmation. Returns the exit code. Raises Stop."""
    with ExitStack() as stack:
        uninstaller = Uninstaller(place, kubeconfig, with_data=with_data or everything, everything=everything)
        uninstaller.open_sites(contexts, stack)
        return uninstaller.run(yes=yes)


class Uninstaller:
    """One run of the command. It needs neither a policy nor a record if the user names the contexts."""

    def __init__(self, place: Place, kubeconfig: str, *, with_data: bool, everything: bool) -> None:
        self._place, self._kubeconfig = place, kubeconfig
        self._with_data, self._everything = with_data, everything
        self._policy: Policy | None = None
        self._record: Record | None = None
        with suppress(PolicyError):
            self._policy = load(place.policies, elsewhere=True).policy
            self._record = read_record(place.state, self._policy.fleet.name)
        clusters = self._policy.fleet.clusters if self._policy else ()
        self._members = {entry.name: context_of(place, entry.name) for entry in clusters}
        """The context of each cluster in the policy."""
        self._contexts: list[str] = []
        self._fleets: dict[Site, str] = {}
        """The clusters that answer and are not skipped, each with its fleet, or ""."""
        self._is_complete = True

    def open_sites(self, named: Sequence[str], stack: ExitStack) -> None:
        known = list(self._record.contexts if self._record else ())
        if self._everything:
            known += self._members.values()
        self._contexts = list(dict.fromkeys(named or known))
        if not self._contexts:
            raise Stop(
                exit_codes.USAGE,
                "name the contexts to uninstall from: this machine has no record of where these policies were installed",
            )
        for context in self._contexts:
            try:
                stack.callback((site := Site.open(self._kubeconfig, context)).close)
                site.read_release()
                site.name = site.installed.get("cluster", context)
                fleet = site.fleet() or wait(joined_fleet(site.cluster))
                if self._place.fleet and fleet not in ("", self._place.fleet.name):
                    self._note_gap(
                        f"{site.name} was skipped: context {context} leads to a cluster of fleet {fleet}. "
                        f"{self._place.fleet}."
                    )
                elif site.release is None and (site.printed or any(map(site.workload, WORKLOADS))):
                    self._note_gap(
                        f"{site.name} was skipped: another tool installed failover there. Remove failover with that "
                        f"tool; then `{uninstall_command(context)}` deletes the Secrets and volumes."
                    )
                else:
                    self._fleets[site] = fleet
            except TargetError as error:
                self._note_gap(f"cannot access context {context}, so nothing was removed there: {error}")

    def run(self, *, yes: bool) -> int:
        installed = [
            site
            for site in self._fleets
            if site.release or (self._with_data and (site.fleet() or site.volumes()))
        ]
        removable = {}
        if self._everything:
            removable = {site: wait(read_footprint(site.cluster)).removable for site in self._fleets}
        if sites := [site for site in self._fleets if site in installed or removable.get(site)]:
            fleet = self._fleet_of(sites)
            if self._everything:
                self._refuse_to_lock_controllers_out(sites)
            left, others = self._controllers_left(), self._others_with_holds(sites, fleet)
            self._show_plan(sites, fleet, others)
            for site, objects in removable.items():
                leftovers.show(f"To be deleted in {site.name}:", leftovers.object_lines(objects))
            confirm(self._place, fleet, yes=yes, what="uninstall")
            if installed:
                with locked(installed):
                    _remove(installed, with_data=self._with_data)
            if self._everything or not left:
                self._is_complete &= _release(sites, others)
            if self._everything:
                self._delete_footprints(sites)
            if self._with_data:
                self._forget(sites, fleet)
        elif self._fleets:
            what = "nothing to remove" if self._everything else "no Helm release of failover"
            render.line(f"there is {what} in {', '.join(site.name for site in self._fleets)}")
        self._show_leftovers()
        return exit_codes.DONE if self._is_complete else exit_codes.PARTIAL

    def _note_gap(self, sentence: str) -> None:
        self._is_complete = False
        render.paragraph(sentence)

    def _fleet_of(self, sites: Sequence[Site]) -> str:
        fleets = sorted({self._fleets[site] for site in sites} - {""})
        if len(fleets) > 1:
            raise Stop(
                exit_codes.USAGE,
                f"these clusters belong to different fleets ({' and '.join(fleets)}): name the clusters of only one fleet",
            )
        if fleets:
            return fleets[0]
        return self._policy.fleet.name if self._policy else "unknown"

    def _members_among(self, sites: Iterable[Site]) -> list[str]:
        contexts = {site.context for site in sites}
        return [name for name, context in self._members.items() if context in contexts]

    def _refuse_to_lock_controllers_out(self, sites: Sequence[Site]) -> None:
        """Controllers that stay could no longer fail over to or from a cluster that has lost their account."""
        members = self._members_among(sites)
        if not members or self._policy is None:
            return
        known = {self._members[ClusterName(name)] for name in controller_clusters(self._policy)}
        known.update(self._record.controllers if self._record else ())
        known.difference_update(site.context for site in self._fleets)
        if staying := list(filter(self._may_run_controller, sorted(known))):
            raise Stop(
                exit_codes.REFUSED,
                f"the controllers in {', '.join(staying)} would lose their access to {', '.join(members)}. Nothing was "
                f"changed. Name their contexts too, or first take the cluster out of the fleet: `failover unjoin {members[0]}`",
            )

    def _may_run_controller(self, context: str) -> bool:
        try:
            with closing(Site.open(self._kubeconfig, context)) as site:
                return bool(site.workload("controller"))
        except TargetError:
            # The loss of a cluster that the user wants to clear too must not keep the others' tokens alive.
            return context not in self._contexts

    def _show_plan(self, sites: Sequence[Site], fleet: str, others: Sequence[ClusterEntry]) -> None:
        render.paragraph(
            f"This removes the failover installation of fleet {fleet} from {', '.join(site.name for site in sites)}. "
            "Applications keep running, and their DNS records stay as they are."
        )
        if left := self._controllers_left():
            render.paragraph(f"Controllers stay in {', '.join(sorted(left))}.")
        elif self._ends_the_fleet():
            render.paragraph("Nothing fails over or back afterwards.")
            for domain in self._moved_domains(fleet):
                render.paragraph(
                    f"{domain} has not failed back, so its clients and replicas stay where they were moved. "
                    f"To bring them back first: `failover failback {domain}`"
                )
        if self._everything or not left:
            holding = [site.name for site in sites if _holds_counts(site)]
            holding += [entry.name for entry in others]
            if holding:
                render.paragraph(
                    f"Any replica counts that are held in {join_abbreviated(holding)} are released. Your delivery tool "
                    "then restores Git's counts, which can stop replicas that serve clients."
                )
        if self._everything:
            render.paragraph("The store's volumes, the backups in the clusters and all tokens are deleted.")
        elif self._with_data:
            render.paragraph(
                "The store's volumes and the Secrets are deleted. The volume claim failover-backups stays."
            )
        else:
            render.paragraph(
                "The store's volumes and the Secrets stay, for the next `failover install`; --with-data deletes them."
            )

    def _moved_domains(self, fleet: str) -> list[str]:
        """Empty if no controller answers or the client file is broken. Neither may keep anybody from uninstalling."""
        if self._place.fleet is None or self._place.fleet.name != fleet:
            return []
        with suppress(Stop, LocalFault):
            if remote := chosen_context(self._place.fleet):
                return [
                    move["domain"]
                    for move in read_status(replace(self._place, remote=remote)).get("moves", ())
                ]
        return []

    def _controllers_left(self) -> set[str]:
        if self._record is not None:  # the values of a cluster that was away may be old
            return set(self._record.controllers) - {site.context for site in self._fleets}
        named = {entry["name"] for site in self._fleets for entry in site.installed.get("controllers", ())}
        return named - {site.name for site in self._fleets}

    def _ends_the_fleet(self) -> bool:
        """False if the user has left controllers out, or names only clusters that have left the fleet."""
        if self._controllers_left().difference(self._contexts):
            return False
        names_a_member = not set(self._members.values()).isdisjoint(self._contexts)
        return self._policy is None or names_a_member or any(site.installed for site in self._fleets)

    def _others_with_holds(self, sites: Sequence[Site], fleet: str) -> list[ClusterEntry]:
        """The clusters that may hold counts which no controller would end, although nothing is uninstalled there."""
        if self._controllers_left() or self._policy is None or self._policy.fleet.name != fleet:
            return []
        if self._everything and not any(site.installed for site in sites):
            return []  # no controller goes now, and one that this machine does not know may still need them
        names = {site.name for site in sites}
        if self._everything:  # a cluster that answers is among `sites`, or has no holds
            names.update(self._members_among(self._fleets))
        return [
            entry for entry in self._policy.fleet.clusters if entry.hold_replicas and entry.name not in names
        ]

    def _delete_footprints(self, sites: Sequence[Site]) -> None:
        deleting = []
        for site in sites:
            try:
                wait(delete_footprint(site.cluster))
                deleting.append(site)
            except TargetError as error:
                self._note_gap(f"not everything could be deleted in {site.name}: {error}")

        def remaining() -> Iterator[str]:
            for site in deleting:
                for line in leftovers.object_lines(wait(read_footprint(site.cluster)).removable):
                    yield f"{site.name}: {line} is still being deleted"

        with suppress(Stop):  # the list of leftovers names them
            until(remaining, DELETION_TIMEOUT_S)

    def _forget(self, sites: Sequence[Site], fleet: str) -> None:
        record = read_record(self._place.state, fleet)
        if record and set(record.contexts) <= {site.context for site in self._fleets}:
            write_record(self._place.state, fleet, None)
        for site in sites:
            forget_context(self._place.state, fleet, site.context)

    def _show_leftovers(self) -> None:
        has_removable = False
        for site in self._fleets:
            try:
                footprint = wait(read_footprint(site.cluster))
            except TargetError as error:
                self._note_gap(f"cannot list what is left in {site.name}: {error}")
                continue
            leftovers.show(f"Left in {site.name}:", leftovers.in_cluster(footprint))
            has_removable |= bool(footprint.removable)
            if self._everything and (footprint.removable or footprint.unread):
                self._is_complete = False
        if self._policy is None or set(self._fleets.values()) - {"", self._policy.fleet.name}:
            render.paragraph(
                f"DNS zones and local files were not looked at: {self._place.policies} has no valid policy of this fleet."
            )
        elif self._ends_the_fleet():  # otherwise its records and files are still in use
            if others := [name for name, context in self._members.items() if context not in self._contexts]:
                render.paragraph(
                    f"Not looked at: {', '.join(others)}. What `failover join` has made there stays."
                )
            leftovers.show("Left in DNS:", leftovers.in_dns(self._policy))
            leftovers.show("Left on this machine:", leftovers.on_this_machine(self._place, self._policy))
        if self._everything and not self._is_complete:
            render.paragraph("Not everything is removed. The same command continues.")
        elif self._everything:
            names = ", ".join(site.name for site in self._fleets)
            render.paragraph(f"No token, role or admission policy of failover is left in {names}.")
        elif has_removable and self._ends_the_fleet():
            render.paragraph(
                "`failover uninstall --everything` deletes what is failover's in all clusters of the fleet."
            )


def _holds_counts(site: Site) -> bool:
    return bool(held_in(text_in(site.get(FENCE_PATH), HOLDS_KEY)))


def _release(sites: Sequence[Site], others: Sequence[ClusterEntry]) -> bool:
    """Release the fleet's replica holds, which no controller would end any more. Returns whether that worked everywhere."""
    done = [release_holds(one.name, one.context, one.cluster.config, switch_off=False) for one in sites]
    done += [release_holds(one.name, "CONTEXT", one.access, switch_off=False) for one in others]
    return all(done)


def _remove(sites: Sequence[Site], *, with_data: bool) -> None:
    for site in sites:
        delete_check_pods(site)
        if site.release is not None:
            releases.uninstall(site.kubeconfig, site.context)
    until(
        lambda: (
            f"{site.name}: pod {one['metadata']['name']} has not terminated. If Helm did "
            "not install it, remove it with the tool that did."
            for site in sites
            for one in site.pods()
        ),
        DELETION_TIMEOUT_S,
    )
    emptied = sites if with_data else ()
    for site in emptied:
        for name in site.volumes():
            site.delete(f"{CORE}/persistentvolumeclaims/{name}")
    until(
        lambda: (
            f"{one.name}: volume {name} has not been deleted yet" for one in emptied for name in one.volumes()
        ),
        DELETION_TIMEOUT_S,
    )
    for site in emptied:
        for secret in site.secrets():
            site.delete(f"{CORE}/secrets/{secret['metadata']['name']}")
    render.line(f"failover is removed from {', '.join(one.name for one in sites)}.")
