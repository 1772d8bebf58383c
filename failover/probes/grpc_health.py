"""Calls `grpc.health.v1.Health/Check` (https://grpc.io/docs/guides/health-checking/).

It speaks HTTP/2 itself, because grpcio's client cannot send from `--source`, hides the server's certificate, and reports every
failure of the connection, also the vantage's own, as UNAVAILABLE. No text of the server reaches a result.
"""

from google.protobuf.message import DecodeError
from google.protobuf.wrappers_pb2 import Int32Value, StringValue
from h2 import events
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.exceptions import H2Error

from failover.model.observation import Outcome, ProbeDefinition, ProbeKind, ProbeResult
from failover.model.values import replace
from failover.probes.classify import outcome_of_challenge, outcome_of_response
from failover.probes.credentials import LoadedProbeSecrets
from failover.probes.inferred import LocalAddress, Streams, connect
from failover.probes.request_limits import BODY_MAX, USER_AGENT
from failover.probes.tls import expiring_certificate

METHOD, SERVING = "/grpc.health.v1.Health/Check", 1
PREFIX_BYTES = 5
"""Each message follows a compression flag and its length."""
FRAME_HEAD_BYTES, GOAWAY = 9, 7
"""The head of an HTTP/2 frame begins with three bytes for the length, and one for the type."""
STATES = {0: "UNKNOWN", 2: "NOT_SERVING", 3: "SERVICE_UNKNOWN"}
ERRORS = {
    b"4": (Outcome.TIMEOUT, "DEADLINE_EXCEEDED"),
    b"5": (Outcome.WRONG_ANSWER, "NOT_FOUND: the server does not know the probe's `service`"),
    b"7": (Outcome.LOCAL, "PERMISSION_DENIED"),
    b"8": (Outcome.LOCAL, "RESOURCE_EXHAUSTED"),
    b"12": (Outcome.WRONG_ANSWER, "UNIMPLEMENTED: no health service answers"),
    b"13": (Outcome.SERVER_ERROR, "INTERNAL"),
    b"14": (Outcome.SERVER_ERROR, "UNAVAILABLE"),
    b"16": (Outcome.LOCAL, "UNAUTHENTICATED"),
}
"""By `grpc-status`. The `local` ones correspond to HTTP 403, 429 and 401."""
UNAVAILABLE = {b":status": b"200", b"grpc-status": b"14"}
"""The headers of status UNAVAILABLE, which gRPC clients report when the server drops a request."""
NOT_GRPC = ProbeResult(outcome=Outcome.WRONG_ANSWER, detail="the answer is not gRPC")


async def check_health(
    definition: ProbeDefinition, credentials: LoadedProbeSecrets, local_addr: LocalAddress
) -> ProbeResult:
    """Raises the errors of the connection."""
    channel = await Channel.open(definition, credentials, local_addr)
    try:
        validity = expiring_certificate(channel.transport)
        result = await channel.check(credentials)
        return result if result is NOT_GRPC else replace(result, validity=validity)
    finally:
        channel.transport.abort()


