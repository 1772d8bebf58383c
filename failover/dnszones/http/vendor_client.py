"""The base class of the Cloudflare and Azure clients. Imports the SDK on demand, and backs off when the vendor throttles."""

import math
import time
from collections.abc import Callable
from importlib import import_module
from typing import Any

from failover.model.errors import LocalFault, OutcomeUnknown, TargetError, Throttled, Unavailable
from failover.model.zones import Zone


class VendorClient:
    """The SDK client for one zone. Blocking: call it through `ZoneRequests`.

    `last_check`: called just before sending any request except a GET. `extra`: the package extra that installs the SDK.
    """

    extra: str

    def __init__(self, entry: Zone, *, last_check: Callable[[], None]) -> None:
        self._entry, self._last_check = entry, last_check
        self._where = f"zone {entry.name}"
        self._sdk: Any = None
        self._pauses: dict[bool, tuple[float, str]] = {}

    def _import(self, module: str) -> Any:
        return import_extra(module, self.extra, where=self._where, target=self._entry.name)

    def _pause(self, said: str, seconds: float, *, changes: bool = False, account: bool = True) -> Throttled:
        """Starts a backoff. With `changes`, only writes pause, for vendors that limit writes separately."""
        self._pauses[changes] = time.monotonic() + seconds, said
        return Throttled(said, target=self._entry.name, retry_after_s=seconds, account=account)

    def _refuse_in_pause(self, *, changes: bool = False) -> None:
        until, said = self._pauses.get(changes, (0.0, ""))
        if (left_s := until - time.monotonic()) > 0:
            sentence = f"{said}; backing off, so nothing is sent for {math.ceil(left_s)} s"
            raise Throttled(sentence, target=self._entry.name, retry_after_s=left_s, account=False)

    def _server_fault(self, said: str, *, changes: bool) -> TargetError:
        if changes:
            return OutcomeUnknown(f"{said}; the change may have been made", target=self._entry.name)
        return Unavailable(said, target=self._entry.name)


def import_extra(module: str, extra: str, *, where: str, target: str) -> Any:
    """Imports and returns an optional vendor SDK. Raises LocalFault with the command that installs it."""
    try:
        return import_module(module)
    except ImportError as error:
        raise LocalFault(
            f"{where}: the provider's SDK is not installed ({error}): install failover with the extra `{extra}`, "
            f"for example by `pipx install --force '.[{extra}]'` in a clone of its repository",
            target=target,
        ) from None
