"""The base class of the clients of Cloudflare and Azure: it imports their SDKs, and keeps the pauses that they ask for."""

import math
import time
from collections.abc import Callable
from importlib import import_module
from typing import Any

from failover.model.errors import LocalFault, OutcomeUnknown, TargetError, Throttled, Unavailable
from failover.model.zones import Zone


class VendorClient:
    """An SDK's client for one document of the policy. It blocks: call it through `Requests`.

    `last_check`: called right before any request but a GET leaves. `extra`: the extra that has the SDK.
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
        """Begins a pause. A vendor that counts changes apart pauses them apart."""
        self._pauses[changes] = time.monotonic() + seconds, said
        return Throttled(said, target=self._entry.name, retry_after_s=seconds, account=account)

    def _refuse_in_pause(self, *, changes: bool = False) -> None:
        until, said = self._pauses.get(changes, (0.0, ""))
        if (left_s := until - time.monotonic()) > 0:
            sentence = f"{said}; nothing is sent for {math.ceil(left_s)} s"
            raise Throttled(sentence, target=self._entry.name, retry_after_s=left_s, account=False)

    def _server_fault(self, said: str, *, changes: bool) -> TargetError:
        if changes:
            return OutcomeUnknown(f"{said}; the change may have been made", target=self._entry.name)
        return Unavailable(said, target=self._entry.name)


def import_extra(module: str, extra: str, *, where: str, target: str) -> Any:
    """Imports a vendor's SDK that is an extra of this package.

    The module. Raises LocalFault with the command that installs it.
    """
    try:
        return import_module(module)
    except ImportError as error:
        raise LocalFault(
            f"{where}: the provider's SDK is not installed ({error}): install failover with the extra `{extra}`, "
            f"for example by `pipx install --force '.[{extra}]'` in a clone of its repository",
            target=target,
        ) from None
