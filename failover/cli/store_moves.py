"""Implements `failover store copy`, `detach` and `attach`, which copy or move the controllers' state.

When etcd has lost its quorum, `detach` lets the last surviving controller continue on its local copy, and `attach` later copies
that back. The detached controller locks out earlier leaders by writing a higher leader number (`epoch`) into a marker (`fence`)
in each cluster and DNS zone. A journal's `head` is its last entry.
"""

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from failover.cli import exit_codes, render
from failover.cli.client.remote import Remote
from failover.cli.client.sending import Unreachable, ask_controller, command, message_of
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.run_plan import confirm
from failover.cli.store_backup import mark_unverified
from failover.controller.clock import SystemClock
from failover.model import api
from failover.model.errors import UsageError
from failover.model.operator_state import OPERATOR_STATE_KEY
from failover.model.store_member import StoreMember
from failover.store.address import parse_address, saved_address
from failover.store.backends import ETCD, backend_of
from failover.store.errors import NoStore

DETACH_TIMEOUT_S = 60.0
ATTACHED_WITHIN_S = 300.0
"""The time allowed for copying the whole journal to etcd."""
STANDBY_TIMEOUT_S = 20.0
"""How long an attach waits for the other controllers, which may still be dead."""


def copy(source: str, target: str, *files: Path | None) -> None:
    """Copy the store between two state directories, or between a state directory and etcd. Raises Stop, StoreError."""
    from failover.store.backups import nearby_backup_hint
    from failover.store.copier import back_up
    from failover.store.etcd.copying import from_etcd, to_etcd

    try:
        if "://" in source and "://" in target:
            raise UsageError("either the source or the target has to be a state directory")
        if "://" in source:
            head = asyncio.run(from_etcd(parse_address(source, *files), Path(target)))
        elif "://" in target:
            head = asyncio.run(to_etcd(Path(source), parse_address(target, *files), SystemClock()))
        else:
            head = back_up(Path(source), Path(target), **{OPERATOR_STATE_KEY: mark_unverified})
    except UsageError as error:
        raise Stop(exit_codes.USAGE, f"nothing was copied: {error}") from None
    except NoStore as error:
        hint = "" if "://" in source else nearby_backup_hint(Path(source))
        raise Stop(exit_codes.ERROR, f"{source} holds no store. {hint}" if hint else str(error)) from None
    render.line(
        f"copied the store to {target}: both journals end at entry {head[0]}{f', hash {head[1][:12]}' if head[0] else ''}"
    )


def etcd_members(state: Path) -> tuple[StoreMember, ...]:
    """Return the etcd members, or () if this state directory does not use etcd. Raises StoreError."""
    if backend_of(state) is not ETCD or (address := saved_address(state)) is None:
        return ()
    from failover.store.etcd.client import Client

    async def ask() -> tuple[StoreMember, ...]:
        client = Client(address)
        try:
            return await client.members()
        finally:
            await client.close()

    return asyncio.run(ask())


def detach(place: Place, reason: str, *, yes: bool) -> None:
    """Detach the last surviving controller from etcd, and wait until it has fenced the fleet. Raises Stop."""
    if (
        place.remote is not None
        and len(found := {one["controller"]: url for url, one in Remote(place.remote).answering().items()})
        > 1
    ):
        raise Stop(
            exit_codes.REFUSED,
            f"refused, nothing was changed: {len(found)} controllers answer "
            f"({', '.join(found.values())}), but the store can be detached only if all but one are dead",
        )
    checked = _ask(place, api.STORE_DETACH, api.Detaching(reason=reason))
    lacks = (
        f" Vantages know of {checked['lacks']} later journal entries, which this controller lacks."
        if checked["lacks"]
        else ""
    )
    render.paragraph(
        f"Controller {checked['controller']} has the journal up to entry {checked['head']}.{lacks} This "
        "controller will become the leader without etcd, and leave automation paused. To lock out earlier "
        f"leaders, it will raise every fence (leader marker) to epoch {checked['epoch']}. It cannot know "
        "whether the other controllers are dead or only unreachable. If another controller is still the "
        "leader, both may change the fleet until the fences are raised."
    )
    confirm(place, "dead", yes=yes, what="confirm that all other controllers are dead")
    epoch = _ask(place, api.STORE_DETACH, api.Detaching(reason=reason, others_are_dead=True))["epoch"]
    until = time.monotonic() + DETACH_TIMEOUT_S
    while (fences := _fences(place, epoch)) is None or fences["raising"]:
        if time.monotonic() > until:
            lacking = (
                f"earlier leaders are not locked out of {', '.join(fences['raising'])}"
                if fences
                else "its controller is not the leader"
            )
            raise Stop(
                exit_codes.PARTIAL,
                f"the store is detached from etcd, but {lacking} yet: see the controller's log",
            )
        time.sleep(0.3)
    later = (
        f", except at {', '.join(fences['unreached'])}, which will be fenced once reachable"
        if fences["unreached"]
        else ""
    )
    render.paragraph(
        "The store is detached, and its controller is the leader. The fences are raised to lock out earlier "
        f"leaders{later}. Automation is paused; manual commands still work. Once etcd has a quorum again, run "
        "`failover store attach` to return to etcd: runbooks/store-without-quorum.md"
    )


