"""The `spec` of a DNSZone document."""

from typing import TYPE_CHECKING, Literal

from pydantic import Field

from failover.model.records import CAPABILITIES
from failover.model.zones import ZONE_CHANGES_PER_S
from failover.policy.fields import Address, Document, Duration, HostName, OneLine, Port

if TYPE_CHECKING:
    DNSProvider = str
else:
    DNSProvider = Literal[tuple(CAPABILITIES)]


class NameServerDocument(Document):
    """Address of a name server."""

    address: Address = Field(description="IPv4 or IPv6 address.")
    port: Port = Field(53, description="UDP and TCP port.")


class ZoneSpec(Document):
    """One DNS zone at one provider. A zone that two providers serve has two documents with the same `apex`."""

    apex: HostName = Field(description="Name of the zone, such as `example.test`.")
    provider: DNSProvider = Field(
        "rfc2136",
        description="The zone's DNS or traffic provider. It determines which API failover uses to change the zone.",
    )
    primary: NameServerDocument | None = Field(
        None, description="Required for `rfc2136`: the name server that accepts dynamic updates."
    )
    authoritative: list[NameServerDocument] = Field(
        [],
        description="Authoritative servers of the zone. Each is queried to verify a change. "
        "Required, except in a private zone of `route53` or `clouddns`.",
    )
    tsig_key_file: OneLine = Field("", description="Required for `rfc2136`: BIND key file with mode 0600.")
    hosted_zone: OneLine = Field(
        "", max_length=64, description="Required for `route53`: id of the hosted zone."
    )
    project: OneLine = Field("", max_length=64, description="Required for `clouddns`: id of the project.")
    managed_zone: OneLine = Field(
        "", max_length=64, description="Required for `clouddns`: name of the managed zone."
    )
    zone_id: OneLine = Field(
        "", max_length=32, description="Required for `cloudflare` and `cloudflare-lb`: id of the zone."
    )
    subscription: OneLine = Field(
        "", max_length=64, description="Required for `azure` and `traffic-manager`: id of the subscription."
    )
    resource_group: OneLine = Field(
        "", max_length=90, description="Required for `azure` and `traffic-manager`: the resource group."
    )
    account: OneLine = Field(
        "", max_length=32, description="Required for `cloudflare-lb`: id of the account that has the pools."
    )
    traffic_manager_profile: OneLine = Field(
        "", max_length=260, description="Required for `traffic-manager`: name of the profile."
    )
    control_panel: OneLine = Field(
        "", max_length=255, description="Required for `arc`: ARN of the control panel."
    )
    listener: OneLine = Field(
        "", max_length=255, description="Required for `global-accelerator`: ARN of the listener."
    )
    cluster_endpoints: dict[OneLine, OneLine] = Field(
        {},
        max_length=5,
        description="Required for `arc`: the URL of each of the ARC cluster's five endpoints, by region.",
    )
    fence: Literal["best-effort", "selftested"] | None = Field(
        None,
        description="Required if the provider may accept changes from a controller that is no longer the leader, as with "
        "`cloudflare`, global load balancers and routing controls. Set `best-effort` to accept that risk. Set "
        "`selftested` once `failover dns selftest` has shown that this zone rejects such a change.",
    )
    credentials_file: OneLine = Field(
        "",
        description="File with the provider's credentials, with mode 0600: a shared credentials file for `route53`, a "
        "service account file for `clouddns`, an API token for `cloudflare`, or a service principal as "
        "JSON for `azure`. Default: the credentials of the environment.",
    )
    profile: OneLine = Field(
        "",
        max_length=128,
        description="For `route53`, `arc` and `global-accelerator`: the AWS profile to use from the credentials file.",
    )
    credentials_expire: OneLine = Field(
        "",
        description="Expiry date of the credentials, as YYYY-MM-DD. `status` warns from 60 days before.",
    )
    credentials_issued: OneLine = Field(
        "",
        description="Creation date of the credentials, as YYYY-MM-DD. `status` then warns only in the last quarter of their lifetime.",
    )
    endpoint: OneLine = Field(
        "",
        max_length=256,
        description="All providers except `rfc2136`: HTTPS URL of the API, if you do not use the provider's public endpoint.",
    )
    requests_per_second: float = Field(
        0.0,
        ge=0,
        le=10_000,
        description="All providers except `rfc2136`: API requests per second that the account may send. 0 selects the default of "
        "10; 1 for `cloudflare`, 0.5 for `cloudflare-lb`, 2 for `arc` and `traffic-manager`. "
        "40 % of the burst allowance is reserved for failovers.",
    )
    changes_per_second: float = Field(
        ZONE_CHANGES_PER_S,
        ge=0.01,
        le=10_000,
        description="Maximum number of changes sent to this zone per second. A failover sends one change "
        "for each application. `requestsPerSecond` applies as well.",
    )
    resolvers: list[NameServerDocument] = Field(
        [],
        description="Recursive resolvers that failover queries to verify changed DNS names after the old TTL "
        "expires, and to look up the name servers that the zone is delegated to.",
    )
    adopt: bool = Field(
        False,
        description="Lets failover take over existing DNS records that it did not create, whenever it needs "
        "to change them. If false, adopt them with `failover dns adopt`.",
    )
    repair: bool = Field(
        False,
        description="Lets the controller automatically correct DNS records that have drifted from the values that it wrote.",
    )
    prepare: bool = Field(
        False,
        description="`route53`: keep a health check for each weighted record, so that Route 53 stops returning a dead endpoint even while its API is down. See `failover dns prepare`.",
    )
    timeout: Duration = Field(
        3.0, description="Time limit of one request, 100ms to 30s. At Azure the default is 10s."
    )
    patience: Duration | None = Field(
        None,
        description="How long a run waits for an unresponsive provider before it continues without that provider, "
        "30s to 1h. Default: 10m, or 2m if another provider serves the same zone.",
    )
