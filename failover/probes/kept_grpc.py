"""Keeps a gRPC connection in use, as `KeptConnection` does for HTTP/1.1."""

import asyncio
from collections.abc import Callable
from http import HTTPStatus

from failover.model.errors import LocalFault
from failover.model.observation import Outcome, ProbeDefinition, ProbeResult
from failover.probes.classify import outcome_of_missing_secret, outcome_of_probe_error
from failover.probes.credentials import FindSecret, read_credentials
from failover.probes.grpc_health import NOT_GRPC, Channel
from failover.probes.http import REQUEST_ERRORS
from failover.probes.inferred import LocalAddress
from failover.probes.kept_client import Reply


class KeptGrpcConnection:
    """`refusal()` returns why its address may not be probed, or ""."""

    def __init__(
        self,
        request: ProbeDefinition,
        local_addr: LocalAddress,
        refusal: Callable[[], str],
        find_secret: FindSecret,
    ) -> None:
        self._request, self._local_addr, self._refusal = request, local_addr, refusal
        self._find_secret = find_secret
        self._channel: Channel | None = None
        self._is_broken = False

    async def send(self) -> Reply | None:
        """Makes one health check. Returns None if the connection had ended, so that the server has processed nothing."""
        if refusal := self._refusal():
            return Reply(result=ProbeResult(outcome=Outcome.LOCAL, detail=refusal))
        if self._is_broken or (self._channel is not None and self._channel.has_ended):
            return None
        is_first = self._channel is None
        try:
            credentials = read_credentials(self._request, self._find_secret)
            async with asyncio.timeout(self._request.timeout_s):
                channel = self._channel or await Channel.open(self._request, credentials, self._local_addr)
                self._channel = channel
                result = await channel.check(credentials)
        except LocalFault as error:
            return Reply(result=outcome_of_missing_secret(error))
        except REQUEST_ERRORS as error:
            self._is_broken = True
            return Reply(result=outcome_of_probe_error(self._request, error))
        if channel.turned_away and not is_first:
            return None  # gRPC clients repeat such a call on a new connection, and see no error
        if result is NOT_GRPC:
            self._is_broken = True
            return Reply(result=result)
        failed = result.outcome.counts_as_failure
        return Reply(result=result, status=HTTPStatus.SERVICE_UNAVAILABLE if failed else HTTPStatus.OK)

    async def close(self) -> None:
        if self._channel is not None:
            self._channel.transport.abort()
