"""Bundles a controller's interfaces to the outside world (ports): real adapters, or their in-memory fakes."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from random import Random

from failover.controller.watchdog import Watchdog
from failover.kube import AccessWarning
from failover.model.ids import ClusterName, DatabaseName, ZoneName
from failover.model.ports import (
    Clock,
    Cluster,
    Compute,
    DatabaseDriver,
    DNSZone,
    HostLookup,
    MetricsReader,
    Prober,
    ReplicatedStore,
    Sender,
    Store,
    Telemetry,
)
from failover.model.values import value_type


@value_type
class ApiAddress:
    """The address of a cluster's API server, for the control-plane probe. Holds no secret.

    `path`: under which it answers behind a proxy such as Rancher's; "" for the root.
    """

    address: str
    port: int
    server_name: str
    ca_pem: str
    path: str = ""


@value_type
class Identity:
    """Identifies this process. `boot_id`: identifies the machine's boot, real or simulated. `process`: the pid."""

    holder: str
    boot_id: str
    process: int
    pod: str = ""
    """The name of its pod, if the Helm chart runs it."""


@dataclass(slots=True, kw_only=True)
class Ports:
    """Everything outside of one controller. `random` is seeded by the caller. `sender`: None if nobody is notified.

    `closed`: why a cluster could not be opened. Such a cluster is unknown, never down. `access_warnings`: upcoming access
    problems of open clusters. `unreadable_keys`: zones whose credentials file cannot be read now.
    """

    clock: Clock
    compute: Compute
    store: Store
    telemetry: Telemetry
    prober: Prober
    hosts: HostLookup
    clusters: Mapping[ClusterName, Cluster]
    zones: Mapping[ZoneName, DNSZone]
    api_servers: Mapping[ClusterName, ApiAddress]
    identity: Identity
    sender: Sender | None = None
    metrics: MetricsReader | None = None
    shared_store: ReplicatedStore | None = None
    """The store again, if several controllers share it on etcd."""
    databases: Mapping[DatabaseName, DatabaseDriver] = field(default_factory=dict)
    closed_databases: Mapping[DatabaseName, str] = field(default_factory=dict)
    """Why a driver could not be opened."""
    closed: Mapping[ClusterName, str] = field(default_factory=dict)
    access_warnings: Sequence[AccessWarning] = ()
    unreadable_keys: Mapping[ZoneName, str] = field(default_factory=dict)
    may_have_obstacles: bool = True
    """False if nothing behind these ports can have a fault that only the live checks find, as in the simulation."""
    random: Random = field(default_factory=Random)
    watchdog: Watchdog = field(default_factory=Watchdog)
