"""Checks AWS signatures (version 4), and refuses a wrong secret or clock with the messages of AWS."""

import hashlib
import hmac
import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

SKEW_MAX = timedelta(minutes=5)
REGION = "us-east-1"
"""The only region that signs for Route 53 outside China and GovCloud."""

_AUTHORIZATION = re.compile(
    r"AWS4-HMAC-SHA256 Credential=([^/]+)/([^/]+)/([^/]+)/([^/]+)/aws4_request, SignedHeaders=([^,]+), Signature=(\w+)"
)


def signature_problem(
    method: str,
    path: str,
    headers: Mapping[str, str],
    body: bytes,
    keys: Mapping[str, str],
    home: str = REGION,
) -> tuple[str, str] | None:
    """Check a request's signature. Returns None, or (error code, message). `path`: as sent, with its query.

    `home`: the region for which the request must be signed.
    """
    match = _AUTHORIZATION.fullmatch(headers.get("Authorization", ""))
    if match is None:
        return ("MissingAuthenticationToken", "Missing Authentication Token")
    key_id, day, region, service, signed, signature = match.groups()
    if region != home:
        return ("SignatureDoesNotMatch", f"Credential should be scoped to a valid region, not '{region}'.")
    secret = keys.get(key_id)
    if secret is None:
        return ("InvalidClientTokenId", "The security token included in the request is invalid.")
    stamp = headers.get("X-Amz-Date", "")
    try:
        at = datetime.strptime(stamp, "%Y%m%dT%H%M%SZ").replace(tzinfo=UTC)
    except ValueError:
        return ("IncompleteSignature", "Date must be in ISO-8601 basic format")
    if abs(datetime.now(UTC) - at) > SKEW_MAX:
        return ("SignatureDoesNotMatch", f"Signature expired: {stamp} is not within 5 minutes of now")
    target, _, query = path.partition("?")
    canonical_query = "&".join(
        sorted(part if "=" in part else f"{part}=" for part in query.split("&") if part)
    )
    canonical_headers = "".join(f"{name}:{headers.get(name, '').strip()}\n" for name in signed.split(";"))
    canonical = "\n".join(
        (method, target, canonical_query, canonical_headers, signed, hashlib.sha256(body).hexdigest())
    )
    scope = f"{day}/{region}/{service}/aws4_request"
    to_sign = "\n".join(("AWS4-HMAC-SHA256", stamp, scope, hashlib.sha256(canonical.encode()).hexdigest()))
    key = f"AWS4{secret}".encode()
    for part in (day, region, service, "aws4_request"):
        key = hmac.new(key, part.encode(), hashlib.sha256).digest()
    expected = hmac.new(key, to_sign.encode(), hashlib.sha256).hexdigest()
    if not hmac.compare_digest(expected, signature):
        return (
            "SignatureDoesNotMatch",
            "The request signature we calculated does not match the one provided.",
        )
    return None
