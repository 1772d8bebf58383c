"""Moves traffic between the pools of Cloudflare load balancers in one Cloudflare zone.

Pools belong to the whole account and are never edited: failover disables a pool by removing it from one load balancer's lists.
A "layout" is those lists, with the fallback pool and the weights. The owner's original layout, the baseline, is saved for the
failback as JSON in `remembered.note`. A `board` is a load balancer in vendor-independent form.
"""

import json
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from failover.dnszones.cloudflare.client import CloudflareClient
from failover.dnszones.switches import pool_layout
from failover.dnszones.switches.pool_layout import (
    DEFAULT,
    FALLBACK,
    WEIGHTS,
    Layout,
    changed_fields,
    listed_pools,
    weight_of,
)
from failover.dnszones.switches.port import BalancerTarget, BalancerVendor, GlobalBalancer, TargetBaselines
from failover.model.dns_names import absolute_name
from failover.model.errors import TargetError
from failover.model.members import Weight
from failover.model.zones import Zone

PAGES_MAX = 50
TTL_S = 30
"""Cloudflare's default TTL. Also used as a margin for proxied load balancers, which have none."""
WEIGHTED = ("random", "least_outstanding_requests", "least_connections")
Json = Mapping[str, Any]


def _pool_problem(pool: Json) -> str:
    """Why a pool gets no clients however healthy its origins are; "" if it can."""
    enabled = [one for one in pool["origins"] if one.get("enabled") is not False]
    if not pool["enabled"]:
        why = "is disabled for the whole account"
    elif all(one.get("weight") == 0 for one in enabled):
        why = "has no enabled origin with a weight above 0"
    elif len(enabled) < (pool.get("minimum_origins") or 1):
        why = "has fewer enabled origins than its `minimum_origins`"
    else:
        return ""
    return f"{why}, so the pool gets no clients, and failover will not enable the pool during an outage"


@dataclass(frozen=True, slots=True)
class _Balancer:
    """One load balancer as Cloudflare's API returned it (`held`), and the account's pools by id."""

    held: Json
    pools: Mapping[str, Json]

    @property
    def live(self) -> Layout:
        """The current layout, without the weights of deleted pools."""
        held = pool_layout.layout_of(self.held)
        return held | {WEIGHTS: pool_layout.without_deleted_pools(held, self.pools, held[FALLBACK])[WEIGHTS]}

    @property
    def steering(self) -> str:
        by_place = any(self.held.get(name) for name in pool_layout.MAPS)
        return str(self.held.get("steering_policy") or ("geo" if by_place else "off"))

    def on(self, layout: Layout) -> list[str]:
        """The pools to which the layout sends clients, if they can serve."""
        return [
            pool
            for pool in (listed_pools(layout) if self.steering == "geo" else layout[DEFAULT])
            if self.steering not in WEIGHTED or weight_of(layout, pool)
        ]

    def with_states(self, baseline: Layout, states: Mapping[str, bool], unable: Collection[str]) -> Layout:
        """Returns the baseline layout with pools turned on or off as `states` says. The pools in `unable` cannot serve."""
        rests_on = self.on(baseline)
        off = [pool for pool in rests_on if not states.get(pool, True)]
        raised = sorted(pool for pool, on in states.items() if on and pool not in rests_on)
        serving = [pool for pool in (*rests_on, *raised) if pool not in off and pool not in unable]
        return pool_layout.steered_layout(baseline, off, raised, serving, weighted=self.steering in WEIGHTED)

    def resting(self, remembered: TargetBaselines) -> Layout:
        """The baseline layout: the owner's configuration without failover's changes."""
        live, managed = self.live, [pool for pool in remembered.rests_on if pool in self.pools]
        if not remembered.note:
            return live
        noted = pool_layout.without_deleted_pools(json.loads(remembered.note), self.pools, live[FALLBACK])
        expected = self.with_states(
            noted, {pool: pool in self.on(live) for pool in managed}, remembered.unable
        )
        # Somebody may have put a pool back into one list, and left the fallback pool as failover set it.
        left = self.with_states(
            noted, {pool: not remembered.rests_on[pool] for pool in managed}, remembered.unable
        )
        if live[FALLBACK] == left[FALLBACK]:
            expected[FALLBACK] = left[FALLBACK]
        return pool_layout.failback_layout(live, noted, expected, managed)

    def successors(self, remembered: TargetBaselines) -> dict[str, str]:
        """Maps each deleted pool to its replacement: the only new pool with the same name, or else with the same origins in this
        load balancer.
        """
        found: dict[str, str] = {}
        for old in remembered.known.keys() - self.pools.keys():
            name, *origins = remembered.known[old]
            new = {
                key: one for key, one in self.pools.items() if key not in (*remembered.known, *found.values())
            }
            same = [key for key, one in new.items() if one["name"] == name] or [
                key
                for key in listed_pools(self.live)
                if key in new and {one["address"] for one in new[key]["origins"]} == set(origins)
            ]
            found |= {old: same[0]} if len(same) == 1 else {}
        return found

    def _unrestorable_warning(self, remembered: TargetBaselines) -> str:
        """A warning about fields that failback cannot restore, because a disabled pool was deleted and not replaced."""
        gone = remembered.rests_on.keys() - self.pools.keys()
        if not gone or not remembered.note:
            return ""
        noted = json.loads(remembered.note)
        mended = pool_layout.fields_with(
            self.live, self.pools.keys() - {*listed_pools(noted), noted[FALLBACK]}
        )
        fields = [
            key for key in pool_layout.fields_with(noted, gone) if key in self.live and key not in mended
        ]
        names = ", ".join(sorted(remembered.known.get(key, (key,))[0] for key in gone))
        said = f"the pool {names} was deleted while it was out of rotation, and no new pool has its name or origins"
        return (
            f"{said}. Failback cannot restore the load balancer's fields {', '.join(fields)}: set them at Cloudflare yourself"
            if fields
            else ""
        )

    def board(self, remembered: TargetBaselines) -> GlobalBalancer:
        """Converts the load balancer to the vendor-independent form, including the pools that failover has removed."""
        successors = self.successors(remembered)
        remembered = remembered.under(successors)
        baseline, on = self.resting(remembered), self.on(self.live)
        order = [*baseline[DEFAULT]] if self.steering == "off" else []
        positions = (
            BalancerTarget(
                key=pool,
                name=self.pools[pool]["name"],
                on=pool in on,
                targets=tuple(one["address"] for one in self.pools[pool]["origins"]),
                weight=0
                if _pool_problem(self.pools[pool])
                else (self.steering in WEIGHTED and weight_of(baseline, pool)) or 1,
                fault=_pool_problem(self.pools[pool]),
                rank=order.index(pool) if pool in order else len(order),
            )
            for pool in dict.fromkeys([*listed_pools(baseline), baseline[FALLBACK], *on])
        )
        return GlobalBalancer(
            key=self.held["id"],
            positions=tuple(positions),
            ttl=int(self.held.get("ttl") or TTL_S),
            obstacle=self._obstacle(),
            note=json.dumps(baseline),
            raw=self,
            successors=successors,
            left=self._unrestorable_warning(remembered),
            by_place=self.steering not in (*WEIGHTED, "off"),
        )

    def _obstacle(self) -> str:
        """Says why failover cannot steer this load balancer. Empty if it can."""
        steers = {DEFAULT, FALLBACK, WEIGHTS, "steering_policy", *pool_layout.MAPS}
        for rule in self.held.get("rules") or ():
            if not rule.get("disabled") and any((rule.get("overrides") or {}).get(one) for one in steers):
                return (
                    f"the load balancer's rule {rule.get('name')!r} chooses pools itself, and would "
                    "keep sending clients to a failed pool: remove that override"
                )
        if self.held.get("pool_sets"):
            return "the load balancer has pool sets, which failover does not change: use default, region or country pools"
        return (
            ""
            if self.held.get("enabled", True)
            else "the DNS name's Cloudflare load balancer is disabled: enable it"
        )