def attach(place: Place, reason: str, *, yes: bool) -> None:
    """Copy the detached store back to etcd, and wait for a leader and the standby controllers. Raises Stop."""
    checked = _ask(place, api.STORE_ATTACH, api.Attaching(reason=reason))
    more = (
        " The journal in etcd has entries that the detached store lacks. They will no longer be used, and "
        "are kept in a folder `before-attach.N` of this controller's state directory."
    )
    render.paragraph(
        f"The detached store of controller {checked['controller']}, with its journal up to entry "
        f"{checked['head']}, will replace the store in "
        f"{checked['store']}.{more if checked['etcd_has_more'] else ''} There is no leader while the "
        "store is copied."
    )
    confirm(place, "attach", yes=yes, what="replace the store on etcd")
    epoch = _ask(place, api.STORE_ATTACH, api.Attaching(reason=reason, confirmed=True))["epoch"]
    if (status := _await_status(place, epoch + 1, ATTACHED_WITHIN_S)) is None:
        raise Stop(
            exit_codes.PARTIAL,
            "attaching the store to etcd has begun, but there is no leader after "
            f"{ATTACHED_WITHIN_S:g} s: see `failover status`, and the controller's log",
        )
    if status.get("detached"):
        why = status.get("attach_failure", "its controller was stopped meanwhile")
        raise Stop(exit_codes.ERROR, f"the store is still detached: {why}. You can run the command again")
    status = (
        _await_status(place, epoch + 1, STANDBY_TIMEOUT_S, lambda one: not _missing_controllers(one))
        or status
    )
    absent = (
        f" Controllers not on standby yet: {', '.join(names)}."
        if (names := _missing_controllers(status))
        else " The other controllers are on standby."
    )
    paused = " Automation is still paused: `failover resume`" if status["pause"] else ""
    render.paragraph(
        f"The store is on etcd again, and controller {status['leader']['holder']} is the leader.{absent}{paused}"
    )


def _missing_controllers(status: dict[str, Any]) -> list[str]:
    """Return the policy's controllers that are neither leader nor standby."""
    there = {one["vantage"] for one in status["controllers"] if one["state"] in ("acts", "stands by")}
    return [one["name"] for one in status["vantages"] if one["controller"] and one["name"] not in there]


def _await_status(
    place: Place, epoch: int, within_s: float, holds: Callable[[dict[str, Any]], bool] = bool
) -> dict[str, Any] | None:
    """Wait for a status that satisfies `holds`, from a leader of at least `epoch`. On timeout, return the last seen, or None."""
    until, last = time.monotonic() + within_s, None
    while time.monotonic() < until:
        if (last := _status_since(place, epoch) or last) and holds(last):
            break
        time.sleep(0.3)
    return last


def _status_since(place: Place, epoch: int) -> dict[str, Any] | None:
    """Return the status once a leader has this epoch or a later one; otherwise None."""
    with suppress(NoStore, Stop), place.reader(patient=True) as reader:
        status = reader.document("status") or {}
        if (status.get("leader", {}).get("epoch") or 0) >= epoch:
            return dict(status)
    return None


def _ask[Q: api.Request](place: Place, route: api.Route[Q], request: Q) -> dict[str, Any]:
    if place.remote is not None:
        return command(place, route, request)
    try:
        return ask_controller(place.state, message_of(route, request))
    except Unreachable:
        raise Stop(
            exit_codes.ERROR,
            f"no controller runs with the state directory {place.state}. Start the controller as "
            "usual, with --store. The controller can start while etcd is down, and learns from the "
            "vantages whether another controller is the leader",
        ) from None


def _fences(place: Place, epoch: int) -> dict[str, list[str]] | None:
    """Return the fencing progress, or None until a leader has this epoch. Unreported fences count as not raised."""
    status = _status_since(place, epoch)
    return status and dict(status.get("fences") or {"raising": ["the fleet"], "unreached": []})
