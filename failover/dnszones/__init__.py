"""Reads and changes DNS zones. This is the only package that talks to DNS providers.

Each provider has a folder with an adapter that implements `model.ports.DNSZone`. Vendors' SDKs are imported at first use.
Adapters do not decide which records to change (`planner`) or whether that is allowed (`execution`), and do not use Kubernetes.
"""

from collections.abc import Callable, Mapping
from importlib import import_module

from failover.dnszones.adapter import ZoneAdapter
from failover.dnszones.switches.baselines import Documents, no_documents
from failover.dnszones.switches.zone import SwitchZone
from failover.model.errors import LocalFault
from failover.model.ids import ZoneName
from failover.model.policy import Policy
from failover.model.ports import Clock, DNSZone, Store
from failover.model.records import CAPABILITIES
from failover.model.zones import Zone


def open_zones(
    policy: Policy,
    clock: Clock,
    already: Mapping[ZoneName, DNSZone] | None = None,
    *,
    store: Store | None = None,
    documents: Documents = no_documents,
) -> dict[ZoneName, DNSZone]:
    """An adapter for every zone of the policy. Nothing is sent and no key is read until the first use.

    `already`: open adapters, reused for unchanged zones. `store`: holds the baselines of global load balancers and Route 53's
    health checks. Without a store, load balancers are read-only and take their baselines from `documents`. Raises LocalFault
    for an unknown provider.
    """
    zones: dict[ZoneName, DNSZone] = {}
    for zone in policy.zones:
        known = (already or {}).get(zone.name)
        if isinstance(known, ZoneAdapter) and known.entry == zone:
            adapter = known
        else:
            adapter = open_zone(zone, mono=lambda: clock.now().mono)
        adapter.follow(policy)
        adapter.use_store(store, documents)
        zones[zone.name] = adapter
    return zones


def open_zone(zone: Zone, *, mono: Callable[[], float]) -> ZoneAdapter:
    """The adapter of one zone: `ADAPTER` in `zone.py` of the folder that has the provider's name.

    Raises LocalFault for an unknown provider.
    """
    if zone.provider not in CAPABILITIES:
        raise LocalFault(
            f"zone {zone.name}: the provider {zone.provider!r} is unknown; use one of {', '.join(CAPABILITIES)}",
            target=zone.name,
        )
    if CAPABILITIES[zone.provider].switch:
        return SwitchZone(zone, mono=mono)
    adapter: type[ZoneAdapter] = import_module(f"{__name__}.{zone.provider}.zone").ADAPTER
    return adapter(zone, mono=mono)
