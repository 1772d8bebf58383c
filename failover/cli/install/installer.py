"""Implements `failover install`: shows the plan, then installs, upgrades or restores failover, and checks the result.

A `Site` is a cluster of the installation, and its `parts` are the components that run there, such as the controller and etcd.
The `Layout` holds all sites, and `wanted` the command's options.
"""

import http.client
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from failover.cli import exit_codes, render
from failover.cli.actions.status import read_status
from failover.cli.client.client_file import ClientContext
from failover.cli.client.remote import Remote
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.git_secrets import ignore_file, ignore_secrets_of
from failover.cli.install import (
    access,
    backup_volume,
    checks,
    clouds,
    conclusion,
    etcd_access,
    files,
    first_store,
    incidents,
    policy_edits,
    restore,
)
from failover.cli.install.adoption import offer_adoption
from failover.cli.install.backups import has_lost_its_store, running_controller_pods, take_backup
from failover.cli.install.credentials import InstallKeys
from failover.cli.install.images import check_image_names, choose_images, etcd_image_sentences
from failover.cli.install.inside import how_to_open
from failover.cli.install.lock import locked
from failover.cli.install.new_defaults import NewDefaults, remember
from failover.cli.install.options import InstallOptions
from failover.cli.install.planned_changes import planned_changes
from failover.cli.install.pods import refused_pods, try_images
from failover.cli.install.printing import print_values
from failover.cli.install.record import (
    Record,
    installation_folder,
    read_record,
    uninstall_command,
    write_record,
)
from failover.cli.install.rollout import Rollout, needs_helm_upgrade
from failover.cli.install.services import make_services
from failover.cli.install.site import host_and_port
from failover.cli.install.storage import (
    changed_claims,
    enlarge_volumes,
    has_only_unbound_claims,
    pending_resizes,
)
from failover.cli.install.survey import Layout, context_of, controller_clusters, obstacles, survey
from failover.cli.install.values import choose_values
from failover.cli.install.waiting import until
from failover.cli.membership.context_names import join_command
from failover.cli.membership.files import write_private, write_texts
from failover.cli.membership.install_command import absolute_paths
from failover.cli.own_fleet import claim_state
from failover.cli.policy_source import fetch_policy
from failover.cli.pushing import active_and_local_policy, preview_changes
from failover.cli.run_plan import confirm
from failover.cli.views.policy_diff import show_changes
from failover.model import api, api_answers
from failover.model.api import SESSION_PREFIX
from failover.model.codec import to_plain
from failover.model.connections import why_connection_failed
from failover.model.endpoints import is_reachable
from failover.model.errors import PolicyError, TargetError
from failover.model.policy import Policy
from failover.model.text import join_abbreviated
from failover.policy import LoadResult, load
from failover.policy.bundle import bundle_of
from failover.policy.confinement import load_bundle
from failover.policy.lint.issuers import refuse_added_open_grants
from failover.rendering import load_rendered

RETRY_HINT = "Components that were running before are still running. Run the same command again to continue."


