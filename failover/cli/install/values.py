"""Computes each cluster's Helm values.

The user's values override those proposed for the cloud. The values that `install` decides override both.
"""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path

import yaml

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.install import backup_volume, etcd_access
from failover.cli.install.clouds import cloud_of, proposed_service
from failover.cli.install.options import InstallOptions
from failover.cli.install.site import CORE, PORTS, Data, Site, chart_defaults, merged
from failover.cli.install.storage import has_only_unbound_claims, proposed_class
from failover.cli.install.survey import Layout, by_site
from failover.model.errors import LocalFault
from failover.model.policy import Policy
from failover.policy.text import NotText, decode_text
from failover.rendering import releases

ADDRESS_PORTS = {"port": "api", "etcdPort": "etcd", "peerPort": "peer"}
COMPUTED_VALUE_KEYS = ("controllers", "servicesOnly", "secrets", "printed", "proposed", "architecture")
STORAGE_CLASS_KEYS = ("storageClass", "newStorageClass")
PLACEHOLDER_HOST = "not-yet.invalid"
HOST = re.compile(r"[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?|[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:.]*")


def choose_values(
    layout: Layout, policy: Policy, wanted: InstallOptions, images: Mapping[Site, Data]
) -> None:
    """Set each cluster's values. Raises Stop for values that the chart refuses, or that open etcd to the internet."""
    files, hosts = (
        by_site(layout.sites, wanted.values, "--values"),
        by_site(layout.controllers, wanted.addresses, "--address"),
    )
    three = len(layout.controllers) == 3
    programs = sorted({path for one in policy.fleet.clusters for path in one.access.exec_allowed})
    for site in layout.sites:
        own: Data = {}
        for file in files[site]:
            own = merged(own, _read(file))
        managed = {
            "fleet": policy.fleet.name,
            "cluster": site.name,
            **images[site],
            "controller": {"enabled": site.controller, "allowExec": programs},
            "etcd": {"enabled": site.controller and three},
            "vantage": {"enabled": site.vantage},
        }
        if found := list(_conflicting_keys(own, managed | dict.fromkeys(COMPUTED_VALUE_KEYS))):
            raise Stop(
                exit_codes.USAGE,
                f"{site.name}: --values sets {', '.join(found)}, which `failover install` sets itself: take it out of the file",
            )
        site.values = merged(
            _user_values(site, own, files_given=bool(files[site]), host="".join(hosts.get(site, [])[-1:])),
            managed,
        )
        site.values = with_proposals(site)
        if not site.values["ownImage"]:
            del site.values["ownImage"]
        if (
            wanted.replace
            and three
            and site.controller
            and site.name not in set(layout.earlier) - {wanted.replace}
        ):
            site.values["etcd"]["clusterState"] = "existing"
        if wanted.restore and "clusterState" in site.values["etcd"]:
            site.values["etcd"]["clusterState"] = "new"
    given = [one.values.get("service", {}).get("address") for one in layout.controllers]
    if same := [one for one in given if one and given.count(one) > 1]:
        raise Stop(
            exit_codes.USAGE,
            f"two clusters would have the same address {same[0]}: give each cluster its own with --address CLUSTER=HOST",
        )
    read_addresses(layout)
    etcd_access.decide(layout.controllers, accepts_public=wanted.public_etcd)
    for site in layout.sites:
        try:
            releases.render_chart(site.values)
        except LocalFault as error:
            raise Stop(
                exit_codes.USAGE,
                f"{site.name}: {error}\n  Nothing was changed. To see all supported Helm values, run `failover unpack chart DIR`.",
            ) from None
    etcd_access.refuse_exposure(layout.controllers, "Nothing was changed.")
    for site in layout.controllers:
        backup_volume.fit_values(site, by_helm=not wanted.gitops and wanted.print_to is None)


