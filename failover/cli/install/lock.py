"""Prevents concurrent installation commands, using a Lease in each cluster."""

import asyncio
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress

from failover.cli import exit_codes
from failover.cli.directories import actor
from failover.cli.exit_codes import Stop
from failover.cli.install.site import CORE, Site, background_loop
from failover.model.errors import Conflict, TargetError
from failover.rendering.releases import NAMESPACE

LEASES, NAME = f"/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases", "failover-install"
RENEW_S, ABANDONED_S = 2.0, 8.0


@contextmanager
def locked(sites: Iterable[Site]) -> Iterator[None]:
    """Lock the clusters, and remove pending releases left by a killed Helm. Raises Stop if another command has a lock."""
    with ExitStack() as stack:
        for site in sorted(sites, key=lambda one: one.name):
            stack.enter_context(_lease(site))
            site.read_release()
            if site.release is not None and site.release.status.startswith("pending"):
                site.delete(f"{CORE}/secrets/{site.release.secret}")
                site.read_release()
        yield


@contextmanager
def _lease(site: Site) -> Iterator[None]:
    path = f"{LEASES}/{NAME}"
    held = site.get(path)
    other = (held.get("spec") or {}).get("holderIdentity", "somebody")
    busy = Stop(
        exit_codes.REFUSED,
        f"{site.context}: {other} is running an installation command in this cluster. "
        "Nothing was changed; retry when that command has ended.",
    )
    began = time.monotonic()
    while held and time.monotonic() - began < ABANDONED_S:
        time.sleep(0.5)
        if (now := site.get(path)) and now != held:
            raise busy
        held = now
    lease = {
        "metadata": held.get("metadata") or {"name": NAME},
        "spec": {"holderIdentity": actor(), "leaseTransitions": 0},
    }
    try:
        site.send("PUT" if held else "POST", path if held else LEASES, lease)
    except Conflict:
        raise busy from None
    renewing = asyncio.run_coroutine_threadsafe(_renew(site, path), background_loop())
    try:
        yield
    finally:
        renewing.cancel()
        with suppress(TargetError):
            site.delete(path)


async def _renew(site: Site, path: str) -> None:
    while True:
        with suppress(TargetError):
            patch = {"metadata": {"annotations": {"failover/renewed": str(time.time())}}}
            await site.cluster.transport.send(
                "PATCH", path, patch, content_type="application/merge-patch+json"
            )
        await asyncio.sleep(RENEW_S)
