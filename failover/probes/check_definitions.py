"""Builds the requests ("checks") with which vantages test that applications serve clients. The requests hold no secrets.

Some go directly to a cluster, such as `shop.example.com` at the address of `east`. Others resolve the DNS name as a client does
("by name"). An application also gets an "inferred" check, `GET /`, which takes its port and protocol from the cluster's
probe.
"""

from collections.abc import Callable, Iterator, Mapping

from failover.model.checks import CheckScope, CheckScopes, host_of
from failover.model.endpoints import probed_targets
from failover.model.ids import ClusterName, Subject
from failover.model.observation import ByName, ProbeDefinition, ProbeKind, Signal
from failover.model.policy import Application, DataProbe, Policy, TrafficOrder
from failover.model.values import replace, value_type
from failover.probes.definitions import cluster_addresses

CHECK_EVERY_S = 10.0
"""The minimum time between two inferred checks that one vantage sends to the same application and cluster."""
CHECKS_PER_S = 50.0
"""The most checks a second that one vantage sends while no answer changes. A fleet with more checks gets a longer interval."""
CERTIFICATE_EVERY_S = 60.0
HTTP_PORT, HTTPS_PORT = 80, 443
RoutingTargets = Mapping[tuple[str, str], tuple[str, ...]]
"""Maps (DNS name, cluster) to the addresses or host names of that cluster's routing record, for DNS names with `steer`."""