def _user_values(site: Site, own: Data, *, files_given: bool, host: str) -> Data:
    """Return the user's values. New files replace earlier values, except the address, etcd state and detected settings."""
    before, service = site.installed, site.installed.get("service", {})
    values = dict(before)
    if files_given:
        kept: Data = {"service": {key: service[key] for key in ("address", "type") if key in service}}
        kept["etcd"] = {"clusterState": before.get("etcd", {}).get("clusterState", "new")}
        kept |= {key: before[key] for key in ("proposed", "architecture") if key in before}
        values = merged(kept, own)
    if host and not HOST.fullmatch(host := host.strip("[]")):
        raise Stop(
            exit_codes.USAGE,
            f"--address: {host!r} is not an IP address or host name. To set ports, use `service.nodePorts` in --values.",
        )
    if host:
        values = merged(merged({"service": {"type": "NodePort"}}, values), {"service": {"address": host}})
    if not site.controller:
        return merged(values, {"dashboard": {"enabled": False}})
    if before and not before.get("controller", {}).get("enabled") and "dashboard" not in own:
        values.pop("dashboard", None)
    return values


def with_proposals(site: Site) -> Data:
    """Add cloud defaults for a new Service or new volumes. Earlier proposals stay, and the user's values override them."""
    values, proposed = site.values, dict(site.values.get("proposed", {}))
    service = site.chart_values["service"]
    new_service = site.controller and not site.get(f"{CORE}/services/failover")
    new_volumes = site.controller and (not site.workload("controller") or has_only_unbound_claims(site))
    if (new_service or new_volumes) and (cloud := cloud_of(site)) is not None:
        if new_service and service["type"] == "LoadBalancer" and "service" not in proposed:
            offered = proposed_service(site, cloud, service["annotations"])
            proposed |= {"service": offered} if offered else {}
        if new_volumes and "storageClass" not in values and "storageClass" not in proposed:
            proposed |= proposed_class(site, cloud)
    if values.get("storageClass", proposed.get("storageClass")) != proposed.get("storageClass"):
        proposed = {key: value for key, value in proposed.items() if key not in STORAGE_CLASS_KEYS}
    values = {key: value for key, value in values.items() if key != "proposed"}
    return merged(proposed, values) | ({"proposed": proposed} if proposed else {})


def _read(file: str) -> Data:
    try:
        data = yaml.safe_load(decode_text(Path(file).read_bytes())) or {}
    except (OSError, NotText, yaml.YAMLError) as error:
        raise Stop(
            exit_codes.USAGE, f"--values {file} cannot be read: {getattr(error, 'strerror', None) or error}"
        ) from None
    defaults = chart_defaults()
    if not isinstance(data, dict) or any(
        isinstance(defaults.get(key), dict) and not isinstance(value, dict) and key != "podSecurityContext"
        for key, value in data.items()
    ):
        raise Stop(
            exit_codes.USAGE,
            f"--values {file} is not a valid Helm values file: see the example from `failover unpack chart DIR`",
        )
    return data


def _conflicting_keys(own: Data, managed: Data) -> Iterator[str]:
    for key in sorted(own.keys() & managed.keys()):
        if isinstance(own[key], dict) and isinstance(managed[key], dict):
            yield from (f"{key}.{inner}" for inner in _conflicting_keys(own[key], managed[key]))
        elif own[key] != managed[key]:
            yield key


def read_addresses(layout: Layout) -> list[str]:
    """Puts the controllers' addresses into the values. Returns a sentence for each that is not known yet."""
    for site in layout.controllers:
        site.address = _address(site)
    lacking = [one for one in layout.controllers if one.address is None]
    unknown = {"host": PLACEHOLDER_HOST} | {key: PORTS[name] for key, name in ADDRESS_PORTS.items()}
    listed = [
        one.address or {"name": one.name} | unknown
        for one in sorted(layout.controllers, key=lambda one: one.name)
    ]
    for site in layout.sites:
        site.values |= {"controllers": listed, "servicesOnly": bool(lacking)}
    return [
        f"{one.name}: its Service failover has no load balancer address. If the cluster has no load balancers, add `--address {one.name}=HOST`, with an address of its nodes."
        for one in lacking
    ]


def _address(site: Site) -> Data | None:
    wanted = site.chart_values["service"]
    if wanted["type"] == "NodePort" and not wanted["address"]:
        raise Stop(exit_codes.USAGE, f"{site.name}: service.type NodePort needs `--address {site.name}=HOST`")
    given = site.get(f"{CORE}/services/failover").get("status", {}).get("loadBalancer", {}).get(
        "ingress"
    ) or [{}]
    host = wanted["address"] or given[0].get("ip") or given[0].get("hostname")
    ports = {key: site.port(name) for key, name in ADDRESS_PORTS.items()}
    return {"name": site.name, "host": host, **ports} if host else None
