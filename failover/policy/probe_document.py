"""The `probe` of a cluster or an application. `lint/probes.py` checks which fields go together."""

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Annotated, Literal, Self

from pydantic import Field

from failover.model.observation import CLIENT_PROBES, ProbeKind
from failover.model.probe_options import ProbeHeader, ProbeOptions
from failover.policy.fields import AddressOrName, Document, HostName, OneLine, Port

GRPC_KINDS = {"grpc": ProbeKind.HTTPS, "grpc-plaintext": ProbeKind.HTTP}
"""gRPC is an option of these kinds, because older vantages reject a list with an unknown `ProbeKind`."""

if TYPE_CHECKING:
    ClientProbe = str
    ReferenceProbe = str
else:
    ReferenceProbe = Literal[tuple(kind.value for kind in CLIENT_PROBES)]
    ClientProbe = Literal[(*(kind.value for kind in CLIENT_PROBES), *GRPC_KINDS)]


class Header(Document):
    """A header of a request. For gRPC, it is sent as metadata."""

    name: OneLine = Field(max_length=128, description="Name of the header, such as `Authorization`.")
    value: OneLine = Field(
        "", max_length=1024, description="The value, unless it is secret: every viewer can read the policy."
    )
    value_file: OneLine = Field(
        "", description="File with the whole value, such as `Bearer TOKEN`. A new value needs no restart."
    )


class RequestCredentials(Document):
    """The fields by which a probe or a Prometheus names its headers and certificates."""

    headers: list[Header] = Field(
        [], max_length=16, description="Headers to send, for example to get past a login."
    )
    client_cert_file: OneLine = Field("", description="PEM certificate to show to the server.")
    client_key_file: OneLine = Field(
        "", description="Unencrypted PEM key of that certificate. Default: the key is in `clientCertFile`."
    )
    ca_file: OneLine = Field(
        "", description="PEM bundle that the server's certificate is verified with. Default: the system's."
    )

    def secret_files(self) -> Iterator[tuple[tuple[str | int, ...], str]]:
        """Yields the place and the path of each secret file."""
        for number, header in enumerate(self.headers):
            if header.value_file:
                yield ("headers", number, "valueFile"), header.value_file
        for field, file in (
            ("clientCertFile", self.client_cert_file),
            ("clientKeyFile", self.client_key_file),
        ):
            if file:
                yield (field,), file

    def with_paths(self, path_of: Callable[[str], str]) -> Self:
        """Returns the document with `path_of` applied to the path of each file."""
        files = {
            name: path_of(getattr(self, name)) for name in type(self).model_fields if name.endswith("_file")
        }
        headers = [
            header.model_copy(update={"value_file": path_of(header.value_file)}) for header in self.headers
        ]
        return self.model_copy(update={**files, "headers": headers})

    def options(self) -> ProbeOptions:
        return ProbeOptions(
            headers=tuple(
                ProbeHeader(name=header.name, value=header.value, file=header.value_file)
                for header in self.headers
            ),
            certificate_file=self.client_cert_file,
            key_file=self.client_key_file or self.client_cert_file,
        )


class Probe(RequestCredentials):
    """A data-plane probe: it does what a client would do."""

    kind: ClientProbe = Field(
        "https",
        description="How to probe: with an HTTPS request, an HTTP request, a TCP connection, or gRPC's health protocol with or without TLS.",
    )
    port: Port | None = Field(
        None,
        description="TCP port. Default: 80 for `http`, and otherwise 443. Required for `grpc-plaintext`.",
    )
    server_name: HostName | None = Field(
        None, description="TLS server name (SNI). Default: the endpoint's `hostname`."
    )
    host: HostName | None = Field(None, description="`Host` header. Default: `serverName`.")
    path: OneLine = Field("/", pattern="^/", max_length=1024, description="Path of the request.")
    paths: list[Annotated[OneLine, Field(pattern="^/", max_length=1024)]] = Field(
        [],
        max_length=8,
        description="Several paths instead of `path`. Each probe requests all of them, and fails if one fails.",
    )
    service: OneLine = Field(
        "", max_length=256, description="The gRPC service to ask about. Default: the whole server."
    )
    statuses: list[Annotated[int, Field(ge=100, le=599)]] = Field(
        [], description="HTTP statuses that count as success. Default: 200 to 299."
    )
    body_contains: OneLine = Field(
        "", max_length=256, description="Text that the first 64 KiB of the answer must contain."
    )

    @property
    def tcp_port(self) -> int:
        """An earlier release accepted `grpc-plaintext` without a port, and used 443. Such a probe still does."""
        return self.port or (80 if self.kind == "http" else 443)


class ClusterProbe(Probe):
    """The probe of a cluster."""

    address: AddressOrName | None = Field(
        None,
        description="Address or host name to probe. Default: the cluster's `endpoint`. If the endpoint answers "
        "only while an application runs, give an address that always answers. For example, "
        "`failover join --responder` starts pods that answer probes.",
    )
