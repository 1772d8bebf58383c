"""Checks the Fleet document: unique names, usable endpoints, consistent timings and prices, and enough vantages.

An outage of a region can be confirmed only if a quorum of the vantages is outside that region. Each vantage also needs
"references": addresses that it probes to tell a failure of its own network from an outage.
"""

import ipaddress
from collections import Counter
from collections.abc import Iterator

from failover.model.addresses import DOCUMENTATION_NETWORKS
from failover.model.probe_addresses import why_probe_forbidden
from failover.model.reasons import Problem
from failover.model.text import counted
from failover.model.timing import Timing
from failover.policy.compile import Parsed, timing_of
from failover.policy.fields import quote_value
from failover.policy.files import find_subfolder
from failover.policy.fleet_document import ReferenceDocument
from failover.policy.lint.amounts import check_amounts
from failover.policy.lint.known_names import KnownNames, clusters_with_paths, describe_unknown_name
from failover.policy.lint.paths import check_ca_bundle, check_path
from failover.policy.lint.probes import check_probe

VANTAGES_FOR_AUTO = 3
REFERENCES_NEEDED = 2
INTERVAL_MAX_S = 600.0
CONFIRM_MAX_S = 3600.0
HEADROOM_FRACTION_LIMIT = 0.5
"""A headroom below this percentage is assumed to be a fraction written by mistake, such as 0.05 for 5 %."""
PRICE_RATIO_MAX = 100.0
"""Prices of the same resource that differ by more than this factor are probably of different units."""


def check_fleet(item: Parsed, known: KnownNames, *, auto: bool) -> Iterator[Problem]:
    """Yields the errors and warnings of the Fleet document.

    `auto` says that an application has mode `auto`, which makes too few vantages or references an error.
    """
    if not item.document.spec.providers:
        yield item.marked.problem(
            ("spec", "providers"), "the fleet has no clusters (add them with `failover join`)"
        )
    yield from _check_unique_domains(item)
    yield from _check_clusters(item)
    for number, name in enumerate(item.document.spec.witnesses):
        if sentence := known.cluster_problem(name):
            yield item.marked.problem(("spec", "witnesses", number), sentence)
    yield from _check_prices(item, known)
    yield from _check_headroom(item)
    yield from _check_folders(item)
    yield from _check_timing(item, timing_of(item.document.spec))
    yield from _check_vantages(item, known, auto=auto)
    yield from _check_references(item, known, auto=auto)


def _check_unique_domains(item: Parsed) -> Iterator[Problem]:
    seen: dict[tuple[str, str], str] = {}

    def once(kind: str, name: str, path: tuple[str | int, ...]) -> Iterator[Problem]:
        """Remembers a failure domain, and reports it if it was listed before."""
        line = f"line {item.marked.place(path)[0]}"
        if (kind, name) in seen:
            yield item.marked.problem(
                (*path, "name"), f"the {kind} {name!r} is listed twice ({seen[kind, name]})"
            )
        seen.setdefault((kind, name), line)

    for p, provider in enumerate(item.document.spec.providers):
        base: tuple[str | int, ...] = ("spec", "providers", p)
        yield from once("provider", provider.name, base)
        for r, region in enumerate(provider.regions):
            yield from once("region", region.name, (*base, "regions", r))
            for d, datacenter in enumerate(region.datacenters):
                here = (*base, "regions", r, "datacenters", d)
                yield from once("datacenter", datacenter.name, here)
                for c, one in enumerate(datacenter.clusters):
                    yield from once("cluster", one.name, (*here, "clusters", c))


def _check_headroom(item: Parsed) -> Iterator[Problem]:
    """Warns of a share (0.05) where a percentage (5) is asked for, and refuses an implausible one."""
    percent = item.document.spec.headroom
    if 0 < percent < 1:
        sentence = (
            f"is a percentage, not a fraction: {percent:g} % leaves almost no capacity "
            f"free; write {percent * 100:g} for {percent * 100:g} %"
        )
        yield item.marked.problem(("spec", "headroom"), sentence, warning=percent >= HEADROOM_FRACTION_LIMIT)


