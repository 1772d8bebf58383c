"""The probes that vantages run, and the results (`observations`) that they report to the controller.

Besides the health probes that decide whether a cluster is down, there are two kinds of request for an application. A "check"
goes to one given cluster. A "request by name" resolves the application's DNS name as a client would, and goes wherever that
leads. `later(x)` declares a field with the default x, which is left out of the JSON while it has that value.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import field
from enum import StrEnum
from functools import cached_property
from typing import Any

from failover.model.checks import Answer, Certificate
from failover.model.codec import digest, later
from failover.model.expiry import Validity
from failover.model.ids import ClusterName, Subject, VantageName
from failover.model.kept_connections import KeptCount
from failover.model.probe_options import ProbeOptions, file_name
from failover.model.values import replace, value_type
from failover.model.zones import ZoneServer


class Signal(StrEnum):
    """What an observation measures.

    `DATA_PLANE` (the clients' endpoint) and `CONTROL_PLANE` (the API server) decide verdicts; `WORKLOADS` and `HEARTBEAT` add
    information. `BY_NAME` is a request for an application through public DNS, and `CHECK` an inferred check of it in one
    cluster; no verdict depends on these two.
    """

    DATA_PLANE = "D"
    CONTROL_PLANE = "C"
    WORKLOADS = "W"
    HEARTBEAT = "H"
    BY_NAME = "N"
    CHECK = "A"

    @cached_property
    def is_for_checks(self) -> bool:
        return self is Signal.BY_NAME or self is Signal.CHECK


REPORT_FIELDS = ("observations", "by_name", "kept", "checks", "bursts", "rechecks")
_FIELD_OF_SIGNAL = {Signal.BY_NAME: "by_name", Signal.CHECK: "checks"}


class ProbeKind(StrEnum):
    """How a signal is measured. The `CLIENT_PROBES` take a client's path to the cluster; `readyz` asks the API server."""

    HTTPS = "https"
    HTTP = "http"
    TCP = "tcp"
    READYZ = "readyz"
    NODES = "nodes"
    WORKLOADS = "workloads"


CLIENT_PROBES = (ProbeKind.HTTPS, ProbeKind.HTTP, ProbeKind.TCP)
"""The kinds that a policy can choose for a data-plane probe. `probes.prober.ProberSet` runs them."""


BLOCKING_STATUSES = frozenset({401, 403, 429})
"""Statuses with which a firewall, a login or a rate limit turns a probe away. They never count against a cluster (I5)."""
ADDRESSES_MAX = 16
"""The most addresses that are probed for one host name, and that one result names."""


class Outcome(StrEnum):
    """Classes of probe results. `local` is our own fault, and never evidence against a cluster."""

    OK = "ok"
    TIMEOUT = "timeout"
    REFUSED = "refused"
    RESET = "reset"
    SERVER_ERROR = "server-error"
    TLS = "tls"
    WRONG_ANSWER = "wrong-answer"
    LOCAL = "local"

    @cached_property
    def is_success(self) -> bool:
        return self is Outcome.OK

    @cached_property
    def counts_as_failure(self) -> bool:
        """May count towards down. `local` is our fault and never does (I5)."""
        return self not in (Outcome.OK, Outcome.LOCAL)


@value_type
class ClusterAddresses:
    """The addresses and host names at which clients reach a cluster."""

    cluster: ClusterName
    targets: tuple[str, ...]


@value_type
class ByName:
    """Makes a probe resolve a DNS name as a client would. `name`: as in the policy. `resolvers`: empty for the system's."""

    name: str
    resolvers: tuple[ZoneServer, ...] = ()
    places: tuple[ClusterAddresses, ...] = ()


@value_type
class ProbeDefinition:
    """The instructions for one probe, which any vantage can run. They contain no secrets.

    * `address`: the IP address to connect to, or a host name that each probe resolves.
    * `more_addresses`: further addresses of the same endpoint, asked at the same time. One answer is enough.
    * `server_name`: the SNI name and, with `host`, the Host header.
    * `ca_pem`: the trusted certificates as PEM; "" for the system's.
    * `statuses`: the accepted HTTP statuses; empty means 200-299.
    * `body_contains`: text that the first 64 KiB must contain.
    """

    subject: Subject
    signal: Signal
    probe: ProbeKind
    address: str
    more_addresses: tuple[str, ...] = ()
    port: int
    server_name: str = ""
    host: str = ""
    path: str = "/"
    statuses: tuple[int, ...] = ()
    body_contains: str = ""
    ca_pem: str = ""
    interval_s: float
    timeout_s: float
    by_name: ByName | None = later(None)
    inferred: bool = later(False)
    """failover inferred this check; no user wrote it. The vantage reports an `Answer`, which the controller judges."""
    tls_port: int = later(0)
    """Of an inferred check by plain HTTP: HTTPS is tried on this port first."""
    certificate_only: bool = later(False)
    """The vantage reads the certificate, and sends no request."""
    quickest_s: float = later(0.0)
    """The interval that a check uses for a while after its answer has changed. In a large fleet, `interval_s` is longer."""
    options: ProbeOptions | None = later(None)
    rechecked: bool = later(False)
    """The vantage rechecks a failure at once. Not part of the hash, which an older vantage computes without it."""
    max_per_s: float = later(0.0)
    """The application's `maxChecksPerSecond`, or 0. Not part of the hash either."""

    @property
    def requests(self) -> int:
        """How many requests one probe sends. An inferred check stops at the first address that answers."""
        paths = 1 + len(self.options.more_paths if self.options else ())
        return 1 if self.inferred else paths * (1 + len(self.more_addresses))

    @property
    def has_secrets(self) -> bool:
        return self.options is not None and bool(self.options.files)

    @property
    def is_grpc(self) -> bool:
        return self.options is not None and self.options.grpc_service is not None

    @property
    def definition_hash(self) -> str:
        """A hash (16 hex digits) of everything that affects the result. Observations with another hash do not count."""
        if self.rechecked or self.max_per_s:
            return replace(self, rechecked=False, max_per_s=0.0).definition_hash
        # Each controller may keep the secrets in another folder.
        return digest(replace(self, options=self.options.with_files(file_name)) if self.options else self)[
            :16
        ]

    @property
    def key(self) -> tuple[str, str, str]:
        """Identifies the series of observations: cluster, application, signal. For a request to a DNS name, that name replaces the
        cluster.
        """
        cluster, application = self.subject.key
        if self.signal is Signal.CHECK:
            return (f"{self.host}@{cluster}", application, str(self.signal))
        return (self.by_name.name if self.by_name else cluster, application, str(self.signal))

    @property
    def name(self) -> str:
        """The DNS name that a check or a request by name is about; "" for a probe."""
        return self.by_name.name if self.by_name else self.host if self.signal is Signal.CHECK else ""

    def by_address(self) -> tuple[ProbeDefinition, ...]:
        """One definition for each address of the endpoint."""
        addresses = (self.address, *self.more_addresses)
        return tuple(replace(self, address=item, more_addresses=()) for item in addresses)


@value_type
class Reference:
    """An address outside the probed region, with which a vantage tests its own network. `region` "" means outside the fleet."""

    name: str
    address: str
    port: int
    region: str = ""
    probe: ProbeKind = ProbeKind.TCP
    server_name: str = ""
    path: str = "/"
    ca_pem: str = ""


@value_type
class ProbeResult:
    """Result of one probe. `latency_ms`: from the first byte sent to the verdict. `detail`: at most 256 printable
    characters. `partly`: it succeeded, but one of the endpoint's addresses did not answer.
    """

    outcome: Outcome
    latency_ms: float = 0.0
    detail: str = ""
    partly: bool = False
    leads_to: tuple[ClusterName, ...] = later(())
    """Of a request by name: the clusters of all addresses that the resolver gave."""
    answer_ttl_s: float | None = None
    """Of a request by name: for how much longer that DNS answer was valid when the request was sent."""
    reached: ClusterName = later(ClusterName(""))
    """Of a request by name: the cluster of the address that it went to, if that is known."""
    answer: Answer | None = later(None)
    certificate: Certificate = later(Certificate.NOT_ASKED)
    """`answer` and `certificate` are for inferred checks. A probe reports only a rejected certificate or a refused handshake."""
    error: str = later("")
    """The HTTP library's original error behind `detail`. It appears in JSON output, but not in messages."""
    status: int = later(0)
    """The HTTP status of a response that did not pass; otherwise 0."""
    validity: Validity | None = later(None)
    """Of the server's certificate, if it expires soon."""
    failed_addresses: tuple[str, ...] = later(())
    unjudged_addresses: tuple[str, ...] = later(())
    """Of a success: the endpoint's addresses that failed, and those that this vantage could not probe. All others passed."""
    no_such_name: bool = later(False)
    """The endpoint's host name does not exist, although the vantage's other lookups work."""
    lacks_secret: bool = later(False)
    """One of the probe's secret files is missing or unusable, or the server has rejected it."""
    challenged: bool = later(False)
    """A firewall has answered in the application's place, with a challenge that only a browser can pass."""


@value_type
class Observation:
    """The typed result of one probe, as a vantage sends it.

    `boot_id` and `sequence` make it idempotent; `age_s` is seconds since the probe ended, by the vantage's own
    monotonic clock at sending; `started_age_s` since it started; `definition` is the probe definition's hash.
    """

    vantage: VantageName
    boot_id: str
    sequence: int
    subject: Subject
    signal: Signal
    outcome: Outcome
    age_s: float
    started_age_s: float = 0.0
    latency_ms: float = 0.0
    generation: str = ""
    definition: str = ""
    detail: str = ""
    partly: bool = False
    name: str = later("")
    leads_to: tuple[ClusterName, ...] = later(())
    reached: ClusterName = later(ClusterName(""))
    answer: Answer | None = later(None)
    certificate: Certificate = later(Certificate.NOT_ASKED)
    answer_ttl_s: float | None = later(None)
    """These six belong to checks and requests by name; see `ProbeResult`."""
    status: int = later(0)
    validity: Validity | None = later(None)
    failed_addresses: tuple[str, ...] = later(())
    unjudged_addresses: tuple[str, ...] = later(())
    no_such_name: bool = later(False)
    burst: int = later(0)
    """How many requests of a burst had this result. The signal is then `CHECK`, and `name` is "" for an application's probe."""
    recheck: bool = later(False)
    """The result of one recheck. Signal and name are as for a burst."""
    lacks_secret: bool = later(False)
    challenged: bool = later(False)
    kept: KeptCount | None = later(None)
    """Set for a request on a drill's keep-alive connection. `subject` then names the drilled cluster, wherever the request went."""
    awaits_certificate: bool = later(False)
    """Set by the controller: the result is no evidence, because a new DNS name has no certificate yet."""

    @property
    def id(self) -> str:
        return f"{self.vantage}/{self.boot_id}/{self.sequence}"

    @property
    def endpoint(self) -> tuple[str, str]:
        """The cluster that the request went to, and the application or ""."""
        return (self.subject.cluster or self.reached, self.subject.application or "")

    @property
    def report_field(self) -> str:
        """The field of a `VantageReport` that carries it."""
        if self.kept:
            return "kept"
        if self.burst or self.recheck:
            return "bursts" if self.burst else "rechecks"
        return _FIELD_OF_SIGNAL.get(self.signal, "observations")

    def ages_after(self, seconds: float) -> tuple[float, float]:
        """`age_s` and `started_age_s`, so much later."""
        age = max(0.0, seconds)
        return round(self.age_s + age, 4), round(self.started_age_s + age, 4)

    def older_by(self, seconds: float) -> Observation:
        age_s, started_age_s = self.ages_after(seconds)
        return replace(self, age_s=age_s, started_age_s=started_age_s)


@value_type
class Received:
    """An observation stamped by the controller: `measured_mono` = arrival − age, on the controller's monotonic clock."""

    observation: Observation
    measured_mono: float
    received_mono: float


@value_type
class VantageReport:
    """A vantage's report to the controller.

    `sequence` numbers the reports, so that a repeated one counts once. `suspect` says why the vantage abstains; "" if it trusts
    itself. `journal_head` and `journal_mark` are the number and hash prefix of the latest journal entry that the vantage was
    told of. A controller whose entry of that number has another hash has a different journal (invariant I28).
    """

    vantage: VantageName
    boot_id: str
    sequence: int = 0
    generation: str
    suspect: str = ""
    journal_head: int = 0
    journal_mark: str = ""
    observations: tuple[Observation, ...] = field(default=())
    by_name: tuple[Observation, ...] = later(())
    """Requests by name. An earlier release skips this field, and would refuse their signal among `observations`."""
    kept: tuple[Observation, ...] = later(())
    """Requests on a drill's keep-alive connections. An older controller skips this field; in `by_name`, it would count them
    towards the drill's failure limit `stopAt`.
    """
    checks: tuple[Observation, ...] = later(())
    """Inferred checks. An earlier release skips this field too."""
    bursts: tuple[Observation, ...] = later(())
    """The sums of bursts. In `checks`, an earlier release would count each as one request."""
    rechecks: tuple[Observation, ...] = later(())

    def with_observations(self, observations: Sequence[Observation]) -> VantageReport:
        """Return the report with these observations, each in the field for its kind."""
        found = defaultdict(list)
        for one in observations:
            found[one.report_field].append(one)
        fields: dict[str, Any] = {name: tuple(found.get(name, ())) for name in REPORT_FIELDS}
        return replace(self, **fields)