def install(place: Place, wanted: InstallOptions) -> int:
    """Install or upgrade failover. Returns the exit code. Raises Stop, PolicyError."""
    incidents.check_overrides(wanted.overrides)
    check_image_names(wanted.images)
    if not place.policies.is_dir():
        raise Stop(
            exit_codes.USAGE,
            f"there are no policies in {place.policies}: create a fleet with `failover init CONTEXT...`",
        )
    layout, result = Layout(), load_rendered(place.policies, elsewhere=True, vantages_follow=True)
    policy = result.policy
    record = read_record(place.state, policy.fleet.name)
    wanted = replace(wanted, contexts=wanted.contexts or tuple(record.controllers if record else ()))
    if wanted.restore and not wanted.contexts:
        wanted = replace(
            wanted, contexts=tuple(context_of(place, one) for one in controller_clusters(policy))
        )
    if not wanted.contexts:
        raise Stop(
            exit_codes.USAGE,
            "name the kubeconfig contexts that should run a controller: one, or three in three regions",
        )
    restore.check_options(wanted)
    if wanted.dry_run and wanted.print_to is not None:
        raise Stop(
            exit_codes.USAGE, "--dry-run cannot be combined with --print, which changes no cluster either"
        )
    try:
        survey(layout, place, policy, wanted)
        wanted = replace(wanted, gitops=wanted.gitops or any(one.printed for one in layout.sites))
        choose_values(layout, policy, wanted, choose_images(layout, wanted.images, record))
        if wanted.print_to is not None:
            # The GitOps tool upgrades from these files, so no later command comes before the upgrade.
            remote = replace(place, remote=access.ClientFile(policy.fleet.name).context, named=True)
            NewDefaults(remote, layout, wanted.kubeconfig, result).show(pushes=False)
            return print_values(layout, wanted.print_to)
        restore.refuse_after_interruption(() if wanted.restore else layout.controllers)
        if found := list(obstacles(layout.sites, by_helm=not wanted.gitops, restores=bool(wanted.restore))):
            raise Stop(exit_codes.ERROR, "\n".join((*found, "Nothing was changed.")))
        return Installer(place, wanted, layout, result).run()
    finally:
        for site in layout.sites:
            site.close()


