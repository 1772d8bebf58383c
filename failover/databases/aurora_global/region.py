"""Calls RDS and CloudWatch in one AWS region, in threads, and translates botocore's errors."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from failover.dnszones.http.sdk_errors import error_without_answer
from failover.dnszones.route53.aws_errors import CREDENTIAL_REMEDIES, NO_CREDENTIALS, NOT_SENT, known_errors
from failover.dnszones.route53.client import open_account
from failover.dnszones.route53.sts import THROTTLED, StsFailed, use_sts_in
from failover.model.databases import Database
from failover.model.errors import (
    Conflict,
    LocalFault,
    OutcomeUnknown,
    Rejected,
    TargetError,
    Throttled,
    Unavailable,
)

CONNECT_S, READ_S = 3.0, 10.0
THREADS = 3
"""One thread each for polling, lag and a change. Pools are per region, so a dead region delays no other."""
NOT_FOUND_REMEDIES = {
    "GlobalClusterNotFoundFault": "the account has no such global cluster; check `globalCluster`",
    "DBClusterNotFoundFault": "the region has no such DB cluster; check the member's `name` and `region`",
}
BUSY = ("InvalidGlobalClusterStateFault", "InvalidDBClusterStateFault")


class RdsRegion:
    """Calls AWS in one region, without retries. A role's credentials come from STS in the same region, which is up if RDS is."""

    def __init__(self, database: Database, name: str) -> None:
        self._database, self.name = database, name
        self._pool = ThreadPoolExecutor(THREADS, thread_name_prefix=f"aurora-{name}")
        self._opening = threading.Lock()
        self._clients: dict[str, Any] = {}
        self._request = threading.local()

    async def call(
        self, service: str, action: str, *, before_change: Callable[[], None] | None = None, **arguments: Any
    ) -> dict[str, Any]:
        """Sends one AWS request and returns its response. `action` is the name that IAM uses, such as `DescribeDBClusters`.

        A request that changes something passes `before_change`, which is called right before the signed request leaves.
        """
        work = partial(self._call, service, action, before_change, arguments)
        return await asyncio.get_running_loop().run_in_executor(self._pool, work)

    def _call(
        self, service: str, action: str, before_change: Callable[[], None] | None, arguments: dict[str, Any]
    ) -> dict[str, Any]:
        from botocore import xform_name

        self._request.before_change, self._request.changes = before_change, False
        try:
            return dict(getattr(self._client(service), xform_name(action))(**arguments))
        except known_errors() as error:
            failure = _translate(error, self.name, f"{service}:{action}", sent=self._request.changes)
        if isinstance(failure, LocalFault):
            self._clients.pop(service, None)  # The next call reads the credentials anew.
        raise failure

    def _before_send(self, **_: Any) -> None:
        if self._request.before_change is not None:
            self._request.before_change()
            self._request.changes = True

    def _client(self, service: str) -> Any:
        from botocore.config import Config

        with self._opening:
            if (client := self._clients.get(service)) is None:
                database, once = self._database, {"total_max_attempts": 1, "mode": "standard"}
                config = Config(connect_timeout=CONNECT_S, read_timeout=READ_S, retries=once)
                session, account = open_account(database.credentials_file, database.profile, config)
                use_sts_in(session, self.name)
                url = database.endpoint.replace("{region}", self.name) or None
                client = account.client(service, region_name=self.name, endpoint_url=url, config=config)
                client.meta.events.register("before-send", self._before_send)
                self._clients[service] = client
            return client

    def close(self) -> None:
        self._pool.shutdown(wait=False, cancel_futures=True)
        for client in tuple(self._clients.values()):
            client.close()


def _translate(error: Exception, region: str, action: str, *, sent: bool) -> TargetError:
    """Translates an SDK error. Omits the SDK's text about credentials, which may quote the output of a credential process."""
    name, response = type(error).__name__, getattr(error, "response", None)
    if isinstance(error, StsFailed):
        return error.kind(f"{region}: {error}", target=region)
    if isinstance(response, dict) and "Error" in response:
        return _translate_response(response, region, action, sent=sent)
    if name in NO_CREDENTIALS or isinstance(error, FileNotFoundError | PermissionError):
        said = NO_CREDENTIALS.get(name, "check the web identity token file or `credential_process`")
        return LocalFault(f"{region}: no usable AWS credentials: {said}", target=region)
    if name in ("ParamValidationError", "InvalidRegionError"):
        return LocalFault(
            f"{region}: the AWS SDK rejects the parameters of {action}; check `region` and `name`",
            target=region,
        )
    if name == "ProxyConnectionError" or "CERTIFICATE_VERIFY_FAILED" in str(error):
        said = "check this machine's proxy and trusted certificates"
        return LocalFault(f"{region}: AWS cannot be reached ({name}); {said}", target=region)
    return error_without_answer(
        error, "AWS", not_sent=name in NOT_SENT, sent_changes=sent, where=region, target=region
    )


def _translate_response(response: dict[str, Any], region: str, action: str, *, sent: bool) -> TargetError:
    """Translates an AWS error response. Only RDS's own refusals are quoted: a signature error echoes the session token."""
    code = str(response["Error"].get("Code", ""))[:80]
    status = int(response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0))
    head = f"{region}: AWS returned the error {code or status} for the request {action}"
    if code in THROTTLED:
        return Throttled(
            f"{head}: AWS is throttling the account, because it makes too many requests", target=region
        )
    if code.startswith("AccessDenied"):
        return LocalFault(f"{head}: grant that permission to failover's credentials", target=region)
    if remedy := CREDENTIAL_REMEDIES.get(code) or NOT_FOUND_REMEDIES.get(code):
        return LocalFault(f"{head}: {remedy}", target=region)
    if not 400 <= status < 500 or not code:
        return (OutcomeUnknown if sent else Unavailable)(head, target=region)
    quoted = f": {str(response['Error'].get('Message'))[:300]}" * code.startswith(("InvalidParameter", *BUSY))
    kind = Conflict if code == BUSY[0] else Rejected if sent else LocalFault
    return kind(head + quoted, target=region)
