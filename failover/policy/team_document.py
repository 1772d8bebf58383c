"""Defines the `team` field of an Application, which limits what the application's team may deploy with `failover app deploy`.

The "platform" means the administrators who own the policy and set this field. The team sends ("pushes") its manifests and its
own Application document from its own repository, with its own token.
"""

from typing import Annotated, Literal

from pydantic import Field

from failover.policy.fields import Document, Name, OneLine, PublishedName

Permission = Literal[
    "adoption",
    "any-host",
    "existing-volumes",
    "external-services",
    "host-access",
    "other-namespaces",
    "privileged-pods",
    "scheduling",
]
GrantedField = Literal[
    "check",
    "connectionDrain",
    "databases",
    "dns",
    "floor",
    "load",
    "maxChecksPerSecond",
    "mode",
    "movesOnAfter",
    "onShortage",
    "placement",
    "probe",
    "rto",
    "steps",
    "survives",
    "tier",
    "traffic",
    "windows",
    "workloads",
]
MANIFEST_FIELDS = ("manifests", "values", "jobs", "overrides")
"""These fields describe a folder of manifests. The platform's values do not apply to the team's folder."""
HARMLESS_FIELDS = (
    *MANIFEST_FIELDS,
    "namespace",
    "replicas",
    "together",
    "failbackSteps",
    "ignoreWorkloads",
    "resumeCronJobs",
)
"""The fields of an Application that every team may set."""


class TeamDocument(Document):
    """Lets a team deploy this application from its own repository (docs/guides/teams.md). Only an administrator of the whole fleet may change an Application's `team` field."""

    namespaces: Annotated[list[Name], Field(min_length=1, max_length=100)] = Field(
        description="Namespaces that the team's objects may be in. The team's pods can read every Secret there."
    )
    hosts: list[PublishedName] = Field(
        [],
        description="Host names that the team's Ingresses and routes may use, besides the names under `dns`. "
        "`*.shop.example.com` allows every name below `shop.example.com`.",
    )
    fields: list[GrantedField] = Field(
        [], description="Further fields of the Application that the team may set."
    )
    kinds: list[OneLine] = Field(
        [],
        description="Further kinds that the team may deploy, such as `Role`. Write a custom resource with its group, such as "
        "`ServiceMonitor.monitoring.coreos.com`.",
    )
    annotations: list[OneLine] = Field(
        [],
        description="Further annotations that the team may set. `*` matches any text, as in `example.com/*`.",
    )
    allow: list[Permission] = Field(
        [], description="Further permissions for the team's objects. docs/guides/teams.md explains each one."
    )

    def may_set(self, field: str) -> bool:
        return field in HARMLESS_FIELDS or field in self.fields
