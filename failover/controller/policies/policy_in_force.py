"""Activates a changed policy or changed manifests in the running controller, without a restart.

The `source` is a folder or the store. When cluster `west` is added there, this module has a client opened for `west`, and
starts probing and reading it. A `release` is one version of an application's manifests. `duties` say which clusters should
serve each application now, and so where the application is checked.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress

from failover.controller.own_vantage import OwnVantage
from failover.controller.policies.policy_watcher import NO_MANIFESTS, PolicySource
from failover.controller.state.check_scopes import ScopeFinder
from failover.controller.state.context import Context
from failover.controller.state.probes import ActiveProbes
from failover.controller.watchdog import WORK_S
from failover.model.bursts import as_check
from failover.model.errors import FailoverError, StoreError
from failover.model.ids import ApplicationName, ClusterName, Subject
from failover.model.journal import PolicyLoaded
from failover.model.objects import Manifests
from failover.model.observation import ProbeDefinition, Signal
from failover.model.policy import Policy
from failover.policy.generation import describe_removals

KUBECONFIGS_EVERY_S = 10.0
OpenTargets = Callable[[Policy], Awaitable[bool]]
"""Opens the clusters and zones that a policy names, and closes the others. True if any has changed."""


class ActivePolicy:
    """Keeps the controller's policy, manifests and probes in step with the source. Its loops run until cancelled.

    The constructor raises if the initial policy cannot be activated.
    """

    def __init__(
        self, context: Context, source: PolicySource, vantage: OwnVantage, open_targets: OpenTargets
    ) -> None:
        self._context, self._vantage, self._open_targets = context, vantage, open_targets
        self.source, self.probes = source, ActiveProbes(context.ports, source.read_ca)
        self._scopes = ScopeFinder(context)
        self._observing = False
        self._changes: asyncio.Queue[Policy] = asyncio.Queue()
        self._opening = asyncio.Lock()
        self._taken = NO_MANIFESTS
        self._install(context.policy)

    def _install(self, policy: Policy) -> None:
        """Put a policy in force, or raise and change nothing: its probes may name a CA bundle that is gone (I29)."""
        self.probes.define(policy)
        self._context.use_policy(policy)
        self._follow_probes()

    def _follow_probes(self) -> None:
        policy, checks = self._context.policy, self._context.checks
        checks.follow(policy, self.probes.duties, self.probes.all)
        checks.logs.follow(policy.fleet, self.probes.hashes)

    async def use_policy(self, policy: Policy) -> None:
        """Replace the policy by another valid one. Unfinished runs keep their plans; new plans follow the new policy."""
        context, before, previous = self._context, self._context.policy, self._context.policy.generation
        if policy.generation == previous:
            return
        self._install(policy)
        self._restart_observing()
        sentence = f"policy {policy.generation} is now active, replacing {previous}{describe_removals(before, policy)}"
        context.emit_event("policy.loaded", sentence)
        if context.leadership.acting(context.now()):
            await context.append([("", PolicyLoaded(generation=policy.generation, previous=previous))])

    async def use_manifests(self, manifests: Mapping[ApplicationName, Manifests]) -> None:
        """Loads the manifests of the policy's applications. Only a deploy applies them to clusters."""
        releases, ports = self._context.releases, self._context.ports
        if manifests and not releases.key:
            await releases.make_key(ports.store, ports.random)
        releases.use_manifests(manifests)
        self._merge_releases()

    async def load_releases(self) -> None:
        """Load what was deployed and deleted. Another leader may have changed it."""
        names = [one.name for one in self._context.policy.applications]
        await self._context.releases.load(self._context.ports.store, names)
        self._merge_releases()

    def _merge_releases(self) -> None:
        """Add the workloads from the applications' manifests to the policy, and start reading any new ones."""
        before = self._named_workloads()
        self._context.use_policy()
        if before != self._named_workloads():
            self._restart_observing()

    def _named_workloads(self) -> list[int]:
        return [
            sum(not one.by_selector for one in each.workloads) for each in self._context.policy.applications
        ]

    # -- probes and readings -------------------------------------------------------------------------------------------

    def start_observing(self) -> None:
        """Probe and read the fleet from now on."""
        self._observing = True
        self._restart_observing()

    def _restart_observing(self) -> None:
        self._send_probes()
        if self._observing:
            self._context.observed.start(self._context.policy)

    def _send_probes(self) -> None:
        """Pass the current probe definitions to the application checks and to the controller's own vantage."""
        self._follow_probes()
        if self._observing:
            self._vantage.follow(self._context.policy, self.probes.all)

    def follow_duties(self) -> None:
        """Check each application in the clusters that should serve it now."""
        if (duties := self._scopes.scopes()) != self.probes.duties:
            self.probes.define_checks(self._context.policy, duties)
            self._send_probes()

    def probe_of(self, subject: Subject) -> ProbeDefinition | None:
        """Return the request with which the vantages probe the subject's data plane."""
        probes = (one for one in self.probes.definitions if one.signal is Signal.DATA_PLANE)
        return next((one for one in probes if one.subject == subject), None)

    def checks_at(self, name: ApplicationName, cluster: ClusterName) -> list[ProbeDefinition]:
        """Return the requests that test an application in a cluster: its own probe, or else the checks inferred for it.

        Their results affect no health verdict.
        """
        context, subject = self._context, Subject(cluster=cluster, application=name)
        if name not in self.probes.duties:  # a command without a controller has no turns
            self.follow_duties()
        if context.checks.duty(name).unchecked or cluster not in context.policy.fleet.region_of:
            return []
        if (application := context.policy.application(name)).data_probe is not None:
            own = (one for one in self.probes.definitions if one.subject == subject)
            return [as_check(one) for one in own]
        return list(self.probes.builder(context.policy).inferred_at(application, cluster))

    def kept_requests_at(self, name: ApplicationName, cluster: ClusterName) -> list[ProbeDefinition]:
        """Return one request for each endpoint at which the application's clients may keep a connection to a cluster."""
        policy = self._context.policy
        application = next((own for own in policy.applications if own.name == name), None)
        if application is None or not application.checked or cluster not in policy.fleet.region_of:
            return []
        own_probe = self.probe_of(Subject(cluster=cluster, application=name))
        return self.probes.builder(policy).kept_requests_at(application, cluster, own_probe)

    def _targets_changed(self) -> None:
        self.probes.define(self._context.policy)
        self._restart_observing()

    def follow_members(self) -> None:
        """After a zone was read, probes the load balancers to which its routing records now point."""
        policy, zones = self._context.policy, self._context.observed.zones.values()
        if self.probes.follow_members(policy, zones):
            self._send_probes()

    # -- the source ----------------------------------------------------------------------------------------------------

    async def watch_source(self) -> None:
        """Queue the source's changes for `follow_policy`."""
        await self.source.watch(self._changes.put_nowait, self._report_problems)

    async def follow_policy(self) -> None:
        """Activates changed policies. A policy that cannot be activated is reported like an invalid file and changes nothing
        (I29).
        """
        while True:
            changed = await self._changes.get()
            try:
                with self._context.ports.watchdog.turn("activating a policy", WORK_S, must_succeed=False):
                    await self._adopt(changed)
            except FailoverError as error:
                self.source.refuse(f"is valid, but cannot be activated: {error}")
                self._report_problems()

    async def follow_manifests(self, every_s: float) -> None:
        """Loads changed manifests periodically, retrying after a store error."""
        while True:
            with suppress(StoreError):
                await self._load_changed_manifests()
            await self._context.ports.clock.sleep(every_s)

    async def follow_kubeconfigs(self) -> None:
        """Read kubeconfigs again that were missing or have changed, e.g. after a rotation of credentials."""
        while True:
            await self._context.ports.clock.sleep(KUBECONFIGS_EVERY_S)
            if await self._open_targets(self._context.policy):
                self._targets_changed()

    async def read_source(self) -> None:
        """Reloads the source at once, because a deploy or push has just changed it. Raises UsageError."""
        if (changed := await self.source.refresh_rendered()) is not None:
            await self._adopt(changed)
        self.source.require_valid()
        await self._load_changed_manifests()
        self._context.releases.problems = self.source.not_deployable()

    async def _adopt(self, changed: Policy) -> None:
        """Open the clusters and zones of a changed policy, then activate it."""
        known = changed.generation == self._context.policy.generation
        async with self._opening:  # of two pushes in quick succession, the later one must be adopted last
            await self._open_targets(changed)
        # The journal's trouble is told where it begins: the policy is in force, only the journal does not say so.
        with suppress(StoreError):
            await self.use_policy(changed)
        if known and self.source.bundles_changed:
            self._targets_changed()

    async def _load_changed_manifests(self) -> None:
        if (found := self.source.latest_manifests()) is not self._taken:
            self._context.releases.problems = self.source.not_deployable()
            self._context.releases.unmet = self.source.unchecked_requirements()
            await self.use_manifests(found)
            self._taken = found

    def _report_problems(self) -> None:
        for problem in self.source.problems:
            self._context.emit_event("policy.refused", str(problem))
        for name, problems in self.source.manifest_problems.items():
            for problem in problems:
                self._context.emit_event("manifests.refused", str(problem), application=name)