class Installer:
    """Runs one installation. The constructor reads the plan's inputs. Raises Stop, PolicyError, TargetError."""

    def __init__(self, place: Place, wanted: InstallOptions, layout: Layout, result: LoadResult) -> None:
        self._place, self._wanted, self._layout, self._folder = place, wanted, layout, result
        self._policy, self._fleet = result.policy, result.policy.fleet.name
        self._backups = installation_folder(place.state, self._fleet) / "backups"
        self._restored = restore.chosen_backup(layout, wanted, self._fleet, self._backups)
        self._revoked = (
            restore.revoked_tokens(self._restored.directory, self._policy) if self._restored else set()
        )
        self._has_sent, self._after_a_stop = False, RETRY_HINT
        has_store = (
            self._restored is None
            and any(one.volumes() for one in layout.controllers)
            and any(one.secret("controller") for one in layout.controllers)
        )
        if result.manifest_problems and not has_store:
            raise PolicyError(one for found in result.manifest_problems.values() for one in found)
        if not has_store and self._restored is None:
            refuse_added_open_grants(result.open_grants, ())
            if result.unmet_clusters:
                raise PolicyError(result.unmet_clusters.values())
        bundle_of(result, place.policies, b"")  # refuses a policy that holds a secret
        self._client = access.ClientFile(self._fleet)
        self._client_before = self._client.context
        if (
            wanted.new_session_key
            and self._client.context
            and self._client.context.token.startswith(SESSION_PREFIX)
        ):
            raise Stop(
                exit_codes.USAGE,
                "--new-session-key would end your own session: use a static admin's client file",
            )
        self._new_admin = access.needs_admin(self._policy, self._client, wanted.admin, has_store=has_store)
        self._entries = None if has_store or self._restored else first_store.local_entries(place, self._fleet)
        self._credentials = InstallKeys(
            layout, installation_folder(place.state, self._fleet), self._fleet, wanted
        )
        self._files = files.gather(self._policy, layout.controllers)
        self._kept_files = files.keep_newer(self._files, layout.controllers, wanted.older_files)
        self._outside = access.external_vantage_tokens(self._policy, wanted.outside)
        self._texts = policy_edits.edited_texts(
            result, place.policies, layout, self._credentials, wanted, self._outside
        )
        timing = self._policy.fleet.timing
        self._rollout = Rollout(
            layout, wanted, self._hellos, self._incidents, (timing.rise + 1) * timing.interval_s
        )

    def run(self) -> int:
        lost = self._wanted.replace
        if (
            lost
            and all(one.name != lost for one in self._layout.controllers)
            and self._has_leader()
            and checks.is_etcd_member_healthy(self._remote(), lost)
        ):
            raise Stop(
                exit_codes.REFUSED,
                f"cannot replace the etcd member {lost}: it is healthy, not lost. Nothing was changed. To "
                f"move it, first run `{uninstall_command(context_of(self._place, lost))}`",
            )
        if self._restarts_a_controller() and (found := self._incidents()):
            raise incidents.refusal(found)
        question = self._show_plan()
        if self._wanted.dry_run:
            return exit_codes.DONE
        if question:
            confirm(self._place, self._fleet, yes=self._wanted.yes, what=question)
        with locked(self._layout.sites):
            try:
                self._change()
                unchecked = self._check()
            except (Stop, TargetError, OSError) as error:
                raise Stop(
                    error.code if isinstance(error, Stop) else exit_codes.ERROR,
                    "\n".join((str(error), *self._client_notices(), self._after_a_stop)),
                ) from None
            except KeyboardInterrupt:
                raise Stop(
                    exit_codes.INTERRUPTED, "\n".join(("", *self._client_notices(), self._after_a_stop))
                ) from None
        unusable = conclusion.show_findings(self._remote(), self._layout, self._wanted, unchecked)
        conclusion.show_next_steps(self._remote(), self._layout, self._wanted, self._client)
        for sentence in self._client_notices():
            render.paragraph(sentence)
        adopt, yes = self._wanted.adopt, self._wanted.yes
        code = exit_codes.DONE if self._restored else offer_adoption(self._remote(), adopt=adopt, yes=yes)
        if unusable:
            raise Stop(
                exit_codes.UNHEALTHY,
                f"failover is installed, but not every controller can use {join_abbreviated(unusable)}: see the "
                "reasons above. `failover validate --live` checks again.",
            )
        return exit_codes.PARTIAL if self._layout.skipped else code

    def _client_notices(self) -> Iterator[str]:
        return conclusion.client_update_notices(self._client_before, self._client.context)

    def _restarts_a_controller(self) -> bool:
        """Whether this command would restart a controller or etcd member. Restarts that a GitOps tool causes do not count."""
        return any(
            (site.runs("controller") or site.runs("etcd"))
            and (
                self._restored
                or self._credentials.news(site)
                or site.outdated_pods()
                or (not self._wanted.gitops and needs_helm_upgrade(site))
            )
            for site in self._layout.controllers
        )

    def _incidents(self, *, overridden: bool = False) -> list[tuple[str, str]]:
        """Return the outages and runs that forbid a restart, or with `overridden` those that `--override` waives."""
        with suppress(Stop):
            if self._hellos():
                found = incidents.incidents(read_status(self._remote()), self._wanted.replace)
                return [one for one in found if (one[0] in self._wanted.overrides) == overridden]
        return []

    # -- the plan ------------------------------------------------------------------------------------------------------

    def _show_plan(self) -> str:
        """Print the plan. Returns what the user has to confirm, or "" if nothing would change."""
        news = {
            one: planned_changes(
                one,
                self._layout,
                self._wanted,
                self._credentials,
                files.files_for(one, self._policy, self._files),
                restores=bool(self._restored),
            )
            for one in self._layout.sites
        }
        own = [f"{image} in {name}" for name, image in self._own_images().items()]
        render.line(f"Fleet {self._fleet}, image {', '.join(filter(None, (self._common_image(), *own)))}")
        for sentence in etcd_image_sentences(self._layout.sites):
            render.paragraph(sentence)
        rows = [
            [one.name, one.region, ", ".join(one.parts) or "-", "; ".join(found) or "none"]
            for one, found in news.items()
        ]
        render.table(["CLUSTER", "REGION", "PARTS", "CHANGES"], rows)
        more = [f"Vantages and token digests will be written into {', '.join(self._texts)}."] * bool(
            self._texts
        )
        if ranges := policy_edits.ranges_to_allow(self._policy, self._wanted.references):
            more.append(
                f"{', '.join(ranges)} will be added to the Fleet's probes.allowCidrs, so that "
                "vantages may probe your private --reference addresses."
            )
        more += [
            f"{self._wanted.admin} becomes {'an' if self._policy.users else 'the first'} admin, with a token in {self._client.path}."
        ] * self._new_admin
        if occasion := self._backup_occasion():
            more.append(
                f"A backup of the present store goes into {self._backups} first."
                if any(running_controller_pods(self._layout.controllers))
                else f"No controller is running, so the store cannot be backed up before this {occasion}."
            )
        if self._restored is not None:
            more += restore.plan_sentences(self._restored, self._layout, self._place.policies, self._policy)
        elif self._entries is not None:
            more.append(
                f"The store in {self._place.state} will be moved to the controllers, with its journal up to entry "
                f"{self._entries}. The folder {self._place.policies} becomes the active policy."
            )
        elif not self._has_leader():
            more.append(
                "No leader answers. If a controller already has a store, that store is kept. Otherwise this command "
                "creates a new store, and offers to adopt the DNS records of any earlier installation."
            )
        for sentence in (*more, *self._warnings()):
            render.paragraph(sentence)
        pushes = not self._restored and self._has_leader() and (bool(self._texts) or self._needs_push())
        if pushes:
            held, bundle = active_and_local_policy(self._remote(), self._texts)
            render.line(f"The whole policy folder {self._place.policies} will be pushed.")
            if changes := preview_changes(self._remote(), held.bundle, bundle):
                show_changes(changes, render.Format.TABLE)
        if not (more or pushes or any(news.values())):
            return ""
        # This comes last, so that it stands right above the question.
        new_defaults = NewDefaults(self._remote(), self._layout, self._wanted.kubeconfig, self._folder)
        has_effects = new_defaults.show(pushes=pushes or bool(self._restored))
        return "install this with the new defaults" if has_effects else "install this"

    def _backup_occasion(self) -> str:
        """Returns "restore" or "upgrade" if the present store is to be backed up first, and "" otherwise."""
        held = [one for one in self._layout.controllers if one.volumes()] if self._wanted.backup else []
        if self._restored:
            has_backup = any(one.secret(restore.MARK) for one in held)  # from the interrupted attempt
            return "restore" if held and not has_backup else ""
        upgrades = any(one.installed.get("image") not in (None, one.values["image"]) for one in held)
        return "upgrade" if upgrades else ""

    def _own_images(self) -> dict[str, str]:
        return {one.name: one.values["image"] for one in self._layout.sites if one.values.get("ownImage")}

    def _common_image(self) -> str:
        return next((one.values["image"] for one in self._layout.sites if not one.values.get("ownImage")), "")

    def _warnings(self) -> Iterator[str]:
        if len(controllers := self._layout.controllers) == 1:
            only = controllers[0]
            yield (
                f"There is only one controller, on SQLite. If its cluster {only.name} or its region {only.region} is lost, "
                "nothing fails over. For high availability, install into three contexts in three regions."
            )
        for one in self._policy.fleet.clusters:
            if not is_reachable(one) and one.name not in self._policy.fleet.witnesses:
                again = join_command(context_of(self._place, one.name), one.name)
                yield (
                    f"Cluster {one.name} has no endpoint to probe, so its loss would not be noticed, and automation moves no replicas "
                    f"to it. Add an endpoint: `{again} --endpoint service/NAMESPACE/NAME`"
                )
        if self._wanted.overrides and self._restarts_a_controller():
            yield from (
                f"Overriding the rule {rule}: {sentence}."
                for rule, sentence in self._incidents(overridden=True)
            )
        for site in controllers:
            yield from (*clouds.describe_proposed_values(site), *clouds.describe_new_ports(site))
            yield from backup_volume.plan_sentences(site)
            if site.name == self._wanted.replace and site.runs("etcd"):
                yield f"The etcd member in cluster {site.name} is ready, so it is not replaced despite --replace."
        yield from etcd_access.plan_sentences(controllers)
        yield from (*self._kept_files, *self._layout.skipped)

    # -- the controllers -----------------------------------------------------------------------------------------------

    def _urls(self) -> dict[str, str]:
        return {
            f"https://{host_and_port(one.address)}": one.name
            for one in self._layout.controllers
            if one.address
        }

    def _context(self) -> ClientContext | None:
        known, urls = self._client.context, tuple(self._urls())
        return (
            replace(known, controllers=urls, ca=self._credentials.trust.decode()) if known and urls else None
        )

    def _remote(self) -> Place:
        return replace(self._place, remote=self._context(), named=True)

    def _hellos(self) -> dict[str, api_answers.Hello]:
        """Return each reachable controller's answer to `hello`, by cluster. `acting` marks the leader."""
        context = self._context()
        return (
            {self._urls()[url]: hello for url, hello in Remote(context).answering().items()}
            if context
            else {}
        )

    def _has_leader(self) -> bool:
        return any(one["acting"] for one in self._hellos().values())

    def _needs_push(self) -> bool:
        """Whether the policy's installation settings changed. Ignores other changes, so that an old folder does not undo others'
        pushes.
        """
        fetch_policy.cache_clear()
        return _installation_settings(
            load_bundle(fetch_policy(self._remote()).bundle).policy
        ) != _installation_settings(load(self._place.policies, elsewhere=True).policy)

    def _push(self) -> None:
        def refusal() -> Iterator[str]:
            fetch_policy.cache_clear()
            held, bundle = active_and_local_policy(self._remote())
            try:
                answer = command(
                    self._remote(),
                    api.POLICY_PUSH,
                    api.Pushing(bundle=to_plain(bundle), base=held.revision, reason="failover install"),
                )
            except Stop as stop:
                if "missing-file" not in stop.rules:
                    raise
                yield "the kubelet has not yet delivered the new files to the leader's pod"
            else:
                render.line(f"revision {answer['revision']} of the policy is in force")

        if self._has_leader() and self._needs_push():
            until(refusal, self._wanted.timeout_s)

    # -- the steps -----------------------------------------------------------------------------------------------------

    def _change(self) -> None:
        """Carry out the plan: Services, backup, credentials, Helm releases, initial store and policy."""
        place, wanted, layout, credentials = self._place, self._wanted, self._layout, self._credentials
        known = read_record(place.state, self._fleet)
        self._save_record(has_store=bool(known and known.has_store))
        make_services(layout, wanted)
        if not wanted.gitops:
            if refused := [
                text for site in layout.sites if needs_helm_upgrade(site) for text in refused_pods(site)
            ]:
                raise Stop(exit_codes.ERROR, "\n".join(refused))
            try_images([one for one in layout.sites if needs_helm_upgrade(one)], wanted.timeout_s)
        if (occasion := self._backup_occasion()) and any(running_controller_pods(layout.controllers)):
            self._back_up(occasion)
        claim_state(place.state, place.fleet)
        untrusted = credentials.make_authority()
        client = self._client.write(tuple(self._urls()), credentials.trust.decode())
        if self._new_admin:
            access.write_admin(place.policies, wanted.admin, client.token)
        for name, token in self._outside.items():
            write_private(Path(f"{name}.token").absolute(), f"{token}\n")
            ignore_file(Path(f"{name}.token"))
        ignore_secrets_of(self._policy, place.policies)
        write_texts(self._texts)
        files.deliver_all(layout.sites, self._policy, self._files)
        if self._restored:
            first_store.rehearse_restore(place, self._restored.directory, self._revoked)
            self._after_a_stop = restore.UNFINISHED
            restore.mark_in_progress(layout.controllers, self._restored, self._backups.parent)
            self._rollout.empty(*layout.controllers)
        elif untrusted:
            credentials.write(trust_only=True)
            self._rollout.run(only_running=True)
        credentials.write()
        remember(layout, ())
        for site in () if wanted.gitops else layout.controllers:
            if changed_claims(site) and has_only_unbound_claims(site):
                self._rollout.empty(site)
            enlarge_volumes(site)
        if wanted.replace:
            self._rollout.replace_member()
        self._push()  # a new controller starts only if the policy has its vantage
        self._rollout.run()
        until(self._seed, wanted.timeout_s)
        if self._restored and not self._has_sent:
            raise Stop(
                exit_codes.ERROR, "the backup was NOT restored: a controller still has the earlier store"
            )
        restore.clear_progress_mark(layout.controllers if self._restored else (), self._backups.parent)
        if self._restored:
            self._after_a_stop = restore.RESTORED
        self._save_record(has_store=True)
        remember(layout, list(self._hellos().values()))
        self._push()
        files.deliver_all(layout.sites, self._policy, self._files, only=True)
        until(lambda: (one for site in layout.controllers for one in pending_resizes(site)), wanted.timeout_s)

    def _back_up(self, occasion: str) -> None:
        acting = {name for name, hello in self._hellos().items() if hello["acting"]}
        acting_first = sorted(self._layout.controllers, key=lambda one: one.name not in acting)
        if has_lost_its_store(acting_first):
            render.line("the controller has no store, so there is nothing to back up")
            return
        older = self._restored.directory if self._restored else None
        present, from_etcd = take_backup(acting_first, self._backups, f"before-{occasion}", older)
        if self._restored:
            self._revoked |= restore.revoked_tokens(present, self._policy)
            if from_etcd:
                self._restored = restore.with_later_entries(self._restored, present, self._fleet)

    def _save_record(self, *, has_store: bool) -> None:
        controllers, sites = (
            [one.context for one in found] for found in (self._layout.controllers, self._layout.sites)
        )
        known = read_record(self._place.state, self._fleet)
        sites = list(dict.fromkeys((*sites, *(known.contexts if known else ()))))
        kubeconfig = ":".join(absolute_paths(self._wanted.kubeconfig))
        write_record(
            self._place.state,
            self._fleet,
            Record(controllers, sites, self._common_image(), has_store, self._own_images(), kubeconfig),
        )

    def _seed(self) -> Iterator[str]:
        """Send the initial store if every controller waits. A controller that has a store copies it to etcd itself."""
        if self._has_leader():
            return
        ca, waiting = self._credentials.trust.decode(), []
        for url, site in zip(self._urls(), self._layout.controllers, strict=True):
            try:
                token = self._credentials.token(site, "controller")
                waiting.append(first_store.is_waiting_for_store(site, ca, token))
                if len(waiting) == len(self._layout.controllers) and all(waiting):
                    backup = self._restored.directory if self._restored else None
                    if backup is None and self._wanted.backup:
                        restore.refuse_empty_store(self._layout.controllers)
                    first_store.send(self._place, self._fleet, site, ca, token, backup, self._revoked)
                    self._has_sent = True
                    render.line("the controllers have received their initial store")
            except (OSError, http.client.HTTPException) as error:
                yield f"{site.name}: this machine cannot reach the controller at {url} ({why_connection_failed(error)}): {how_to_open(url)}"
                return
        try:
            hello = (
                Remote(context).call(api.HELLO, api.Nothing(), patient=False)
                if not any(waiting) and (context := self._context())
                else None
            )
        except Stop as stop:
            yield stop.sentence
        else:
            yield f"no controller is the leader{': ' + hello['no_store'] if hello and hello.get('no_store') else ''}"

    def _check(self) -> set[str]:
        """Wait until the network paths and components work. Returns the lost clusters, which were not checked."""
        timeout_s, lost = self._wanted.timeout_s, set[str]()

        def blocked() -> list[str]:
            lost.update(
                self._layout.lost, checks.lost_clusters(self._layout, self._remote(), self._wanted.replace)
            )
            return checks.blocked_paths(self._layout, self._policy, lost, timeout_s)

        render.line("checking every network path")
        until(blocked, timeout_s)
        until(lambda: checks.component_problems(self._layout, self._remote()), timeout_s)
        return lost & {one.name for one in self._policy.fleet.clusters}


def _installation_settings(policy: Policy) -> object:
    clusters = {
        (one.name, one.ipv4, one.ipv6, one.hostname, one.heartbeat_sha256) for one in policy.fleet.clusters
    }
    refused = policy_edits.refused_references(policy)
    return policy.fleet.vantages, refused, policy.fleet.witnesses, clusters, files.policy_file_names(policy)