class LoadBalancers(BalancerVendor):
    """Enables and disables pools in the load balancers of one Cloudflare zone."""

    per_call = 10_000
    hides_off = True
    touched = "the current description of each load balancer"
    requests_per_s = 0.5
    """The rate counts listings, each of which takes two requests."""
    burst = 100.0
    terraform = (
        "cloudflare_load_balancer",
        ", ".join((DEFAULT, FALLBACK, WEIGHTS, *pool_layout.MAPS)),
    )

    def __init__(self, entry: Zone, before_change: Callable[[], None]) -> None:
        super().__init__(entry, before_change)
        self._client = CloudflareClient(entry, last_check=before_change)

    def boards(self, remembered: Mapping[str, TargetBaselines]) -> dict[str, GlobalBalancer]:
        zone, account = self._entry.hosted_zone, self._entry.project
        balancers = self._read_all_pages(
            lambda sdk, **page: sdk.load_balancers.with_raw_response.list(zone_id=zone, **page)
        )
        pools = self._read_all_pages(
            lambda sdk, **page: sdk.load_balancers.pools.with_raw_response.list(account_id=account, **page)
        )
        by_id = {one["id"]: one for one in pools}
        return {
            absolute_name(one["name"]): _Balancer(one, by_id).board(
                remembered.get(one["id"], TargetBaselines())
            )
            for one in balancers
        }

    def set(self, board: GlobalBalancer, states: Mapping[str, Weight]) -> None:
        """Patches the fields that differ, in a way that works whether Cloudflare replaces or merges maps.

        A second PATCH removes keys that became redundant. Its failure does not affect clients.
        """
        balancer: _Balancer = board.raw
        unable = [one.key for one in board.positions if not one.weight]
        wanted = balancer.with_states(
            json.loads(board.note), {key: bool(on) for key, on in {**board.states, **states}.items()}, unable
        )
        spelled = pool_layout.with_keys_of(balancer.live, wanted)
        if fields := changed_fields(balancer.live, spelled):
            self._patch(board, fields)
        if idle := changed_fields(spelled, wanted):
            with suppress(TargetError):
                self._patch(board, idle)

    def touch(self, board: GlobalBalancer, keys: Sequence[str]) -> None:
        """Tests write access. Rewrites only the description, because rewriting a pool list could undo a concurrent change."""
        self._patch(board, {"description": board.raw.held.get("description") or ""})

    def _patch(self, board: GlobalBalancer, fields: Json) -> None:
        zone = self._entry.hosted_zone
        self._client.ask(
            lambda sdk: sdk.load_balancers.with_raw_response.edit(board.key, zone_id=zone, **fields),
            changes=True,
        )

    def _read_all_pages(self, request: Callable[..., Any]) -> list[Json]:
        """Reads all pages. The SDK assumes a single page, but the API paginates."""
        found: list[Json] = []
        for page in range(1, PAGES_MAX + 1):
            answer = self._client.ask(partial(request, extra_query={"page": page} if page > 1 else None))
            found += answer["result"]
            if page >= (answer.get("result_info") or {}).get("total_pages", 1):
                return found
        raise ValueError(f"cannot read all load balancers or pools: the list has more than {PAGES_MAX} pages")


SWITCHES = LoadBalancers
