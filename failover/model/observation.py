"""Probes and their results: definitions, outcome classes, observations, and the reports of vantages."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import cached_property

from failover.model.checks import Answer, Certificate
from failover.model.codec import digest, later
from failover.model.ids import ClusterName, Subject, VantageName
from failover.model.kept_connections import KeptCount
from failover.model.zones import ZoneServer


class Signal(StrEnum):
    """The measured aspect of a cluster. D and C decide verdicts; W and H add information.

    N is a request for an application through public DNS, and A an inferred check of it in one cluster. No verdict depends on them.
    """

    DATA_PLANE = "D"
    CONTROL_PLANE = "C"
    WORKLOADS = "W"
    HEARTBEAT = "H"
    BY_NAME = "N"
    CHECK = "A"

    @property
    def is_for_checks(self) -> bool:
        return self is Signal.BY_NAME or self is Signal.CHECK


class ProbeKind(StrEnum):
    """How a signal is measured. `CLIENT_PROBES` take a client's path (D); `readyz` asks the API server (C)."""

    HTTPS = "https"
    HTTP = "http"
    TCP = "tcp"
    READYZ = "readyz"
    NODES = "nodes"
    WORKLOADS = "workloads"


CLIENT_PROBES = (ProbeKind.HTTPS, ProbeKind.HTTP, ProbeKind.TCP)
"""The kinds that a policy can choose for a data-plane probe. `probes.prober.ProberSet` runs them."""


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

    @property
    def is_success(self) -> bool:
        return self is Outcome.OK

    @cached_property
    def counts_as_failure(self) -> bool:
        """May count towards down. `local` is our fault and never does (I5)."""
        return self not in (Outcome.OK, Outcome.LOCAL)


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterAddresses:
    """The addresses and host names at which clients reach a cluster."""

    cluster: ClusterName
    targets: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class ByName:
    """Makes a probe resolve a DNS name as a client would. `name`: as in the policy. `resolvers`: empty for the system's."""

    name: str
    resolvers: tuple[ZoneServer, ...] = ()
    places: tuple[ClusterAddresses, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class ProbeDefinition:
    """One probe as any vantage can run it; free of secrets.

    `address`: IP address that is connected to, or a host name that each probe resolves; `more_addresses`: further ones of the same
    endpoint, asked at the same time: a client reaches it while one of them answers; `server_name`: SNI and, with `host`,
    the Host header; `ca_pem`: PEM bundle, "" means the system's; `statuses`: accepted HTTP statuses, empty means
    200-299; `body_contains`: text the first 64 KiB must contain; `interval_s`, `timeout_s`: seconds.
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
    """Of a check: its interval for a while after its answer has changed. A large fleet has a longer `interval_s`."""

    @property
    def definition_hash(self) -> str:
        """A hash (16 hex digits) of everything that affects the result. Observations with another hash do not count."""
        return digest(self)[:16]

    @property
    def key(self) -> tuple[str, str, str]:
        """Identifies the series of observations: cluster, application, signal. For a request to a DNS name, that name replaces the
        cluster.
        """
        cluster, application = self.subject.key
        if self.signal is Signal.CHECK:
            return (f"{self.host}@{cluster}", application, self.signal.value)
        return (self.by_name.name if self.by_name else cluster, application, self.signal.value)

    @property
    def name(self) -> str:
        """The DNS name that a check or a request by name is about; "" for a probe."""
        return self.by_name.name if self.by_name else self.host if self.signal is Signal.CHECK else ""

    def by_address(self) -> "tuple[ProbeDefinition, ...]":
        """One definition for each address of the endpoint."""
        addresses = (self.address, *self.more_addresses)
        return tuple(replace(self, address=item, more_addresses=()) for item in addresses)


@dataclass(frozen=True, slots=True, kw_only=True)
class Reference:
    """An address outside the judged region by which a vantage checks itself. `region` "" means outside the fleet."""

    name: str
    address: str
    port: int
    region: str = ""
    probe: ProbeKind = ProbeKind.TCP
    server_name: str = ""
    path: str = "/"
    ca_pem: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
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
    """`answer` and `certificate` are set only for an inferred check."""
    error: str = later("")
    """The HTTP library's original error behind `detail`. It appears in JSON output, but not in messages."""


@dataclass(frozen=True, slots=True, kw_only=True)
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
    kept: KeptCount | None = later(None)
    """Set for a request on a drill's keep-alive connection. `subject` then names the drilled cluster, wherever the request went."""

    @property
    def id(self) -> str:
        return f"{self.vantage}/{self.boot_id}/{self.sequence}"

    def older_by(self, seconds: float) -> "Observation":
        age = max(0.0, seconds)
        return replace(
            self, age_s=round(self.age_s + age, 4), started_age_s=round(self.started_age_s + age, 4)
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Received:
    """An observation stamped by the controller: `measured_mono` = arrival − age, on the controller's monotonic clock."""

    observation: Observation
    measured_mono: float
    received_mono: float


@dataclass(frozen=True, slots=True, kw_only=True)
class VantageReport:
    """A vantage's report to the controller.

    `sequence`: number of the report, so that a repeated one counts once. `suspect`: why the vantage abstains, "" if
    it trusts itself. `journal_head`: the highest journal entry that it was told of; `journal_mark`: that entry's
    mark. Another mark at the same place means another journal (I28).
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
    """Requests on kept connections. An earlier release skips this field, and would count them towards `stopAt` in `by_name`."""
    checks: tuple[Observation, ...] = later(())
    """Inferred checks. An earlier release skips this field too."""

    def with_observations(self, observations: Sequence[Observation]) -> "VantageReport":
        """Return the report with these observations, sorted into `observations`, `checks`, `by_name` and `kept`."""
        return replace(
            self,
            observations=tuple(one for one in observations if not one.signal.is_for_checks),
            checks=tuple(one for one in observations if one.signal is Signal.CHECK),
            by_name=tuple(one for one in observations if one.signal is Signal.BY_NAME and not one.kept),
            kept=tuple(one for one in observations if one.kept),
        )
