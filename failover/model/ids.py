"""Names and ids as separate types, so that a type checker tells a cluster's name from a region's."""

from enum import StrEnum
from typing import NewType

from failover.model.values import ordered_value_type, value_type

ProviderName = NewType("ProviderName", str)
RegionName = NewType("RegionName", str)
DatacenterName = NewType("DatacenterName", str)
ClusterName = NewType("ClusterName", str)
VantageName = NewType("VantageName", str)
ApplicationName = NewType("ApplicationName", str)
DatabaseName = NewType("DatabaseName", str)
ZoneName = NewType("ZoneName", str)
ScheduleName = NewType("ScheduleName", str)

RunId = NewType("RunId", str)
IntentId = NewType("IntentId", str)
StepId = NewType("StepId", str)
Epoch = NewType("Epoch", int)


class DomainKind(StrEnum):
    """Levels of the failure-domain tree, widest first, with the fleet as the root.

    `ZONE` and `DATABASE` are not levels. They name the subject of a run about a DNS zone or a database.
    """

    FLEET = "fleet"
    PROVIDER = "provider"
    REGION = "region"
    DATACENTER = "datacenter"
    CLUSTER = "cluster"
    ZONE = "zone"
    DATABASE = "database"


@ordered_value_type
class Domain:
    """One node of the failure-domain tree. Written `eu-west`, or `region/eu-west` where a name is ambiguous."""

    kind: DomainKind
    name: str

    def __str__(self) -> str:
        return f"{self.kind}/{self.name}"


@value_type
class Subject:
    """Subject of a verdict: a cluster, or one application at one cluster."""

    cluster: ClusterName
    application: ApplicationName | None = None

    def __str__(self) -> str:
        return self.cluster if self.application is None else f"{self.application}@{self.cluster}"

    @property
    def key(self) -> tuple[str, str]:
        """Sort key: the cluster's own subject comes before its applications'."""
        return (self.cluster, self.application or "")
