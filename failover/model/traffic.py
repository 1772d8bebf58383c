"""The requests of real clients as Prometheus counts them: whom to ask, the queries, and their results."""

from collections.abc import Callable
from typing import Literal

from failover.model.codec import later
from failover.model.probe_options import ProbeOptions
from failover.model.values import replace, value_type


@value_type
class CloudIdentity:
    """Whose credentials a managed Prometheus gets. Without a file, those that the cloud's library finds by itself."""

    provider: Literal["aws", "google"]
    credentials_file: str = ""
    region: str = ""
    profile: str = ""

    def may_be_sent_to(self, url: str) -> bool:
        """Whoever gets the controller's own Google token can act as the controller. A signature is good for one request only."""
        return (
            self.provider == "aws"
            or bool(self.credentials_file)
            or url.startswith("https://monitoring.googleapis.com/")
        )


@value_type
class Prometheus:
    """A server with Prometheus's query API. Holds the paths of secrets, never their values.

    `cluster_label`: the label that tells clusters apart; "" if all its series belong to one cluster.
    """

    url: str
    cluster_label: str = ""
    token_file: str = ""
    username: str = ""
    password_file: str = ""
    ca_file: str = ""
    options: ProbeOptions | None = later(None)
    """Headers and a client certificate, as for a probe."""
    identity: CloudIdentity | None = later(None)

    @property
    def files(self) -> tuple[str, ...]:
        """An unset path may be empty."""
        cloud_file = self.identity.credentials_file if self.identity else ""
        return (
            self.token_file,
            self.password_file,
            self.ca_file,
            cloud_file,
            *(self.options.files if self.options else ()),
        )

    def with_files(self, move: Callable[[str], str]) -> Prometheus:
        """Returns the source with `move` applied to the path of each file."""

        def moved(file: str) -> str:
            return file and move(file)

        identity = self.identity and replace(
            self.identity, credentials_file=moved(self.identity.credentials_file)
        )
        return replace(
            self,
            token_file=moved(self.token_file),
            password_file=moved(self.password_file),
            ca_file=moved(self.ca_file),
            options=self.options and self.options.with_files(move),
            identity=identity,
        )


@value_type
class RequestQueries:
    """An application's two queries, which return requests per second, averaged over `window_s`."""

    failed: str
    total: str
    errors_percent: float = 5.0
    window_s: float = 60.0


@value_type
class StatedLoad:
    """The load and capacity of an application's replicas, as its policy states them.

    `utilisation`: the part of its capacity, from 0 to 1, that a replica usually uses. `requests_per_replica`: the most
    requests per second that one carries. `collapses`: overloaded replicas fail every request, and not only the excess.
    """

    utilisation: float | None = None
    requests_per_replica: float | None = None
    collapses: bool = False


@value_type
class ResultSeries:
    """One series of a result. `cluster` is the value of the source's cluster label, or ""."""

    cluster: str
    value: float


@value_type
class QueryResults:
    """One source's results for one application. `ages_s`: of the newest samples behind `total`; None if it cannot tell."""

    failed: tuple[ResultSeries, ...]
    total: tuple[ResultSeries, ...]
    ages_s: tuple[ResultSeries, ...] | None = None


@value_type
class RequestRates:
    """Usable data about one application in one cluster."""

    failed_per_s: float
    total_per_s: float

    @property
    def share(self) -> float:
        return min(1.0, self.failed_per_s / self.total_per_s)


@value_type
class NoData:
    """Why the requests are unknown. `idle`: this is normal for a cluster without clients. `sparse`: there are a few requests."""

    reason: str
    idle: bool = False
    sparse: bool = False


Reading = RequestRates | NoData
