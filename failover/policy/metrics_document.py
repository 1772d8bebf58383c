"""The field `prometheus` of the Fleet and its clusters, and the field `metrics` of an Application."""

from collections.abc import Callable
from typing import Annotated, Self

from pydantic import Field

from failover.model.probe_options import NO_OPTIONS
from failover.model.promql import longest_range_s
from failover.model.traffic import CloudIdentity, Prometheus, RequestQueries
from failover.policy.fields import Document, OneLine
from failover.policy.probe_document import RequestCredentials

ASSUMED_RANGE_S = 60.0
"""For a query without a range, such as the name of a recording rule."""


class SigV4Document(Document):
    """Signs each query for Amazon Managed Service for Prometheus."""

    region: OneLine = Field(pattern="^[a-z0-9-]+$", max_length=64, description="AWS region of the workspace.")
    credentials_file: OneLine = Field(
        "",
        description="AWS credentials file. Default: the controller's own identity, such as its pod's role.",
    )
    profile: OneLine = Field("", max_length=253, description="Profile in that file.")


class GoogleIamDocument(Document):
    """Sends a token for Google Cloud Managed Service for Prometheus."""

    credentials_file: OneLine = Field(
        "",
        description="Key of a service account. Default: the controller's own identity, such as its Workload Identity.",
    )


class PrometheusDocument(RequestCredentials):
    """A Prometheus that answers the `metrics` queries of applications (docs/guides/metrics.md)."""

    url: OneLine = Field(
        max_length=2000, description="Address at which every controller reaches it, without `/api/v1/query`."
    )
    cluster_label: OneLine = Field(
        "",
        max_length=253,
        description="Label that names the cluster of a series. Required if several clusters share this Prometheus.",
    )
    cluster_values: dict[OneLine, Annotated[OneLine, Field(min_length=1, max_length=253)]] = Field(
        {}, description="Value of `clusterLabel`, keyed by cluster. Default: the cluster's name."
    )
    token_file: OneLine = Field("", description="File that contains a bearer token.")
    username: OneLine = Field("", max_length=253, description="User name for basic authentication.")
    password_file: OneLine = Field("", description="File that contains the password of `username`.")
    sigv4: SigV4Document | None = Field(None, description="Signs queries for Amazon's managed Prometheus.")
    google_iam: GoogleIamDocument | None = Field(
        None,
        description="Sends a token for Google's managed Prometheus. `{}` uses the controller's own identity.",
    )

    def with_paths(self, path_of: Callable[[str], str]) -> Self:
        clouds = {
            name: cloud.model_copy(update={"credentials_file": path_of(cloud.credentials_file)})
            for name, cloud in (("sigv4", self.sigv4), ("google_iam", self.google_iam))
            if cloud is not None
        }
        return super().with_paths(path_of).model_copy(update=clouds)

    def identity(self) -> CloudIdentity | None:
        if self.sigv4 is not None:
            return CloudIdentity(provider="aws", **self.sigv4.model_dump())
        if self.google_iam is None:
            return None
        return CloudIdentity(provider="google", credentials_file=self.google_iam.credentials_file)

    def value_of(self, cluster: str) -> str:
        """The value of the cluster label in this cluster's series; "" without such a label."""
        return self.cluster_values.get(cluster, cluster) if self.cluster_label else ""


class MetricsDocument(Document):
    """PromQL queries that count the requests of an application's real clients (docs/guides/metrics.md)."""

    failed_requests: str = Field(max_length=4000, description="Query for the failed requests per second.")
    all_requests: str = Field(max_length=4000, description="Query for all requests per second.")
    errors_percent: float = Field(
        5.0,
        gt=0,
        le=99,
        description="Percent of a cluster's requests that may fail before the application counts as failing there.",
    )


def compile_prometheus(document: PrometheusDocument, path_of: Callable[[str], str]) -> Prometheus:
    return Prometheus(
        url=document.url.rstrip("/"),
        cluster_label=document.cluster_label,
        username=document.username,
        token_file=document.token_file,
        password_file=document.password_file,
        ca_file=document.ca_file,
        options=None if document.options() == NO_OPTIONS else document.options(),
        identity=document.identity(),
    ).with_files(path_of)


def compile_metrics(document: MetricsDocument) -> RequestQueries:
    failed, total = document.failed_requests.strip(), document.all_requests.strip()
    return RequestQueries(
        failed=failed,
        total=total,
        errors_percent=document.errors_percent,
        window_s=max(longest_range_s(failed), longest_range_s(total)) or ASSUMED_RANGE_S,
    )