def _check_folders(item: Parsed) -> Iterator[Problem]:
    for number, name in enumerate(item.document.spec.folders):
        beside = item.marked.source.folder
        if find_subfolder(beside, name) is None and not item.marked.source.pushed:
            yield item.marked.problem(
                ("spec", "folders", number), f"there is no folder {quote_value(name)} in {beside}"
            )


def _check_prices(item: Parsed, known: KnownNames) -> Iterator[Problem]:
    """Warns of a price over `PRICE_RATIO_MAX` times the cheapest, which may be per month or per machine instead of per core-hour."""
    cheapest: dict[str, tuple[float, str]] = {}
    entries = known.fleet.clusters if known.fleet is not None else ()
    for entry in entries:
        for resource, price in entry.price:
            if price > 0:
                cheapest[resource] = min(cheapest.get(resource, (price, entry.name)), (price, entry.name))
    for (path, _), entry in zip(clusters_with_paths(item), entries, strict=False):
        for resource, price in entry.price:
            least, other = cheapest.get(resource, (price, entry.name))
            if price > least * PRICE_RATIO_MAX:
                sentence = (
                    f"the hourly price of {resource} in cluster {entry.name} ({price:g}) is {price / least:.0f} times "
                    f"the price in {other} ({least:g}): check that both prices use the same unit"
                )
                yield item.marked.problem(path, sentence, warning=True)


def _check_clusters(item: Parsed) -> Iterator[Problem]:
    addresses: dict[str, str] = {}
    bundles: dict[str, str] = {}
    tokens: dict[str, str] = {}
    allowed = [ipaddress.ip_network(text) for text in item.document.spec.probes.allow_cidrs]
    for path, one in clusters_with_paths(item):
        endpoint = one.endpoint
        by_name = "" if endpoint.ipv4 or endpoint.ipv6 else endpoint.hostname
        if by_name and addresses.setdefault(by_name, one.name) != one.name:
            sentence = f"{by_name} is already the endpoint of cluster {addresses[by_name]}: probes cannot tell the two clusters apart"
            yield item.marked.problem((*path, "endpoint", "hostname"), sentence, warning=True)
        if by_name is None and one.name not in item.document.spec.witnesses:
            sentence = (
                "has neither ipv4 nor ipv6 nor a hostname, so probes cannot check whether the cluster "
                "serves: automation will not move replicas or traffic to it"
            )
            yield item.marked.problem((*path, "endpoint"), sentence, warning=True)
        for family in ("ipv4", "ipv6"):
            for number, address in enumerate(getattr(endpoint, family)):
                here = (*path, "endpoint", family, number)
                if address in addresses:
                    yield item.marked.problem(
                        here, f"{address} is already the endpoint of cluster {addresses[address]}"
                    )
                addresses[address] = one.name
                sentence = probe_address_problem(address, allowed)
                if sentence:
                    yield item.marked.problem(here, sentence)
        if one.probe.address and (sentence := probe_address_problem(one.probe.address, allowed)):
            yield item.marked.problem((*path, "probe", "address"), sentence)
        access = one.access
        if access.in_cluster == bool(access.kubeconfig):
            yield item.marked.problem(
                (*path, "access"), "set exactly one of `kubeconfig` and `inCluster: true`"
            )
        for digest in one.heartbeat_sha256:
            if tokens.setdefault(digest, one.name) != one.name:
                sentence = f"cluster {tokens[digest]} has the same token; each cluster needs its own"
                yield item.marked.problem((*path, "heartbeatSHA256"), sentence)
        yield from check_amounts(item, (*path, "assumedFree"), one.assumed_free, of_a_pod=False)
        yield from check_path(item, (*path, "access", "kubeconfig"), access.kubeconfig)
        yield from check_ca_bundle(item, (*path, "probe"), one.probe, bundles)
        yield from check_probe(item, (*path, "probe"), one.probe)


