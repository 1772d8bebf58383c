"""The faults that can be injected into a running lab, by name. Each is one small function that switches the fault on and off.

Most targets are a "domain": a failure domain such as a region or cluster. A database "member" is the lab's database in one
cluster. To add a fault, write a function and enter it into `FAULTS`.
"""

import signal
from collections.abc import Callable
from dataclasses import fields
from typing import Any

from failover.lab.database.truth import truth_of
from failover.lab.nameserver.faults import Faults
from failover.lab.processes import LabError, LabProcesses
from failover.lab.providers.shared import ProviderFaults

LabFault = Callable[[LabProcesses, str, bool, dict[str, Any]], None]
NAME_SERVERS = {"0": 0, "primary": 0, "1": 1, "secondary": 1}
FLAPPING = {"down_s": 5.0, "up_s": 8.0}
"""Default seconds down and up. Each is longer than the lab's probes need to notice a change, so that the verdicts flap too."""


def region(lab: LabProcesses, target: str, on: bool, options: dict[str, Any]) -> None:
    """Kill a region with its vantage, controller and member of etcd. With `silent`, stop them instead, so that nothing answers and no connection is
    refused. A writer of the database there then goes on, as behind a partition.
    """
    if target not in lab.lab.regions:
        raise LabError(f"there is no region {target!r} in this lab; there are {', '.join(lab.lab.regions)}")
    names = [f"region-{target}", *([f"vantage-{target}"] if target in lab.tokens else [])]
    site = next((one for one in lab.lab.sites if one.region == target), None)
    for member in (one.name for one in lab.lab.in_domain(target) if one.name in lab.lab.members):
        silent = on and bool(options.get("silent"))
        lab.tell("database", {"member": member, "faults": {"dead": on and not silent, "cut": silent}})
    for name in [*names, *((f"etcd-{target}", f"controller-{target}") if site else ())]:
        if on and options.get("silent"):
            lab.send_signal(name, signal.SIGSTOP)
        elif on:
            lab.kill(name)
        elif lab.runs(name):
            lab.send_signal(name, signal.SIGCONT)
        elif name == f"region-{target}":
            lab.spawn_region(target)
        elif site is not None:
            (lab.spawn_etcd_member if name == f"etcd-{target}" else lab.spawn_site_controller)(site)
        else:
            lab.spawn_vantage(target)


def member_fault(fault: str) -> LabFault:
    """Create a fault of the database's member in a domain."""

    def switch(lab: LabProcesses, target: str, on: bool, options: dict[str, Any]) -> None:
        _check_options(options, {})
        lab.tell("database", {"member": _member_in(lab, target), "faults": {fault: on}})

    return switch


def clone(lab: LabProcesses, target: str, on: bool, options: dict[str, Any]) -> None:
    """Repair a database: delete its member in a domain and recreate it as a standby database, as a person would."""
    _check_options(options, {})
    member = _member_in(lab, target)
    writers = [name for name in truth_of(lab)["writers"] if name != member]
    if not on or not writers:
        raise LabError(
            "no other database member takes writes, so there is no writer to clone from"
            if on
            else "a clone cannot be undone"
        )
    _send_to_clusters(lab, member, {"clone_from": writers[0]})


def _member_in(lab: LabProcesses, domain: str) -> str:
    found = [one.name for one in lab.lab.in_domain(domain) if one.name in lab.lab.members]
    if len(found) != 1:
        there = (
            f"name one of {', '.join(lab.lab.members)}"
            if lab.lab.members
            else "start the lab with --database"
        )
        raise LabError(f"{domain!r} does not contain exactly one database member: {there}")
    return found[0]


def store_path(lab: LabProcesses, target: str, on: bool, options: dict[str, Any]) -> None:
    """The controller of a region gets no answer from any member of etcd."""
    _check_options(options, {})
    if f"path-{target}" not in lab.running:
        raise LabError(
            f"this fault needs a controller that uses etcd, and the lab has no such controller in region {target!r}"
        )
    lab.send_signal(f"path-{target}", signal.SIGSTOP if on else signal.SIGCONT)


def cluster_faults(part: str, values: dict[str, Any]) -> LabFault:
    """Create a fault that is set at each cluster of a domain. `values`: its fields and defaults; options replace them."""

    def switch(lab: LabProcesses, target: str, on: bool, options: dict[str, Any]) -> None:
        _check_options(options, values)
        wanted = {name: options.get(name, value) if on else type(value)() for name, value in values.items()}
        _send_to_clusters(lab, target, {"faults": {part: wanted}})

    return switch


def datacenter(lab: LabProcesses, target: str, on: bool, options: dict[str, Any]) -> None:
    """The endpoint and API server of every cluster in a domain refuse connections."""
    _check_options(options, {})
    _send_to_clusters(lab, target, {"faults": {"endpoint": {"down": on}, "api": {"down": on}}})


def path(lab: LabProcesses, target: str, on: bool, options: dict[str, Any]) -> None:
    """`VANTAGE:DOMAIN`: this vantage gets no answer from the domain; all others do."""
    _check_options(options, {})
    source, domain = _parse_path(lab, target)
    _send_to_clusters(lab, domain, {"faults": _blocking(source, on)})


