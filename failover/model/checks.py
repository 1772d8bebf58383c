"""The results of application checks: what one request found, and whether an application's clients are served.

A check is an HTTP(S) request that a vantage sends to a cluster for an application's DNS name, such as `shop.example.com`. It
can show that `shop` fails in a cluster that is otherwise healthy. An "inferred" check is one that failover derives by itself,
without a probe in the application's policy.
"""

from collections.abc import Mapping
from enum import StrEnum

from failover.model.ids import ApplicationName, ClusterName
from failover.model.values import value_type

BY_HTTPS = "; by HTTPS, "
"""In the detail of a check by plain HTTP: what follows says why HTTPS was not used."""
RECENT_FAILURE_S = 10.0
"""A finding is `recent` for this long after a failed request."""


class ServiceState(StrEnum):
    """Whether clients are served. `serving` and `failing` need evidence; everything else is `unverified`."""

    SERVING = "serving"
    FAILING = "failing"
    UNVERIFIED = "unverified"


class FailureCause(StrEnum):
    """Why an application fails in a cluster."""

    CLUSTER_DOWN = "cluster-down"
    APPLICATION_DOWN = "application-down"
    """A quorum of vantages finds the application's probe down, in a cluster that answers."""
    NO_REPLICA = "no-replica"
    TOO_FEW_REPLICAS = "too-few-replicas"
    OLD_ANSWERS = "old-answers"
    """Resolvers still send clients to a lost cluster."""
    SERVER_ERROR = "server-error"
    NOT_FOUND = "not-found"
    CERTIFICATE = "certificate"
    NO_ANSWER = "no-answer"
    SLOW = "slow"
    WRONG_ANSWER = "wrong-answer"
    """Any other answer that the check does not accept."""
    TRAFFIC = "traffic"
    """Prometheus counts too many failed requests of real clients."""


class Answer(StrEnum):
    """The response to an inferred check. Whether that is a failure depends on other clusters and on earlier answers."""

    PASSED = "passed"
    NOT_FOUND = "not-found"
    SERVER_ERROR = "server-error"
    WRONG_CERTIFICATE = "wrong-certificate"
    NO_ANSWER = "no-answer"
    INCONCLUSIVE = "inconclusive"
    """For example HTTP 401, or a demand for a client certificate."""


class Certificate(StrEnum):
    """The certificate that a cluster showed for an application's DNS name."""

    TRUSTED = "trusted"
    UNTRUSTED = "untrusted"
    """The vantage does not know the certificate authority, and sends no request. The application's clients may still trust that
    authority.
    """
    WRONG = "wrong"
    """The certificate is for another DNS name, has expired, or is self-signed."""
    UNREACHED = "unreached"
    """The TLS port did not answer."""
    NOT_ASKED = "not-asked"

    @property
    def covers_name(self) -> bool:
        return self is Certificate.TRUSTED


class FindingSource(StrEnum):
    """The requests on which a finding rests."""

    PROBE = "probe"
    INFERRED = "inferred"
    THROUGH_DNS = "through-dns"
    TRAFFIC = "traffic"


@value_type
class CheckFinding:
    """The state of one application in one cluster according to its checks, with the reason.

    For a failure, `since_mono` is the time of the first failed request, and `lasting` means that the failure has lasted a
    minute.
    """

    state: ServiceState
    sentence: str
    since_mono: float | None = None
    lasting: bool = False
    recent: bool = True
    """A request has failed in the last seconds. Only then may a page begin."""
    partial: bool = False
    """Some requests pass between those that fail, so one more pass does not show that the failure is over."""
    cause: FailureCause | None = None
    """An unverified finding has a cause if the last requests failed."""
    error: str = ""
    """The error of the last failed request, such as `HTTP 503`."""
    share: float | None = None
    """The share of requests that fail, from 0 to 1."""
    source: FindingSource | None = None
    outlier: bool = False
    """The same request does clearly better in another cluster."""
    agreed: bool = False
    """An outlier by a failure that may move clients, which a quorum of vantages sees and no outside vantage contradicts.

    For Prometheus: by more errors than a brief spike explains.
    """
    everywhere: bool = False
    """It fails alike in all of several clusters. Neither this nor `outlier` is set until the comparison is clear."""
    passed_mono: float | None = None
    """When a request last passed. Of several checks, the earliest such time."""


@value_type
class CheckScope:
    """Where to check an application. `serving`: the clusters that should serve it now. `unchecked`: why it is not checked, or ""."""

    serving: frozenset[ClusterName] = frozenset()
    unchecked: str = ""
    probe_only: bool = False
    """It may scale to zero, so it gets its own probe, but no `GET /` and no burst."""
    awaited: frozenset[ClusterName] = frozenset()
    """The clusters to which clients may return automatically, once enough checks have passed."""
    unlisted: frozenset[ClusterName] = frozenset()
    """The clusters of its placement that none of its DNS names lists, and that get no checks."""
    certificate_due: frozenset[str] = frozenset()
    """The hosts of new DNS names that have had their time to get a certificate."""
    is_down_as_planned: bool = False
    """A move has stopped it to copy its volumes, so failed requests to its DNS names are no fault."""


CheckScopes = Mapping[ApplicationName, CheckScope]


def host_of(name: str) -> str:
    """The host that is requested for a DNS name: `probe.example.com` for `*.example.com.`."""
    return name.rstrip(".").replace("*", "probe")