def probe_address_problem(address: str, allowed: list[ipaddress.IPv4Network | ipaddress.IPv6Network]) -> str:
    """Returns why an address may not be probed, or "". Vantages check a host name's addresses when they resolve the name."""
    try:
        ip = ipaddress.ip_address(address)
    except ValueError:
        return ""
    if ip.is_link_local or ip.is_multicast or ip.is_unspecified:
        return f"{address} is a link-local, multicast or unspecified address, so clients cannot reach a cluster there"
    if (ip.is_private or ip.is_loopback) and not any(
        ip in net for net in (*DOCUMENTATION_NETWORKS, *allowed)
    ):
        return f"{address} is private or loopback; to allow probes to this address, add its range to spec.probes.allowCidrs"
    return ""


def _check_timing(item: Parsed, timing: Timing) -> Iterator[Problem]:
    """Checks that the timings are consistent with each other, as Patroni enforces `loop_wait + 2 * retry_timeout <= ttl`."""
    rules = (
        (0.1 <= timing.interval_s <= INTERVAL_MAX_S, "interval", "interval must be between 100ms and 10m"),
        (timing.timeout_s <= timing.interval_s, "timeout", (f"timeout ({timing.timeout_s:g} s) must not exceed the interval " f"({timing.interval_s:g} s): each probe must end before the next one starts")),
        (timing.timeout_s > 0, "timeout", "timeout must be longer than 0s"),
        (timing.rise >= timing.fall, "rise", (f"rise ({timing.rise}) must be at least fall ({timing.fall}): a cluster " "must not be marked up faster than it is marked down")),
        (timing.lease_renew_s + timing.lease_margin_s < timing.lease_s, "lease", f"leaseRenew ({timing.lease_renew_s:g} s) and leaseMargin ({timing.lease_margin_s:g} s) together must be less than lease ({timing.lease_s:g} s)"),
        (timing.lease_margin_s > 0 and timing.lease_renew_s > 0, "leaseMargin", "leaseRenew and leaseMargin must be longer than 0s"),
        (timing.inventory_interval_s > 0, "inventoryInterval", "inventoryInterval must be longer than 0s"),
        (timing.inventory_max_age_s >= 2 * timing.inventory_interval_s, "inventoryMaxAge", "inventoryMaxAge must be at least twice inventoryInterval"),
        (timing.confirm_s <= CONFIRM_MAX_S, "confirm", "confirm must not exceed 1h: automation waits this long before it fails over"),
        (timing.hold_down_window_s > 0, "holdDown", "holdDown.window must be longer than 0s, or flapping cannot be detected"),
        (timing.hold_down_base_s <= timing.hold_down_max_s, "holdDown", "holdDown.base must not exceed holdDown.max"),
    )  # fmt: skip
    for holds, name, sentence in rules:
        if not holds:
            yield item.marked.problem(("spec", "timing", name), sentence)
    if timing.confirm_s < timing.interval_s:
        sentence = (
            "`confirm` is shorter than one probe interval: automation may act "
            "before another round of probes confirms the outage"
        )
        yield item.marked.problem(("spec", "timing", "confirm"), sentence, warning=True)


