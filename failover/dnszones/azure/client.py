"""Sends authenticated requests to Azure Resource Manager and translates failures into TargetError. SDK retries are off."""

import json
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, TypeVar

from failover.dnszones.http.last_check import CONNECT_MAX_S
from failover.dnszones.http.sdk_errors import error_without_answer, first_line
from failover.dnszones.http.vendor_client import VendorClient
from failover.dnszones.http.zone import MALFORMED
from failover.model.errors import (
    Conflict,
    LocalFault,
    NotFound,
    Rejected,
    TargetError,
    Unavailable,
)
from failover.model.zones import Zone
from failover.secret_files import read_private_file

API = "https://management.azure.com"
ENVIRONMENT = {
    "tenantId": "AZURE_TENANT_ID",
    "clientId": "AZURE_CLIENT_ID",
    "clientSecret": "AZURE_CLIENT_SECRET",
    "federatedTokenFile": "AZURE_FEDERATED_TOKEN_FILE",
    "authorityHost": "AZURE_AUTHORITY_HOST",
}
"""The keys of a credentials file, and the environment variables used without a file. AKS sets them for a workload identity."""

BUSY = ("Another operation is pending", "Conflicting changes were detected")
"""Azure DNS and Traffic Manager refuse with these words while another write is under way. Lasting conflicts have the same code."""

BACKOFF_S, BACKOFF_MAX_S = 1.0, 60.0
"""The pause after throttling without `Retry-After`, and the maximum pause."""

Answer = TypeVar("Answer")


class AzureResourceMissing(NotFound):
    """The resource is absent. Its parent, its resource group and its subscription exist."""


class AzureClient(VendorClient):
    """Wraps one management client, such as `azure.mgmt.dns.DnsManagementClient`.

    `last_check` raises if a change may no longer be sent. It runs right before each write, after the token was fetched.
    """

    extra = "azure"

    def __init__(self, entry: Zone, client_class: str, *, last_check: Callable[[], None]) -> None:
        super().__init__(entry, last_check=last_check)
        self._class = client_class

    def ask(self, request: Callable[..., Answer], *, changes: bool = False) -> Answer:
        """One request, as `lambda sdk, **options: sdk.zones.get(group, name, **options)`.

        Raises TargetError only. After a 429, no request of its kind is sent for as long as Azure has asked.
        """
        errors, target = self._import("azure.core.exceptions"), self._entry.name
        self._refuse_in_pause(changes=changes)
        sdk, sent = self._open(), list[bool]()

        def before_request(pipeline: Any) -> None:
            if pipeline.http_request.method != "GET":
                self._last_check()
            sent.append(True)

        try:
            # A policy allows plain HTTP only to this machine.
            secure = not self._entry.endpoint.startswith("http://")
            return request(sdk, raw_request_hook=before_request, enforce_https=secure)
        except (errors.AzureError, errors.DeserializationError, OSError, *MALFORMED) as error:
            if not sent:
                raise self._token_error(error) from None
            response = getattr(error, "response", None)
            if response is not None and response.status_code >= 400:
                raise self._refusal(response, changes=changes) from None
            # The SDK also calls a TLS error in mid-answer a ServiceRequestError.
            unconnected = isinstance(error, errors.ServiceRequestError) and "SSL" not in str(error)
            raise error_without_answer(
                error, "Azure", not_sent=unconnected, sent_changes=changes, where=self._where, target=target
            ) from None

    def _open(self) -> Any:
        sdk = self._sdk  # another thread may reset it meanwhile
        if sdk is None:
            entry, (module, _, name) = self._entry, self._class.rpartition(".")
            endpoint = (entry.endpoint or API).rstrip("/")
            limits = {
                "retry_total": 0,
                "connection_timeout": min(entry.timeout_s, CONNECT_MAX_S),
                "read_timeout": entry.timeout_s,
            }
            sdk = self._sdk = getattr(self._import(module), name)(
                self._credential(limits),
                entry.subscription,
                base_url=endpoint,
                credential_scopes=[f"{endpoint}/.default"],
                permit_redirects=False,
                **limits,
            )
        return sdk

    def _credential(self, limits: Mapping[str, float]) -> Any:
        """Builds the credential from a file or the environment. Avoids the SDK's default chain, which can search for minutes."""
        identity, file = self._import("azure.identity"), self._entry.credentials_file
        try:
            if file:
                told = json.loads(read_private_file(Path(file), "credentials file"))
            else:
                told = {key: os.environ[name] for key, name in ENVIRONMENT.items() if os.environ.get(name)}
            if "accessToken" in told:
                token = self._import("azure.core.credentials").AccessToken
                return _StaticTokenCredential(token(told["accessToken"], 2**40))
            who = {"tenant_id": told["tenantId"], "client_id": told["clientId"], **limits}
            who |= {"authority": told["authorityHost"]} if "authorityHost" in told else {}
            if "federatedTokenFile" in told:
                return identity.WorkloadIdentityCredential(token_file_path=told["federatedTokenFile"], **who)
            return identity.ClientSecretCredential(
                client_secret=told["clientSecret"], disable_instance_discovery=True, **who
            )
        except MALFORMED as error:
            why = f"{error} is missing" if isinstance(error, KeyError) else first_line(error)
            raise LocalFault(
                f"{self._where}: {file or 'the environment'} holds no credentials for Azure ({why}): use a workload identity, "
                "or a credentialsFile with tenantId, clientId and clientSecret",
                target=self._entry.name,
            ) from None

    def _token_error(self, error: Exception) -> TargetError:
        """Returns the error for a failed token request. Entra ID gives each refusal a code that starts with AADSTS."""
        self._sdk, said = None, first_line(error)
        status = getattr(getattr(error, "response", None), "status_code", 0)
        is_local_fault = isinstance(error, FileNotFoundError | PermissionError) or "AADSTS" in said
        kind = LocalFault if is_local_fault and status < 500 and status != 429 else Unavailable
        return kind(
            f"{self._where}: Entra ID gave no token, so nothing was sent: {said}", target=self._entry.name
        )

    def _refusal(self, response: Any, *, changes: bool) -> TargetError:
        status, target = response.status_code, self._entry.name
        code, reason = _reason(response)
        said = f"{self._where}: Azure answers {status}: {reason}"
        busy = status == 409 and any(words in reason for words in BUSY)
        if status == 429 or busy:
            after = response.headers.get("Retry-After", "")
            wait_s = min(float(after), BACKOFF_MAX_S) if after.isdecimal() else BACKOFF_S
            return self._pause(said, wait_s, changes=changes, account=not busy)
        if status in (401, 403):
            self._sdk = None  # read the credentials again: somebody may correct the file
            return LocalFault(said, target=target)
        if status >= 500 or status == 408 or not code:
            return self._server_fault(said, changes=changes)
        if status == 404:
            return (AzureResourceMissing if code == "NotFound" else NotFound)(said, target=target)
        return (Conflict if status in (409, 412) and code != "ScopeLocked" else Rejected)(said, target=target)


class _StaticTokenCredential:
    """The output of `az account get-access-token` as a credential. Azure tells when it has expired."""

    def __init__(self, token: Any) -> None:
        self._token = token

    def get_token(self, *_scopes: str, **_options: Any) -> Any:
        return self._token


def _reason(response: Any) -> tuple[str, str]:
    """The code and the sentence of an error. Resource Manager wraps them in `error`; Azure DNS itself does not."""
    try:
        body = json.loads(response.text())
        error = body.get("error", body)
        return str(error["code"]), f"{str(error['message'])[:400].rstrip('.')} ({error['code']})"
    except MALFORMED:
        return "", "no reason is given"
