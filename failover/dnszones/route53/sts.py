"""Gets a role's credentials from STS in the configured region, and distinguishes STS failures from Route 53 failures.

botocore calls STS while signing a request, so nothing has been sent to Route 53 when STS fails.
"""

import os
from typing import Any

from failover.dnszones.http.sdk_errors import first_line
from failover.model.errors import LocalFault, TargetError, Unavailable

THROTTLED = frozenset(
    {"Throttling", "ThrottlingException", "TooManyRequestsException", "RequestLimitExceeded"}
)
"""The codes by which services of AWS ask for a pause."""
TRANSIENT_CODES = frozenset({"IDPCommunicationError", "RequestTimeout"})
"""Codes of failures that end by themselves, although their status is 4xx."""
RENEW = "renew the web identity token, or the credentials of the source profile"
REMEDIES = {
    "AccessDenied": "let the role's trust policy allow sts:AssumeRole, or sts:AssumeRoleWithWebIdentity, to these credentials",
    "ExpiredToken": RENEW,
    "ExpiredTokenException": RENEW,
    "InvalidIdentityToken": "check the account's OIDC provider and the audience of the web identity token",
    "InvalidClientTokenId": "check the access key of the source profile, and that the account has enabled this region",
    "SignatureDoesNotMatch": "check the secret of the source profile, and this machine's clock",
    "RegionDisabledException": "activate STS for this region in the account's IAM settings, or configure another region",
}
REMEDY = "check `role_arn` and its source credentials"


class StsFailed(Exception):
    """STS gave no credentials. `kind`: the TargetError class to raise."""

    def __init__(self, sentence: str, kind: type[TargetError]) -> None:
        self.kind = kind
        super().__init__(sentence)


def use_regional_sts(session: Any, home: str) -> None:
    """Make a session of botocore ask STS in its configured region. `home`: the region that signs for Route 53."""
    use_sts_in(session, _configured_region(session, home))


def use_sts_in(session: Any, region: str) -> None:
    """Make a session of botocore ask STS in this region."""
    from botocore.credentials import create_credential_resolver

    session.register_component("credential_provider", create_credential_resolver(session, region_name=region))
    session.register("after-call.sts", lambda parsed, **_: _check_answer(parsed, region))
    session.register("after-call-error.sts", lambda exception, **_: _raise_if_unanswered(exception, region))


def _configured_region(session: Any, home: str) -> str:
    """Returns the region from AWS_REGION or the profile if it is in the same AWS partition as `home`, and otherwise `home`.
    botocore itself does not read AWS_REGION.
    """
    from botocore.exceptions import UnknownRegionError

    for region in (os.environ.get("AWS_REGION"), session.get_config_variable("region")):
        try:
            if region and session.get_partition_for_region(region) == session.get_partition_for_region(home):
                return str(region)
        except UnknownRegionError:
            continue
    return home


def _check_answer(parsed: dict[str, Any], region: str) -> None:
    """Raises StsFailed unless the answer has credentials."""
    if "Credentials" in parsed:
        return
    error, status = parsed.get("Error", {}), parsed.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
    code, message = str(error.get("Code") or ""), str(error.get("Message") or "no message")[:300]
    said = f"AWS STS in {region} returned no credentials for the role ({code or status}: {message})"
    if code in THROTTLED | TRANSIENT_CODES or status == 429 or not code or not 400 <= status < 500:
        raise StsFailed(said, Unavailable)
    raise StsFailed(f"{said}; {REMEDIES.get(code, REMEDY)}", LocalFault)


def _raise_if_unanswered(error: Exception, region: str) -> None:
    """Raises StsFailed if the way to STS or its answer is at fault. Errors of the source credentials stay as they are."""
    from botocore.exceptions import ConnectionError as NoConnection
    from botocore.exceptions import HTTPClientError
    from botocore.parsers import ResponseParserError

    if isinstance(error, NoConnection | HTTPClientError | ResponseParserError):
        sentence = (
            f"AWS STS in {region} gave no usable answer, so the role has no credentials: {first_line(error)}"
        )
        raise StsFailed(sentence, Unavailable)
