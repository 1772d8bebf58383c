"""Creates the boto3 clients for ARC and Global Accelerator, and translates their errors."""

from collections.abc import Callable, Mapping
from typing import Any

from failover.dnszones.http.last_check import CONNECT_MAX_S
from failover.dnszones.http.sdk_errors import error_without_answer
from failover.dnszones.route53.aws_errors import NO_CREDENTIALS, NOT_SENT, translate
from failover.dnszones.route53.client import open_account
from failover.dnszones.route53.sts import StsFailed, use_sts_in
from failover.model.errors import LocalFault, OutcomeUnknown, Rejected, TargetError, Throttled, Unavailable
from failover.model.zones import Zone

COMMON_REFUSALS: dict[str, type[TargetError]] = {
    "ThrottlingException": Throttled,
    "AccessDeniedException": LocalFault,
    "ExpiredTokenException": LocalFault,
    "UnrecognizedClientException": LocalFault,
    "InvalidSignatureException": LocalFault,
}


def open_client(
    entry: Zone, service: str, *, region: str, url: str, write: str, before_write: Callable[[], None]
) -> Any:
    """A client that never retries. `write`: the name of its operation that changes something.

    A role's credentials come from STS in the API's own region, so the client depends on no other region.
    """
    import botocore.config

    config = botocore.config.Config(
        connect_timeout=min(entry.timeout_s, CONNECT_MAX_S),
        read_timeout=entry.timeout_s,
        retries={"total_max_attempts": 1, "mode": "standard"},
    )
    session, account = open_account(entry.credentials_file, entry.profile, config)
    use_sts_in(session, region)
    client = account.client(service, region_name=region, endpoint_url=url or None, config=config)
    event = f"before-send.{client.meta.service_model.service_id.hyphenize()}.{write}"
    client.meta.events.register(event, lambda **_: before_write())
    return client


def translated(
    error: Exception, entry: Zone, api: str, refusals: Mapping[str, type[TargetError]], *, changes: bool
) -> TargetError:
    """The TargetError for a boto3 error. `refusals`: error classes for the codes specific to this API."""
    where, target, name = f"zone {entry.name}", entry.name, type(error).__name__
    if isinstance(error, StsFailed | FileNotFoundError | PermissionError) or name in NO_CREDENTIALS:
        return translate(error, where=where, target=target, sent_changes=False)
    response = getattr(error, "response", None)
    if not isinstance(response, dict) or "Error" not in response:
        return error_without_answer(
            error, api, not_sent=name in NOT_SENT, sent_changes=changes, where=where, target=target
        )
    code, status = response["Error"].get("Code", ""), response["ResponseMetadata"]["HTTPStatusCode"]
    unclear: type[TargetError] = OutcomeUnknown if changes else Unavailable
    kind = refusals.get(code) or COMMON_REFUSALS.get(code) or (Rejected if 400 <= status < 500 else unclear)
    message = str(response["Error"].get("Message"))
    # AWS asks to try a conflict again. The refusal of ARC's safety rule lasts, and names the rule's ARN.
    if code == "ConflictException" and "rule" not in message.lower():
        kind = Unavailable
    return kind(f"{where}: {api} says {code}: {message[:300]}", target=target)
