"""The parts of a probe beyond one anonymous GET: headers, a client certificate, further paths and gRPC.

These values name the files that hold secrets, and never hold a secret themselves.
"""

from collections.abc import Callable

from failover.model.values import replace, value_type


@value_type
class ProbeHeader:
    """A request header, with either its `value` or the `file` that holds the value."""

    name: str
    value: str = ""
    file: str = ""


@value_type
class ProbeOptions:
    """A vantage that ignored these would send another request, so only vantages that support them get such a probe."""

    more_paths: tuple[str, ...] = ()
    headers: tuple[ProbeHeader, ...] = ()
    certificate_file: str = ""
    key_file: str = ""
    grpc_service: str | None = None
    """The service to ask about with gRPC's health protocol: "" for the whole server, None for a plain GET."""

    @property
    def files(self) -> tuple[str, ...]:
        named = (*(one.file for one in self.headers), self.certificate_file, self.key_file)
        return tuple(filter(None, named))

    def with_files(self, move: Callable[[str], str]) -> ProbeOptions:
        """Returns the options with `move` applied to the path of each file."""
        return replace(
            self,
            headers=tuple(replace(one, file=one.file and move(one.file)) for one in self.headers),
            certificate_file=self.certificate_file and move(self.certificate_file),
            key_file=self.key_file and move(self.key_file),
        )


NO_OPTIONS = ProbeOptions()


def file_name(path: str) -> str:
    """The name by which a vantage finds a probe's secret in its `--secrets` folder."""
    return path.rpartition("/")[2]