def _check_vantages(item: Parsed, known: KnownNames, *, auto: bool) -> Iterator[Problem]:
    spec, fleet = item.document.spec, known.fleet
    assert fleet is not None
    names: set[str] = set()
    tokens: dict[str, str] = {}
    regions = fleet.regions()
    for number, one in enumerate(spec.vantages):
        path = ("spec", "vantages", number)
        if one.name in names:
            yield item.marked.problem((*path, "name"), f"the vantage {one.name!r} is listed twice")
        names.add(one.name)
        if one.region is not None and one.region not in regions:
            yield item.marked.problem((*path, "region"), describe_unknown_name("region", one.region, regions))
        if one.controller == bool(one.token_sha256):
            sentence = (
                "the controller's own vantage needs no token"
                if one.controller
                else "needs tokenSHA256 (generate it with `failover vantage-token`)"
            )
            yield item.marked.problem(path, sentence)
        for digest in one.token_sha256:
            if tokens.setdefault(digest, one.name) != one.name:
                sentence = f"is the token of vantage {tokens[digest]} already: each vantage needs its own token, so that none can vote twice"
                yield item.marked.problem((*path, "tokenSHA256"), sentence)
    controllers = sum(1 for one in spec.vantages if one.controller)
    if not controllers:
        yield item.marked.problem(
            ("spec", "vantages"), "at least one vantage must be a controller: set `controller: true`"
        )
    quorum, configured = fleet.quorum, len(fleet.vantages)
    if auto and configured < VANTAGES_FOR_AUTO:
        sentence = f"mode auto needs at least {VANTAGES_FOR_AUTO} vantages, there are {configured}"
        yield item.marked.problem(("spec", "vantages"), sentence)
    for region in regions:
        outside = len(fleet.outside_vantages(region))
        if outside < quorum:
            sentence = (
                f"only {outside} of {configured} vantages are outside region {region}, but "
                f"confirming an outage there requires a quorum of {quorum}"
            )
            yield item.marked.problem(("spec", "vantages"), sentence, warning=not auto)
        elif outside == quorum:
            sentence = (
                f"region {region} has only {counted(quorum, 'vantage')} outside it, which is exactly a quorum. If one stops "
                "reporting, automation cannot confirm an outage of that region; five vantages are recommended"
            )
            yield item.marked.problem(("spec", "vantages"), sentence, warning=True)


def _check_references(item: Parsed, known: KnownNames, *, auto: bool) -> Iterator[Problem]:
    """Checks that each vantage keeps at least two references when any two regions are lost together."""
    assert known.fleet is not None
    regions = known.fleet.regions()
    for number, one in enumerate(item.document.spec.vantages):
        path = ("spec", "vantages", number, "references")
        yield from _check_unique_references(item, path, one.references)
        for at, reference in enumerate(one.references):
            if reference.region is not None and reference.region not in regions:
                yield item.marked.problem(
                    (*path, at, "region"), describe_unknown_name("region", reference.region, regions)
                )
            if reason := why_probe_forbidden(reference.address, known.fleet.probe_allow_cidrs):
                sentence = f"{reason}. A vantage votes only while it reaches {REFERENCES_NEEDED} references"
                yield item.marked.problem((*path, at, "address"), sentence, warning=True)
        inside = Counter(reference.region for reference in one.references)
        lost = sorted((inside[region] for region in regions), reverse=True)[:2]
        worst = len(one.references) - sum(lost)
        if worst < REFERENCES_NEEDED:
            sentence = (
                f"if two regions fail together, this vantage may have only {worst} reference addresses left for testing "
                f"its own network. The vantage needs {REFERENCES_NEEDED} to distinguish its own network failure from a "
                f"region outage{'; `mode: auto` requires that many' if auto else ''}"
            )
            yield item.marked.problem(path, sentence, warning=not auto)


def _check_unique_references(
    item: Parsed, path: tuple[str | int, ...], references: list[ReferenceDocument]
) -> Iterator[Problem]:
    """Reports references with the same name, or with the same address and port, which would fail together."""
    names: set[str] = set()
    targets: dict[tuple[str, int], str] = {}
    for at, one in enumerate(references):
        target = (one.address, one.port)
        if one.name in names:
            yield item.marked.problem((*path, at, "name"), f"the reference {one.name!r} is listed twice")
        elif targets.setdefault(target, one.name) != one.name:
            sentence = f"{one.address} port {one.port} is already used by reference {targets[target]!r}"
            yield item.marked.problem((*path, at, "address"), sentence)
        names.add(one.name)
