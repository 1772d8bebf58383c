"""Lists what `failover uninstall` leaves in the clusters, in DNS and on this machine."""

import time
from collections.abc import Iterable, Iterator

from failover.cli import render
from failover.cli.directories import Place
from failover.cli.install.access import ClientFile
from failover.cli.install.record import installation_folder
from failover.cli.install.site import wait
from failover.cli.membership.files import kubeconfig_folder
from failover.controller.state.observed import zone_names
from failover.dnszones import open_zone
from failover.dnszones.wire.names import absolute_name, fence_name
from failover.kube.joining.footprint import Footprint, FoundObject
from failover.model.errors import TargetError
from failover.model.policy import Policy
from failover.model.records import CAPABILITIES
from failover.model.zones import Zone


def object_lines(objects: Iterable[FoundObject]) -> list[str]:
    """One line for each kind."""
    names: dict[str, list[str]] = {}
    for item in objects:
        names.setdefault(item.kind, []).append(item.full_name)
    return [f"{kind} {', '.join(of_kind)}" for kind, of_kind in names.items()]


def show(title: str, lines: Iterable[str]) -> None:
    if lines := list(lines):
        render.line(title)
        for line in lines:
            render.paragraph(line, indent="  ")


def in_cluster(footprint: Footprint) -> Iterator[str]:
    yield from object_lines(footprint.own)
    for line in object_lines(footprint.foreign):
        yield f"{line}: not failover's, so the namespace stays"
    if footprint.retained:
        yield f"PersistentVolume {', '.join(footprint.retained)}: the reclaim policy Retain keeps the data"
    if footprint.unread:
        yield f"perhaps more, because these could not be listed: {', '.join(footprint.unread)}"


def in_dns(policy: Policy) -> Iterator[str]:
    for zone in policy.zones:
        if not CAPABILITIES[zone.provider].switch:
            yield _txt_records(policy, zone)
        yield f"zone {zone.name}: its credentials stay valid until you revoke them"


def _txt_records(policy: Policy, zone: Zone) -> str:
    try:
        names = wait(_read_fence_names(policy, zone))
    except TargetError as error:
        return f"zone {zone.name} could not be read, and may have TXT records whose names begin with _failover: {error}"
    known = f"the TXT records {', '.join(names)}, and any others" if names else "any TXT records"
    return f"zone {zone.name}: {known} whose names begin with _failover (docs/reference/dns-records.md#txt-records)"


async def _read_fence_names(policy: Policy, zone: Zone) -> list[str]:
    adapter = open_zone(zone, mono=time.monotonic)
    adapter.follow(policy)
    try:
        state = await adapter.read((), zone_names(policy.publishers, zone.name)[1])
    finally:
        await adapter.close()
    apex = absolute_name(zone.apex)
    return [fence_name(fence.application, apex).to_text(omit_final_dot=True) for fence in state.fences]


def on_this_machine(place: Place, policy: Policy) -> Iterator[str]:
    yield f"{place.policies}: the policy"
    if any((folder := installation_folder(place.state, policy.fleet.name)).glob("*")):
        yield f"{folder}: the CA's key, and any backups"
    for cluster in policy.fleet.clusters:
        if (kubeconfig := kubeconfig_folder(place) / f"{cluster.name}.yaml").exists():
            yield f"{kubeconfig}: a token, which works as long as the cluster has the ServiceAccount failover/failover"
    if (client := ClientFile(policy.fleet.name)).context is not None:
        yield f"{client.path}: your client file"