def flapping(lab: LabProcesses, target: str, on: bool, options: dict[str, Any]) -> None:
    """A domain, or a vantage's path to it (`VANTAGE:DOMAIN`), fails for `down_s` and works for `up_s`, again and again."""
    _check_options(options, FLAPPING)
    if ":" in target:
        source, domain = _parse_path(lab, target)
        dark, light = _blocking(source, True), _blocking(source, False)
    else:
        domain = target
        dark, light = ({part: {"down": down} for part in ("endpoint", "api")} for down in (True, False))
    pace = {name: float(options.get(name, value)) for name, value in FLAPPING.items()}
    if min(pace.values()) <= 0:
        raise LabError("the fault options down_s and up_s must be more than 0")
    _send_to_clusters(lab, domain, {"flapping": target, "on": on, "dark": dark, "light": light, **pace})


def name_server(lab: LabProcesses, target: str, on: bool, options: dict[str, Any]) -> None:
    """A name server answers nothing, or has the faults in the options, such as `updates_per_s` or `refuse_updates`."""
    if target not in NAME_SERVERS:
        raise LabError(
            f"there is no name server {target!r} in this lab; there are primary (0) and secondary (1)"
        )
    _check_options(options, {item.name: None for item in fields(Faults)})
    faults = (options or {"silent": True}) if on else {}
    lab.tell("names", {"server": NAME_SERVERS[target], "faults": faults})


def dns_provider(lab: LabProcesses, target: str, on: bool, options: dict[str, Any]) -> None:
    """API and name servers of a DNS provider are down. With options, such as `throttle=20`, its API has those faults
    instead.
    """
    if target not in lab.lab.dns:
        raise LabError(f"there is no DNS provider {target!r} in this lab; there are {', '.join(lab.lab.dns)}")
    _check_options(options, {item.name: None for item in fields(ProviderFaults)})
    number = lab.lab.dns.index(target)
    dead = on and not options
    lab.tell("names", {"provider": number, "dead": dead, "faults": options if on else {}})
    servers = {2 * number, 2 * number + 1}
    lab.dead_servers = lab.dead_servers | servers if dead else lab.dead_servers - servers


def _send_to_clusters(lab: LabProcesses, domain: str, request: dict[str, Any]) -> None:
    clusters = lab.lab.in_domain(domain)
    if not clusters:
        raise LabError(f"there is no domain {domain!r} in this lab; there are {', '.join(lab.lab.domains)}")
    for one in clusters:
        lab.tell(f"region-{one.region}", {"cluster": one.name, **request})


def _parse_path(lab: LabProcesses, target: str) -> tuple[str, str]:
    """Parse `VANTAGE:DOMAIN` into (source address of the vantage, domain). Raises LabError."""
    name, _, domain = target.partition(":")
    source = next((one.source for one in lab.lab.vantages if one.name == name), None)
    if source is None or not domain:
        known = ", ".join(one.name for one in lab.lab.vantages)
        raise LabError(
            f"{target!r} must be VANTAGE:DOMAIN, with a vantage of this lab; its vantages are {known}"
        )
    return source, domain


def _blocking(source: str, on: bool) -> dict[str, Any]:
    return {part: {"block" if on else "unblock": source} for part in ("endpoint", "api")}


def _check_options(options: dict[str, Any], known: dict[str, Any]) -> None:
    """Raise LabError for an option that the fault does not have."""
    for name in options:
        if name not in known:
            raise LabError(f"this fault has no option {name!r}; it has {', '.join(sorted(known)) or 'none'}")


FAULTS: dict[str, LabFault] = {
    "region": region,
    "datacenter": datacenter,
    "control-plane": cluster_faults("api", {"down": True}),
    "data-plane": cluster_faults("endpoint", {"down": True}),
    "slow": cluster_faults("endpoint", {"slow_s": 0.5}),
    "gray": cluster_faults("endpoint", {"errors": 0.3}),
    "clients": cluster_faults("endpoint", {"application": "shop", "share": 1.0}),
    "flapping": flapping,
    "path": path,
    "store-path": store_path,
    "throttle": cluster_faults("api", {"throttle": 5}),
    "name-server": name_server,
    "dns-provider": dns_provider,
    "never-ready": cluster_faults("kubelets", {"never_ready": True}),
    "replication": member_fault("cut"),
    "database": member_fault("crashed"),
    "clone": clone,
    "quota": cluster_faults("kubelets", {"quota_full": True}),
}


def switch(
    lab: LabProcesses, kind: str, target: str, *, on: bool, options: dict[str, Any] | None = None
) -> None:
    """Switch one fault on or off. Raises LabError for an unknown fault, target or option."""
    if kind not in FAULTS:
        raise LabError(f"there is no fault {kind!r}; there are {', '.join(sorted(FAULTS))}")
    vantage, colon, domain = target.rpartition(":")
    FAULTS[kind](
        lab, vantage.removeprefix("vantage/") + colon + _bare_domain(lab, domain), on, dict(options or {})
    )


def _bare_domain(lab: LabProcesses, domain: str) -> str:
    """Return `north` for `region/north`. Other text stays, and so does a domain of the wrong kind, which is then refused."""
    kind, _, name = domain.partition("/")
    for cluster in lab.lab.clusters:
        names = {
            "provider": cluster.provider,
            "region": cluster.region,
            "datacenter": cluster.datacenter,
            "cluster": cluster.name,
        }
        if names.get(kind) == name:
            return name
    return domain
