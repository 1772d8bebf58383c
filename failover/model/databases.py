"""Databases as the policy describes them: their members, who may promote a copy, and the applications that use them."""

from dataclasses import dataclass
from enum import StrEnum

from failover.model.codec import later
from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName, ClusterName, DatabaseName, ZoneName
from failover.model.records import RecordSet, RecordType
from failover.model.zones import DNSName

MAX_LAG_S = 30.0


class Driver(StrEnum):
    """The system that replicates a database between its members."""

    CLOUDNATIVE_PG = "cloudnative-pg"
    PATRONI = "patroni"
    AURORA_GLOBAL = "aurora-global"
    MANUAL = "manual"

    @property
    def demotes_first(self) -> bool:
        """A planned move demotes the writer by a change of its own. Aurora does both in one call, and a person does it by hand."""
        return self in (Driver.CLOUDNATIVE_PG, Driver.PATRONI)


class Promote(StrEnum):
    """The policy field `promote`: whether a person or automation promotes a copy once the writer is lost."""

    PERSON = "person"
    WHEN_FENCED = "when-fenced"
    UNFENCED = "unfenced"


@dataclass(frozen=True, slots=True, kw_only=True)
class DatabaseMember:
    """The instances of a database at one cluster. It is the writer or a copy as a whole, and is named by its cluster."""

    cluster: ClusterName
    namespace: str = ""
    name: str = ""
    host: str = ""
    """The host name at which it takes connections."""
    port: int = 5432
    urls: tuple[str, ...] = ()
    """Patroni: the REST API of each instance. Without any, the API server's proxy leads to the pods of `stateful_set`."""
    stateful_set: str = ""
    """Patroni: its pods. The fence stops them."""
    api_port: int = 8008
    api_scheme: str = "http"
    region: str = ""
    """Aurora: the AWS region."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WriterName:
    """A CNAME that leads to the writer's `host`."""

    name: str
    zone: ZoneName
    ttl: int

    def as_name(self) -> DNSName:
        return DNSName(
            name=self.name, zone=self.zone, record_type=RecordType.CNAME, ttl=self.ttl, clusters=()
        )

    def leading_to(self, member: DatabaseMember) -> RecordSet:
        return RecordSet(
            name=self.name, record_type=RecordType.CNAME, ttl=self.ttl, values=(absolute_name(member.host),)
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Database:
    """`members`: in order of preference. `after_s`: how long the writer's region must be down before an `unfenced` promotion."""

    name: DatabaseName
    driver: Driver
    members: tuple[DatabaseMember, ...]
    max_lag_s: float = MAX_LAG_S
    promote: Promote = Promote.PERSON
    after_s: float = 0.0
    dns: WriterName | None = None
    global_cluster: str = ""
    credentials_file: str = ""
    ca_file: str = ""
    profile: str = ""
    endpoint: str = ""
    rpo_s: float | None = later(None)
    names_default_lag: bool = later(False)
    """The policy sets `maxLag`, to the value of the default."""

    @property
    def sets_max_lag(self) -> bool:
        return self.names_default_lag or self.max_lag_s != MAX_LAG_S

    @property
    def clusters(self) -> tuple[ClusterName, ...]:
        return tuple(one.cluster for one in self.members)

    def member(self, cluster: ClusterName) -> DatabaseMember:
        """Raises KeyError."""
        return {one.cluster: one for one in self.members}[cluster]

    def can_fence(self, cluster: ClusterName) -> bool:
        """Whether the driver can stop this member's writes before another one is promoted."""
        if self.driver is Driver.PATRONI:
            return bool(self.member(cluster).stateful_set)
        return self.driver is Driver.CLOUDNATIVE_PG


@dataclass(frozen=True, slots=True, kw_only=True)
class DatabaseUse:
    """`beside`: the application is served only in the writer's region. `restart`: its pods are replaced after a move."""

    database: DatabaseName
    beside: bool = False
    restart: bool = False


def part_name(database: DatabaseName) -> ApplicationName:
    """The name under which a database has a part in a plan, beside the applications. Like them it has one run at a time."""
    return ApplicationName(f"database/{database}")


def fence_part_name(database: DatabaseName) -> ApplicationName:
    """The same for an owed fence, which waits for no other run."""
    return ApplicationName(f"fence/{database}")


def is_database_part(name: str) -> bool:
    """No application has a slash in its name."""
    return "/" in name
