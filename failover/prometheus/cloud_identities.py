"""Proves the controller's identity to a cloud's managed Prometheus, with that cloud's own library.

`refresh` may ask the cloud for a token, so it runs in a thread. It returns a function that computes each request's headers.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from failover.dnszones.clouddns.google_errors import known_errors
from failover.dnszones.route53.client import open_account
from failover.dnszones.route53.sts import StsFailed, use_sts_in
from failover.model.errors import LocalFault, Unavailable
from failover.model.traffic import CloudIdentity
from failover.secret_files import read_private_file

TIMEOUT_S = 3.0
AMAZON_SERVICE = "aps"
GOOGLE_SCOPE = "https://www.googleapis.com/auth/monitoring.read"


@dataclass(frozen=True, slots=True, repr=False)
class CloudProof:
    """`headers_for` takes a request's encoded URL. `secrets`: the texts that no message may quote."""

    headers_for: Callable[[str], Mapping[str, str]]
    secrets: tuple[str, ...]


class CloudCredentials:
    """Keeps one identity's credentials, which the libraries renew before they expire. A changed file is read anew."""

    def __init__(self, identity: CloudIdentity) -> None:
        self._identity = identity
        self._credentials: Any = None
        self._file_content = b""

    def refresh(self) -> CloudProof:
        """Raises LocalFault or Unavailable."""
        file = self._identity.credentials_file
        content = read_private_file(Path(file), "credentials file") if file else b""
        if content != self._file_content:
            self._credentials, self._file_content = None, content
        return self._for_amazon() if self._identity.provider == "aws" else self._for_google()

    def _for_amazon(self) -> CloudProof:
        from botocore.config import Config
        from botocore.exceptions import BotoCoreError, ClientError

        identity = self._identity
        try:
            if self._credentials is None:
                config = Config(connect_timeout=TIMEOUT_S, read_timeout=TIMEOUT_S)
                session, account = open_account(identity.credentials_file, identity.profile, config)
                use_sts_in(session, identity.region)
                self._credentials = account.get_credentials()
            keys = self._credentials and self._credentials.get_frozen_credentials()
        except StsFailed as error:
            raise error.kind(str(error)) from None
        except (BotoCoreError, ClientError, OSError, ValueError) as error:  # their texts may quote the file
            raise LocalFault(
                f"AWS's SDK cannot load credentials ({type(error).__name__}): check `sigv4.credentialsFile` and `profile`"
            ) from None
        if not keys:
            raise LocalFault(
                "AWS's SDK finds no credentials: give the controller a role, or set `sigv4.credentialsFile`"
            )
        return CloudProof(
            partial(_signed_headers, keys, identity.region),
            tuple(filter(None, (keys.secret_key, keys.token))),
        )

    def _for_google(self) -> CloudProof:
        import google.auth
        from google.auth.exceptions import TransportError
        from google.auth.transport.requests import Request
        from google.oauth2.service_account import Credentials

        file = self._identity.credentials_file
        unusable: tuple[type[Exception], ...] = (*known_errors(), AttributeError)  # any file may be named
        try:
            if self._credentials is None and file:
                self._credentials = Credentials.from_service_account_file(file, scopes=[GOOGLE_SCOPE])  # type: ignore[no-untyped-call]
            elif self._credentials is None:
                self._credentials, _ = google.auth.default(scopes=[GOOGLE_SCOPE])
            if not self._credentials.valid:
                self._credentials.refresh(partial(Request(), timeout=TIMEOUT_S))
        except TransportError:
            raise Unavailable("Google's token service cannot be reached") from None
        except unusable as error:
            raise LocalFault(
                f"Google gives no token ({type(error).__name__}): check `googleIam.credentialsFile`, which must hold "
                "a service account's key, or else the controller's own identity"
            ) from None
        token = self._credentials.token
        return CloudProof(lambda url: {"Authorization": f"Bearer {token}"}, (token,))


def _signed_headers(keys: Any, region: str, url: str) -> Mapping[str, str]:
    from botocore.auth import SigV4Auth
    from botocore.awsrequest import AWSRequest

    request = AWSRequest(method="GET", url=url)
    SigV4Auth(keys, AMAZON_SERVICE, region).add_auth(request)
    return dict(request.headers)
