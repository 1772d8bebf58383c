"""The requests of real clients as Prometheus counts them: whom to ask, the queries, and their results."""

from failover.model.values import value_type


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


PROMETHEUS_FILES = ("token_file", "password_file", "ca_file")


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
