"""Edits the user's policy files to match what `failover install` sets up, preserving all other text.

It adds the vantages, and the digests of the tokens with which vantages and heartbeats authenticate. A reference is an address
that a vantage probes to test its own network; a private one, such as 10.0.0.4, is also added to `probes.allowCidrs`.
"""

import ipaddress
import re
from collections.abc import Mapping, Sequence
from pathlib import Path

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.install.credentials import InstallKeys
from failover.cli.install.options import InstallOptions
from failover.cli.install.site import Data
from failover.cli.install.survey import Layout
from failover.model.policy import Policy
from failover.model.probe_addresses import why_probe_forbidden
from failover.policy import LoadResult
from failover.policy.bundle import Bundle, documents_by_name
from failover.policy.fields import NAME_PATTERN
from failover.policy.loader import load_texts
from failover.policy.yaml_edits import set_fields
from failover.web.tokens import token_digest


def edited_texts(
    result: LoadResult,
    root: Path,
    layout: Layout,
    credentials: InstallKeys,
    wanted: InstallOptions,
    outside: Mapping[str, str],
) -> dict[str, str]:
    """Return the new text of each policy file that changes, by path. `outside`: the tokens of new external vantages, by name.

    Raises Stop, and PolicyError if the policy would be invalid.
    """
    texts, bundle = dict(result.texts), Bundle(files=result.texts)
    ((fleet, document),) = documents_by_name(bundle, "Fleet").items()
    before = document["spec"]["vantages"]
    references = [_parse_reference(text) for text in dict.fromkeys(wanted.references)]
    if ranges := ranges_to_allow(result.policy, wanted.references):
        probes = document["spec"].get("probes") or {}
        allowed = [*(probes.get("allowCidrs") or ()), *ranges]
        set_fields(texts, "Fleet", fleet, {"probes": probes | {"allowCidrs": allowed}})
    if (after := _updated_vantages(before, layout, credentials, wanted, outside, references)) != before:
        set_fields(texts, "Fleet", fleet, {"vantages": after})
    for site in (one for one in layout.sites if "heartbeat" in one.parts):
        digest, known = (
            token_digest(credentials.token(site, "heartbeat")),
            documents_by_name(bundle, "Cluster").get(site.name),
        )
        if known is None:
            raise Stop(
                exit_codes.USAGE,
                f"cluster {site.name} can send heartbeats only if it has its own Cluster document "
                "in the policy. `failover join` writes such a document",
            )
        if digest not in str(known["spec"].get("heartbeatSHA256")):
            set_fields(texts, "Cluster", site.name, {"heartbeatSHA256": digest})
    load_texts(
        {Path(file).absolute(): text for file, text in texts.items()}, dict(result.manifests), root.absolute()
    )
    return {file: text for file, text in texts.items() if text != result.texts[file]}


def _updated_vantages(
    before: Sequence[Data],
    layout: Layout,
    credentials: InstallKeys,
    wanted: InstallOptions,
    outside: Mapping[str, str],
    references: list[Data],
) -> list[Data]:
    """Return the updated vantage list. A vantage without references inherits another vantage's."""
    known = {one["name"]: one for one in before}
    own: dict[str, Data] = {}
    for site in layout.sites:
        if site.controller:
            own[site.name] = {"region": site.region, "controller": True}
        elif site.vantage:
            own[site.name] = {
                "region": site.region,
                "tokenSHA256": token_digest(credentials.token(site, "vantage")),
            }
    for name in wanted.outside:
        if name in own or known.get(name, {}).get("controller") or not re.fullmatch(NAME_PATTERN, name):
            raise Stop(
                exit_codes.USAGE,
                f"--vantage: {name!r} is already a cluster's vantage, or is not a valid "
                "name (use lower-case letters, digits, - and .)",
            )
        own[name] = {"tokenSHA256": token_digest(outside[name])} if name in outside else known[name]
    fallback: list[Data] = next((one["references"] for one in before if one.get("references")), [])
    found = {name: one for name, one in known.items() if name in own or not one.get("controller")}
    for name, fields in own.items():
        chosen = references or known.get(name, {}).get("references") or fallback
        found[name] = {"name": name, **fields, **({"references": chosen} if chosen else {})}
    return [
        one | {"references": references} if references and not one.get("references") else one
        for one in found.values()
    ]


def ranges_to_allow(policy: Policy, references: Sequence[str]) -> list[str]:
    """The entries that `probes.allowCidrs` lacks for these `--reference` options: one address each, such as 10.0.0.4/32.

    Raises Stop for an address that no entry can allow, such as a cloud's metadata service, and for loopback.
    """
    allowed, found = policy.fleet.probe_allow_cidrs, []
    for address in (_parse_reference(text)["address"] for text in references):
        if not why_probe_forbidden(address, allowed):
            continue
        ip = ipaddress.ip_address(address)
        network = ipaddress.ip_network(getattr(ip, "ipv4_mapped", None) or ip)
        if why := why_probe_forbidden(address, [str(network)]):
            raise Stop(exit_codes.USAGE, f"--reference: {why}")
        if network.is_loopback:
            raise Stop(
                exit_codes.USAGE,
                f"--reference: {address} is a loopback address, which answers even when the vantage has no network. "
                "To use it anyway, add it to probes.allowCidrs",
            )
        found.append(str(network))
    return list(dict.fromkeys(found))


def refused_references(policy: Policy) -> set[str]:
    """The addresses of references that the policy does not let vantages probe."""
    addresses = {one.address for vantage in policy.fleet.vantages for one in vantage.references}
    return {one for one in addresses if why_probe_forbidden(one, policy.fleet.probe_allow_cidrs)}


def _parse_reference(text: str) -> Data:
    found = re.fullmatch(r"\[(.+)\](?::([0-9]{1,5}))?|([^:]+)(?::([0-9]{1,5}))?", text)
    address, port = (found[1] or found[3], int(found[2] or found[4] or 443)) if found else (text, 443)
    try:
        address = str(ipaddress.ip_address(address))
    except ValueError:
        raise Stop(
            exit_codes.USAGE,
            f"--reference {text}: write ADDRESS or ADDRESS:PORT, with an IP address: a host name would depend on DNS",
        ) from None
    return {"name": re.sub("[^a-z0-9.]+", "-", f"at-{address}-{port}"), "address": address, "port": port}
