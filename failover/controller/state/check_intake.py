"""Receives the results of application health checks from the vantages, and passes each to `Checks`, once and in order.

A request *by name* resolves a DNS name such as `shop.example.com`, as a client does. These results are also stored, to measure
drills and the recovery time (`rto`). Requests on long-lived (`kept`) connections are counted separately, so that they do not
affect the `rto`.
"""

from failover.controller.drills.kept_connections import order_id
from failover.controller.state.context import Context
from failover.model.checks import host_of
from failover.model.ids import ApplicationName, ClusterName
from failover.model.name_samples import NameSample
from failover.model.observation import Observation, Outcome, Signal
from failover.model.policy import Application, Policy
from failover.model.verdict import Vote


class CheckIntake:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._latest: dict[tuple[str | bool, ...], tuple[str, int, float]] = {}
        """By vantage and series: the boot, number and time of its latest answer."""
        self._policy: Policy | None = None
        self._applications: dict[ApplicationName | None, Application] = {}
        self._names: set[tuple[ApplicationName | None, str]] = set()
        """Each application's DNS names, and the hosts that are requested for them."""
        self._measures_clients = False

    def take(self, observation: Observation, suspect: str) -> None:
        """Records one result, unless its subject is not in the policy. `suspect`: why the vantage distrusts its own results."""
        context, subject = self._context, observation.subject
        if self._policy is not context.policy:
            self._follow(context.policy)
        application = self._applications.get(subject.application)
        if subject.application and not (application and self._is_known(observation)):
            return
        at_mono = context.ports.clock.now().mono - observation.age_s
        by_name, people = observation.signal is Signal.BY_NAME, context.operator_state
        if people.cordons and observation.vantage in people.cordoned_vantages:
            suspect = "it is cordoned"
        elif not by_name:
            self._log(observation, at_mono, suspect)
        if application is None or observation.recheck:
            return
        cluster, reached, clusters = subject.cluster, observation.reached, context.policy.fleet.region_of
        if observation.kept is not None:
            if observation.kept.id == order_id(context) and cluster in clusters:
                context.kept_counts.add(observation, at_mono, suspect)
            return
        if (cluster and cluster not in clusters) or (reached and reached not in clusters):
            return
        key = (observation.vantage, application.name, cluster, observation.name, bool(observation.burst))
        boot_id, sequence, last_mono = self._latest.get(key) or ("", -1, float("-inf"))
        if observation.sequence <= sequence if observation.boot_id == boot_id else at_mono < last_mono:
            return
        at_mono = max(at_mono, last_mono)
        self._latest[key] = (observation.boot_id, observation.sequence, at_mono)
        meaning = None
        if not suspect:
            # The passes of a burst would look like a recovery without its failures.
            counts = (observation.outcome.is_success and not observation.burst) or not self._has_path_problem(
                observation
            )
            meaning = context.checks.take(observation, at_mono, counts=counts)
        if by_name and self._measures_clients:
            self._keep_sample(application, observation, at_mono, suspect, meaning)

    def _log(self, observation: Observation, at_mono: float, suspect: str) -> None:
        """Adds a direct request to its endpoint's log. The passes of a suspect vantage still count."""
        checks = self._context.checks
        passed = checks.shows_life(observation)
        if passed or (passed is False and not suspect):
            checks.logs.take(observation, at_mono, passed=passed)

    def _follow(self, policy: Policy) -> None:
        self._policy, self._measures_clients = policy, policy.measures_clients
        self._applications = {one.name: one for one in policy.applications}
        self._names = {
            (one.name, name)
            for one in policy.applications
            for dns in one.dns
            for name in (dns.name, host_of(dns.name))
        }

    def _is_known(self, observation: Observation) -> bool:
        is_probe = observation.signal is Signal.DATA_PLANE
        if not observation.name:
            return is_probe or bool(observation.burst) or observation.recheck
        return not is_probe and (observation.subject.application, observation.name) in self._names

    def _has_path_problem(self, observation: Observation) -> bool:
        """Whether this vantage votes the whole cluster down although the cluster is not down.

        Its failed checks then say nothing about the application. The cluster's verdict reports the network problem.
        """
        cluster = ClusterName(observation.subject.cluster or observation.reached)
        verdict = self._context.judgement.of_cluster(cluster)
        if verdict is None or verdict.kind.no_longer_serves:
            return False
        return any(one.vantage == observation.vantage and one.vote is Vote.DOWN for one in verdict.data.votes)

    def _keep_sample(
        self,
        application: Application,
        observation: Observation,
        at_mono: float,
        suspect: str,
        meaning: bool | None,
    ) -> None:
        """Stores the result of a request by name. `meaning` is whether a client was served, or None if unknown."""
        context = self._context
        if suspect or observation.outcome is Outcome.LOCAL:
            meaning = None
        elif not context.checks.is_inferred(application.name, host_of(observation.name)):
            meaning = observation.outcome.is_success
        context.name_samples.add(
            NameSample(
                vantage=observation.vantage,
                application=application.name,
                name=observation.name,
                at_mono=at_mono,
                succeeded=meaning,
                leads_to=tuple(one for one in observation.leads_to if one in context.policy.fleet.region_of),
                detail=f"vantage {observation.vantage} abstains: {suspect}"
                if suspect
                else observation.detail,
            )
        )