@value_type
class CheckBuilder:
    """Builds the application checks of a policy.

    `read_ca(path)` returns the PEM text of a CA bundle. `members` says where each cluster's routing record points.
    """

    policy: Policy
    read_ca: Callable[[str], str]
    members: RoutingTargets

    def build(self, duties: CheckScopes) -> tuple[tuple[ProbeDefinition, ...], tuple[ProbeDefinition, ...]]:
        """Returns the checks sent directly to clusters, and the requests sent through DNS. `duties` says where to check each
        application.
        """
        checks, by_name = list[ProbeDefinition](), list[ProbeDefinition]()
        for application in self.policy.applications:
            duty = duties.get(application.name)
            if duty is not None and not duty.unchecked:
                checks += self._checks(application, duty)
            by_name += self._requests(application, duty)
        stretch = sum(1 / one.interval_s for one in (*checks, *by_name) if one.quickest_s) / CHECKS_PER_S
        return _scale_intervals(checks, stretch), _scale_intervals(by_name, stretch)

    def inferred_at(self, application: Application, cluster: ClusterName) -> Iterator[ProbeDefinition]:
        """One inferred check for each DNS name that lists the cluster."""
        entry = self.policy.fleet.cluster(cluster)
        for name in _dns_names(application, cluster):
            targets = self._targets(application, name, cluster)
            request = self._inferred(application, name, entry.data_probe)
            if targets and request is not None:
                if application.traffic is TrafficOrder.ADAPTIVE and application.data_probe is None:
                    request = replace(request, rechecked=True)
                yield _directed_at_cluster(request, cluster, targets)

    def kept_requests_at(
        self, application: Application, cluster: ClusterName, own_probe: ProbeDefinition | None
    ) -> list[ProbeDefinition]:
        """One request for each endpoint of the application's DNS names in the cluster. Empty if it speaks no HTTP."""
        by_endpoint: dict[str, ProbeDefinition] = {}
        probe = application.data_probe
        # A probe with an `address` does not go the way of the clients.
        if probe and own_probe and probe.probe is not ProbeKind.TCP and not probe.address:
            by_endpoint[own_probe.address] = own_probe
        if _may_answer_get(probe):
            for request in self.inferred_at(application, cluster):
                by_endpoint.setdefault(request.address, request)
        return list(by_endpoint.values())

    def _checks(self, application: Application, duty: CheckScope) -> Iterator[ProbeDefinition]:
        """Yields inferred checks for serving clusters. Standby clusters get certificate checks."""
        for cluster in (one for one in application.clusters if one in self.policy.fleet.region_of):
            if cluster not in duty.serving:
                yield from self._certificate_checks(application, cluster) if duty.serving else ()
            elif not duty.probe_only and _may_answer_get(application.data_probe):
                yield from self.inferred_at(application, cluster)

    def _certificate_checks(
        self, application: Application, cluster: ClusterName
    ) -> Iterator[ProbeDefinition]:
        probe = application.data_probe or self.policy.fleet.cluster(cluster).data_probe
        for name in _dns_names(application, cluster):
            targets = self._targets(application, name, cluster)
            request = self._inferred(application, name, probe)
            if targets and request is not None and (request.tls_port or request.probe is ProbeKind.HTTPS):
                every_s = CERTIFICATE_EVERY_S
                request = replace(request, certificate_only=True, interval_s=every_s, quickest_s=every_s)
                yield _directed_at_cluster(request, cluster, targets)

    def _targets(self, application: Application, name: str, cluster: ClusterName) -> tuple[str, ...]:
        """Returns the addresses or host names at which clients of `name` reach the cluster.

        This is the name's or the cluster's endpoint, unless the policy names a routing record, which may point to the application's own load
        balancer.
        """
        if any(one.name == name and cluster in dict(one.identifiers) for one in application.dns):
            return tuple(dict.fromkeys(one.rstrip(".") for one in self.members.get((name, cluster), ())))
        return probed_targets(application, name, self.policy.fleet.cluster(cluster))

    def _requests(self, application: Application, duty: CheckScope | None) -> Iterator[ProbeDefinition]:
        """Yields one request through DNS per DNS name, because clients send every cluster the same request.

        Uses the application's probe, or else that of the name's first cluster. Drills and `rto` measure times, so they get a
        request at every probe interval.
        """
        fleet, measured = self.policy.fleet, self.policy.measures_clients
        own = application.data_probe
        if not application.checked or (own is None and (duty is None or duty.unchecked)):
            return
        if not measured and not (duty and duty.serving):
            return
        entries = [fleet.cluster(one) for one in application.clusters if one in fleet.region_of]
        for name in _dns_names(application):
            records = [one for one in application.dns if one.name == name]
            named = (fleet.cluster(one).data_probe for one in records[0].clusters if one in fleet.region_of)
            probe = own or next(named, DataProbe())
            request = None if own else self._inferred(application, name, probe)
            if request is None and not (own or measured):
                continue
            request = request or self._definition_from_probe(application, name, probe)
            resolvers = (server for one in records for server in self.policy.zone(one.zone).resolvers)
            places = tuple(
                cluster_addresses(
                    entry,
                    (*self.members.get((name, entry.name), ()), *probed_targets(application, name, entry)),
                )
                for entry in entries
            )
            asked = ByName(name=name, resolvers=tuple(dict.fromkeys(resolvers)), places=places)
            request = replace(request, by_name=asked)
            yield (
                replace(request, interval_s=fleet.timing.interval_s, quickest_s=0.0) if measured else request
            )

    def _inferred(self, application: Application, name: str, probe: DataProbe) -> ProbeDefinition | None:
        """Derives an inferred check from a probe. Returns None if the probe does not reveal an HTTP port.

        Port 80 also implies trying HTTPS: `join` probes port 80 when it cannot verify the ingress's certificate, although
        clients use HTTPS.
        """
        kind: ProbeKind | None = probe.probe
        if kind is ProbeKind.TCP:
            kind = {HTTP_PORT: ProbeKind.HTTP, HTTPS_PORT: ProbeKind.HTTPS}.get(probe.port)
        if kind is None:
            return None
        ca_file = (application.data_probe or probe).ca_file or probe.ca_file
        bare = DataProbe(probe=kind, port=probe.port, ca_file=ca_file)
        tls_port = HTTPS_PORT if (kind, probe.port) == (ProbeKind.HTTP, HTTP_PORT) else 0
        return replace(self._definition_from_probe(application, name, bare), inferred=True, tls_port=tls_port)

    def _definition_from_probe(
        self, application: Application, name: str, probe: DataProbe
    ) -> ProbeDefinition:
        timing, host = self.policy.fleet.timing, host_of(name)
        every_s = max(CHECK_EVERY_S * len(_dns_names(application)), timing.interval_s)
        every_s = round(every_s / (1 - timing.jitter) + 0.05, 1)  # so that jitter never makes it shorter
        return ProbeDefinition(
            subject=Subject(cluster=ClusterName(""), application=application.name),
            signal=Signal.BY_NAME,
            probe=probe.probe,
            address=host,
            port=probe.port,
            server_name=host,
            host=host,
            path=probe.path,
            statuses=probe.statuses,
            body_contains=probe.body_contains,
            options=probe.options if probe is application.data_probe else None,
            ca_pem=self.read_ca(probe.ca_file),
            interval_s=every_s,
            quickest_s=every_s,
            timeout_s=timing.timeout_s,
            max_per_s=application.max_checks_per_s,
        )


def _may_answer_get(probe: DataProbe | None) -> bool:
    """False if the application's probe shows that it does not speak plain HTTP(S) to everybody."""
    if probe and probe.options and (probe.options.grpc_service is not None or probe.options.certificate_file):
        return False
    return probe is None or probe.probe is not ProbeKind.TCP or probe.port in (HTTP_PORT, HTTPS_PORT)


def _dns_names(application: Application, cluster: ClusterName | None = None) -> list[str]:
    return list(dict.fromkeys(one.name for one in application.dns if cluster in (None, *one.clusters)))


def _directed_at_cluster(
    request: ProbeDefinition, cluster: ClusterName, targets: tuple[str, ...]
) -> ProbeDefinition:
    subject = replace(request.subject, cluster=cluster)
    return replace(
        request, subject=subject, signal=Signal.CHECK, address=targets[0], more_addresses=targets[1:]
    )


def _scale_intervals(definitions: list[ProbeDefinition], factor: float) -> tuple[ProbeDefinition, ...]:
    """Multiplies check intervals by `factor`, rounded up so that adding one application does not restart every series."""
    whole = -int(-factor // 1)
    return tuple(
        replace(one, interval_s=one.interval_s * whole) if whole > 1 and one.quickest_s else one
        for one in definitions
    )
