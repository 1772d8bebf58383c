"""The `spec` of a Notifier document."""

from typing import Literal

from pydantic import Field

from failover.policy.fields import Document, Duration, Name, OneLine


class NotifierSpec(Document):
    """A receiver of notifications."""

    type: Literal["pagerduty", "slack", "alertmanager", "webhook", "apprise"] = Field(
        description="The receiver's protocol. `apprise` reaches e-mail, Teams and many more."
    )
    url: OneLine = Field(
        "",
        max_length=2000,
        description="The URL that notifications are sent to. `pagerduty` needs a URL only for PagerDuty's EU region.",
    )
    url_file: OneLine = Field(
        "",
        description="File that contains the receiver's URL. Use this field if the URL is a secret, as with `slack`.",
    )
    secret_file: OneLine = Field(
        "",
        description="File that contains the integration key (`pagerduty`, required), the signing "
        "secret (`webhook`) or a bearer token (`alertmanager`).",
    )
    ca_file: OneLine = Field(
        "", description="CA bundle for the receiver's certificate. Default: the system's."
    )
    severity: Literal["page", "warn", "info", "none"] = Field(
        "page",
        description="The lowest severity sent to this notifier. With `none`, it receives only heartbeats, and the "
        "messages of notifiers that name it as their fallback (`otherwise`).",
    )
    applications: list[Name] = Field(
        [],
        description="Send only alerts that concern one of these applications. Default: all alerts.",
    )
    routes_by_code: bool = Field(
        False,
        description="The receiver filters or routes by `code`, so it gets `no-writer` and `writer-stranded` even if "
        "the region's page has the same command. A `webhook` gets them unless you write `false`, and "
        "`alertmanager` always does.",
    )
    otherwise: Name | None = Field(
        None,
        description="Fallback notifier for messages that this notifier rejects, or does not accept within 30 s.",
    )
    heartbeat: Duration | None = Field(
        None,
        description="How often the leader sends a heartbeat for a dead man's switch, 1s to "
        "24h. Only for `webhook` and `alertmanager`.",
    )
