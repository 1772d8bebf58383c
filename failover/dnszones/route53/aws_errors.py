"""Translates botocore's errors into TargetError, each with a message that says what to do."""

from typing import Any

from failover.dnszones.http.sdk_errors import error_without_answer, first_line
from failover.dnszones.route53.sts import THROTTLED, StsFailed
from failover.model.errors import (
    Conflict,
    LocalFault,
    OutcomeUnknown,
    Rejected,
    TargetError,
    Throttled,
    Unavailable,
)

EXPIRED = "the session token has expired; put new credentials into `credentialsFile`, or an access key that needs no session token"
CREDENTIAL_REMEDIES = {
    "ExpiredToken": EXPIRED,
    "ExpiredTokenException": EXPIRED,
    "RequestExpired": "AWS rejected the request's timestamp as expired; set this machine's clock by NTP",
    "InvalidClientTokenId": "AWS does not know the access key; check the credentials file and the profile",
    "UnrecognizedClientException": "AWS does not know the access key; check the credentials file and the profile",
    "MissingAuthenticationToken": "no credentials were sent; specify a credentials file or a profile",
    "SignatureDoesNotMatch": "the secret does not match the access key, or this machine's clock is wrong",
    "AccessDenied": "the credentials lack a permission; grant route53:ChangeResourceRecordSets, "
    "ListResourceRecordSets, GetHostedZone and GetChange on this hosted zone, and for "
    "health checks also ListHealthChecks and CreateHealthCheck",
    "AccessDeniedException": "the credentials lack a permission; grant them access to the hosted zone",
}
LOGIN_AGAIN = "the single sign-on session has expired; run `aws sso login`, or specify a `credentialsFile` with an access key"
NO_CREDENTIALS = {
    "NoCredentialsError": "no credentials were found; specify a shared credentials file under `credentialsFile` (and `profile`), or "
    "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for the process that runs failover",
    "PartialCredentialsError": "the profile is incomplete; it needs aws_access_key_id and aws_secret_access_key",
    "ProfileNotFound": "the credentials file has no such profile; check `profile`",
    "CredentialRetrievalError": "the program or service that provides the credentials failed; check `credential_process` or the role",
    "ConfigParseError": "the file under `credentialsFile` is not an AWS shared credentials file. It must have a line [default], or "
    "[NAME] for a profile, then aws_access_key_id = … and aws_secret_access_key = …",
    "TokenRetrievalError": LOGIN_AGAIN,
    "SSOTokenLoadError": LOGIN_AGAIN,
    "UnauthorizedSSOTokenError": LOGIN_AGAIN,
}
NOT_SENT = ("EndpointConnectionError", "ConnectTimeoutError", "ProxyConnectionError")


def known_errors() -> tuple[type[Exception], ...]:
    """Every error that botocore raises. They have no common base class."""
    from botocore.exceptions import BotoCoreError, ClientError, HTTPClientError
    from botocore.parsers import ResponseParserError

    return (
        BotoCoreError,
        ClientError,
        HTTPClientError,
        ResponseParserError,
        StsFailed,
        OSError,
        ValueError,
        KeyError,
        TypeError,
    )


def translate(error: Exception, *, where: str, target: str, sent_changes: bool) -> TargetError:
    """The TargetError for a botocore error. `sent_changes`: the call could have changed something."""
    if isinstance(error, StsFailed):
        return error.kind(f"{where}: {error}", target=target)
    if isinstance(error, FileNotFoundError | PermissionError) and error.filename:
        said = f"{error.filename} cannot be read ({error.strerror}); check the web identity token file or `credential_process`"
        return LocalFault(f"{where}: no usable AWS credentials: {said}", target=target)
    name, response = type(error).__name__, getattr(error, "response", None)
    if isinstance(response, dict) and "Error" in response:
        return _translate_response(response, where=where, target=target, sent_changes=sent_changes)
    if name in NO_CREDENTIALS:
        said = f"{NO_CREDENTIALS[name]} (the SDK says: {first_line(error)})"
        return LocalFault(f"{where}: no usable AWS credentials: {said}", target=target)
    if name in ("ParamValidationError", "InvalidEndpoint", "InvalidRegionError"):
        return Rejected(f"{where}: the request to Route 53 is invalid: {first_line(error)}", target=target)
    if isinstance(error, ValueError) and "endpoint" in str(error).lower():
        return LocalFault(f"{where}: the URL under `endpoint` is not usable: {error}", target=target)
    return error_without_answer(
        error, "Route 53", not_sent=name in NOT_SENT, sent_changes=sent_changes, where=where, target=target
    )


def _translate_response(
    response: dict[str, Any], *, where: str, target: str, sent_changes: bool
) -> TargetError:
    code, said = str(response["Error"].get("Code", "")), str(response["Error"].get("Message", ""))[:300]
    status = int(response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0))
    if code in THROTTLED:
        return Throttled(f"{where}: Route 53 throttles this account ({code}: {said})", target=target)
    if code == "PriorRequestNotComplete":
        return Throttled(
            f"{where}: Route 53 is still applying an earlier change to the hosted zone",
            target=target,
            account=False,
        )
    if code in CREDENTIAL_REMEDIES:
        return LocalFault(f"{where}: Route 53 says {code}: {CREDENTIAL_REMEDIES[code]}", target=target)
    if code == "NoSuchHostedZone":
        return Rejected(f"{where}: this account has no such hosted zone; check `hostedZone`", target=target)
    if code == "InvalidChangeBatch":
        if "limit" in said and "exceeded" in said:
            return Rejected(f"{where}: the change is too large for one batch: {said}", target=target)
        return Conflict(said, target=target)
    if status >= 500 or not code or not 400 <= status < 500:
        if sent_changes:
            return OutcomeUnknown(
                f"{where}: Route 53 answers {status or 'with an invalid response'} to a change, so "
                "the outcome is unknown: the change may have been made",
                target=target,
            )
        return Unavailable(f"{where}: Route 53 answers {status} {code}", target=target)
    return Rejected(f"{where}: Route 53 answers {code}: {said}", target=target)