class Channel:
    """One HTTP/2 connection. `is_leaving`: the server has sent GOAWAY. `turned_away`: it has not processed the last call."""

    def __init__(self, definition: ProbeDefinition, streams: Streams) -> None:
        self._definition, (self._reader, self._writer) = definition, streams
        self.transport = self._writer.transport
        self.is_leaving = self.turned_away = False
        self._connection = H2Connection()
        self._connection.initiate_connection()

    @classmethod
    async def open(
        cls, definition: ProbeDefinition, credentials: LoadedProbeSecrets, local_addr: LocalAddress
    ) -> Channel:
        tls = credentials.tls if definition.probe is ProbeKind.HTTPS else None
        return cls(definition, await connect(definition, local_addr, tls))

    @property
    def has_ended(self) -> bool:
        return self.is_leaving or self._reader.at_eof()

    async def check(self, credentials: LoadedProbeSecrets) -> ProbeResult:
        """Makes one call. Raises the errors of the connection."""
        try:
            return _classify(self._definition, *await self._response(self._request(credentials)))
        except H2Error, DecodeError:
            return NOT_GRPC

    def _request(self, credentials: LoadedProbeSecrets) -> int:
        """Queues the request, and returns the number of its stream."""
        definition = self._definition
        assert definition.options is not None
        address = f"[{definition.address}]" if ":" in definition.address else definition.address
        headers = {
            ":method": "POST",
            ":scheme": definition.probe.value,
            ":path": METHOD,
            ":authority": definition.host or address,
            "user-agent": USER_AGENT,
            **{name.lower(): value for name, value in credentials.headers},
            "content-type": "application/grpc",
            "te": "trailers",
        }
        # Both health messages have one field with the number 1, so protobuf's wrappers have the same encoding.
        message = StringValue(value=definition.options.grpc_service or "").SerializeToString()
        stream = self._connection.get_next_available_stream_id()
        self._connection.send_headers(stream, list(headers.items()))
        self._connection.send_data(stream, len(message).to_bytes(PREFIX_BYTES) + message, end_stream=True)
        return stream

    async def _response(self, stream: int) -> tuple[dict[bytes, bytes], bytes]:
        """Returns the response's headers together with its trailers, and its body. Both are empty for another protocol."""
        headers, body, read = dict[bytes, bytes](), b"", 0
        while read < BODY_MAX:
            self._writer.write(self._connection.data_to_send())
            head = await self._reader.readexactly(FRAME_HEAD_BYTES)
            length, kind = int.from_bytes(head[:3]), head[3]
            if length > BODY_MAX:  # also the text of another protocol, such as "HTTP/1.1"
                break
            payload = await self._reader.readexactly(length)
            read += len(head) + length
            if kind == GOAWAY:
                # h2 would reject every later frame, but a server still answers the streams that its GOAWAY covers (RFC 9113, 6.8).
                last_stream, error_code = int.from_bytes(payload[:4]), int.from_bytes(payload[4:8])
                self.is_leaving, is_orderly = True, error_code == ErrorCodes.NO_ERROR
                if is_orderly and last_stream >= stream:
                    continue
                self.turned_away = is_orderly
                return UNAVAILABLE | headers, body
            for event in self._connection.receive_data(head + payload):
                if isinstance(event, events.ResponseReceived | events.TrailersReceived):
                    headers.update((name, value) for name, value in event.headers)
                elif isinstance(event, events.DataReceived):
                    body += event.data
                    self._connection.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                elif isinstance(event, events.StreamEnded):
                    return headers, body
                elif isinstance(event, events.StreamReset) and event.stream_id == stream:
                    return UNAVAILABLE | headers, body
        return headers, body


def _classify(definition: ProbeDefinition, headers: dict[bytes, bytes], body: bytes) -> ProbeResult:
    status, code = headers.get(b":status", b""), headers.get(b"grpc-status", b"")
    if len(status) == 3 and status.isdigit():
        if challenge := outcome_of_challenge(
            definition, int(status), lambda name: headers.get(name.encode())
        ):
            return challenge
        if int(status) >= 300:
            return outcome_of_response(
                definition, int(status), headers.get(b"location", b"").decode("latin-1")
            )
    if not code.isdigit() or len(code) > 2:
        return NOT_GRPC
    if code != b"0":
        outcome, name = ERRORS.get(code, (Outcome.SERVER_ERROR, f"status {int(code)}"))
        return ProbeResult(outcome=outcome, detail=f"gRPC {name}")
    if (state := Int32Value.FromString(body[PREFIX_BYTES:]).value) == SERVING:
        return ProbeResult(outcome=Outcome.OK)
    return ProbeResult(outcome=Outcome.SERVER_ERROR, detail=f"gRPC health is {STATES.get(state, 'UNKNOWN')}")
