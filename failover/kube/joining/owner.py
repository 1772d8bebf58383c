"""Inspects and sets up a cluster for `failover join`, with the credentials of the person who runs the command (the "owner")."""

import asyncio
import base64
import ipaddress
import shutil
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

import yaml
from msgspec import json

from failover.kube.apply.discovery import KindDiscovery
from failover.kube.connection.config import ClusterConfig
from failover.kube.connection.files import load
from failover.kube.connection.kubeconfig import read_config
from failover.kube.connection.responses import MissingPermission
from failover.kube.connection.transport import Transport
from failover.kube.fence import FENCE_NAMESPACE
from failover.kube.joining.responder import (
    PUBLIC_LB_ANNOTATIONS,
    RESPONDER,
    responder_objects,
    wait_until_ready,
)
from failover.kube.permissions.rbac import ACCOUNT, own_namespace, role
from failover.kube.reading.reader import RAW, Reader
from failover.model.codec import digest
from failover.model.errors import NotFound, Rejected, TargetError, Unavailable
from failover.model.policy import ClusterAccess
from failover.model.ports import Clock
from failover.policy.path_lists import split_path_list

APPLY = "application/apply-patch+yaml"
MANAGER = "failover-join"
FLEET_ANNOTATION, PERMISSIONS_ANNOTATION = "failover/fleet", "failover/rights"
"""Annotations on failover's ServiceAccount: its fleet, and a digest of the permissions last granted."""
TOKEN = "failover-token"  # noqa: S105 - the name of a Secret
ACCOUNT_PATH = f"/api/v1/namespaces/{FENCE_NAMESPACE}/serviceaccounts/{ACCOUNT}"
ESCALATION = "is attempting to grant RBAC permissions not currently held"
"""The API server's message when a user writes a role with permissions that the user lacks."""
ADDRESS_WITHIN_S = 180.0
"""How long to wait for a load balancer's address. A cloud needs a minute or two."""
REGION = ("topology.kubernetes.io/region", "failure-domain.beta.kubernetes.io/region")
ZONE = ("topology.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/zone")
TOKEN_SECRET = {
    "apiVersion": "v1",
    "kind": "Secret",
    "metadata": {
        "name": TOKEN,
        "namespace": FENCE_NAMESPACE,
        "annotations": {"kubernetes.io/service-account.name": ACCOUNT},
    },
    "type": "kubernetes.io/service-account-token",
}
PROVIDERS = {"gce": "gcp"}
"""Providers whose own name differs from the one in a node's `providerID`."""
EXTENSIONS = "extensions"
"""Where a kubeconfig keeps what only one program understands."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeLocation:
    """A cluster's location according to its nodes; "" where unknown.

    `nodes`: None if the owner may not read them. `fleet`: the fleet that the cluster already belongs to; None if the owner may
    not read that. `rights`: digest of the permissions last granted to failover.
    """

    uid: str
    provider: str = ""
    region: str = ""
    datacenter: str = ""
    nodes: int | None = 0
    fleet: str | None = ""
    rights: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceEndpoint:
    """A cluster's endpoint: fixed addresses or a host name, and the port.

    `plain_port`: the HTTP port, if any. `resolved`: the host name's current addresses, for an endpoint without fixed ones.
    """

    ipv4: tuple[str, ...] = ()
    ipv6: tuple[str, ...] = ()
    hostname: str = ""
    port: int = 443
    plain_port: int | None = None
    resolved: tuple[str, ...] = ()


def owners_config(kubeconfig: str, context: str) -> ClusterConfig:
    """The configuration of a context in a person's own kubeconfig, whose plugins and OIDC login work as they do for kubectl."""
    files = load(split_path_list(kubeconfig))
    entry = files.entry("context", context)
    plugin = files.entry("user", entry.text("user")).fields.get("exec")
    command = str(plugin.get("command", "")) if isinstance(plugin, dict) else ""
    paths = tuple(dict.fromkeys(filter(None, (command, shutil.which(command)))))
    access = ClusterAccess(kubeconfig=kubeconfig, context=context, exec_allowed=paths)
    return read_config(context, access, personal=True)


def permissions_digest(manifest: str) -> str:
    """A short digest that identifies the permissions in a manifest."""
    return digest(manifest)[:16]


def annotated_rbac_objects(manifest: str, fleet: str) -> list[dict[str, Any]]:
    """Parses an RBAC manifest, and annotates the ServiceAccount with the fleet and the manifest's digest."""
    found: list[dict[str, Any]] = list(yaml.safe_load_all(manifest))
    for item in found:
        if item["kind"] == "ServiceAccount":
            item["metadata"]["annotations"] = {
                FLEET_ANNOTATION: fleet,
                PERMISSIONS_ANNOTATION: permissions_digest(manifest),
            }
    return found


def administrator_manifest(objects: Sequence[dict[str, Any]], user: str) -> str:
    """These objects and the token Secret as a file for `kubectl apply`. `user` gets permission to read the token, in order to join
    the cluster.
    """
    documents = [*objects, TOKEN_SECRET]
    if user:
        rules = [
            {"apiGroups": [""], "resources": [kind], "resourceNames": [name], "verbs": ["get"]}
            for kind, name in (
                ("secrets", TOKEN),
                ("serviceaccounts", ACCOUNT),
                ("services", RESPONDER[1]),
            )
        ]
        rules.append(
            {
                "apiGroups": ["apps"],
                "resources": ["deployments"],
                "resourceNames": [RESPONDER[1]],
                "verbs": ["get"],
            }
        )
        rules.append({"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]})
        subject = {"kind": "User", "name": user, "apiGroup": "rbac.authorization.k8s.io"}
        documents += role("Role", MANAGER, FENCE_NAMESPACE, rules, subject)
    return "---\n".join(yaml.safe_dump(item, sort_keys=False) for item in documents)


class OwnedCluster:
    """A client for one cluster that uses the owner's credentials."""

    def __init__(self, config: ClusterConfig, clock: Clock) -> None:
        self.config, self.clock = config, clock
        self.transport = Transport(config, clock)
        self.reader = Reader(self.transport)
        self.discovery = KindDiscovery(self.transport)
        self.forbidden_lists: set[str] = set()
        """The paths for which `items` has returned None."""
        self._nodes: list[dict[str, Any]] | None = None

    async def uid(self) -> str:
        """The cluster's identity."""
        return await self.reader.uid()

    async def look(self) -> NodeLocation:
        """Reads the cluster's location, and which fleet it belongs to."""
        uid = await self.uid()
        account = await self.read(ACCOUNT_PATH)
        marks = ((account or {}).get("metadata") or {}).get("annotations") or {}
        nodes = await self.nodes()
        zone = _sole_value(_label(node, ZONE) for node in nodes or ())
        return NodeLocation(
            uid=uid,
            provider=_most_common(_provider(node) for node in nodes or ()),
            region=_most_common(_label(node, REGION) for node in nodes or ()),
            datacenter="" if zone.isdecimal() else zone,  # AKS without zones numbers its racks
            nodes=None if nodes is None else len(nodes),
            fleet=None if account is None else str(marks.get(FLEET_ANNOTATION, "")),
            rights=str(marks.get(PERMISSIONS_ANNOTATION, "")),
        )

    async def read(self, path: str) -> dict[str, Any] | None:
        """The object at this path; {} if it does not exist, None if the owner may not read it."""
        try:
            return await self.transport.get(path)
        except NotFound:
            return {}
        except MissingPermission:
            return None

    async def items(self, path: str) -> list[dict[str, Any]] | None:
        """All objects of a list; [] if the cluster does not serve the kind, None if the owner may not read them."""
        found: list[dict[str, Any]] = []
        try:
            await self.reader.read_list(path, RAW, lambda page: found.extend(map(json.decode, page.items)))
        except NotFound:
            return []
        except MissingPermission:
            self.forbidden_lists.add(path)
            return None
        return found

    async def nodes(self) -> list[dict[str, Any]] | None:
        """The cluster's nodes, cached after the first call; None if the owner may not read them."""
        if self._nodes is None:
            self._nodes = await self.items("/api/v1/nodes")
        return self._nodes

    async def start_responder(self) -> None:
        """Starts the pods that answer probes, and creates their Service once they are ready. Raises TargetError."""
        deployment, service = responder_objects()
        for item in (own_namespace(), deployment):
            await self.apply(item)
        await wait_until_ready(self.transport, self.clock)
        if found := await self.read("/api/v1/namespaces/{}/services/{}".format(*RESPONDER)):
            # Another scheme would replace the load balancer, and so its address.
            own = found["metadata"].get("annotations", {})
            service["metadata"]["annotations"] = {
                key: own[key] for key in PUBLIC_LB_ANNOTATIONS if key in own
            }
        await self.apply(service)

    async def path_of(self, item: Mapping[str, Any]) -> str:
        """The API path of an object. Raises Unavailable if the cluster does not serve its kind."""
        group, metadata = item["apiVersion"].rpartition("/")[0], item["metadata"]
        resource = await self.discovery.preferred(group, item["kind"])
        if resource is None:
            sentence = f"{self.config.name} does not know the kind {item['kind']} of {item['apiVersion']}"
            raise Unavailable(sentence, target=self.config.name)
        return f"{resource.list_path(metadata.get('namespace', ''))}/{metadata['name']}"

    async def apply(self, item: Mapping[str, Any]) -> None:
        """Create or change an object, even if another manager wrote it."""
        path = f"{await self.path_of(item)}?fieldManager={MANAGER}&force=true"
        try:
            await self.transport.send("PATCH", path, item, content_type=APPLY)
        except Rejected as error:
            if ESCALATION in str(error):
                raise MissingPermission(str(error), target=error.target) from None
            raise

    async def delete(self, path: str) -> None:
        """Delete an object, unless it is gone."""
        with suppress(NotFound):
            await self.transport.send("DELETE", path, None)

    async def user(self) -> str:
        """The owner's user name in the cluster; "" if the cluster does not report it."""
        review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
        try:
            answer = await self.transport.send(
                "POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", review
            )
        except TargetError:
            return ""
        return str(((answer.get("status") or {}).get("userInfo") or {}).get("username", ""))

    async def service_endpoint(self, namespace: str, service: str) -> ServiceEndpoint | None:
        """The external endpoint of a Service, or None. Waits for a LoadBalancer Service to get its address."""
        for _ in range(int(ADDRESS_WITHIN_S / 0.5)):
            item = await self.transport.get(f"/api/v1/namespaces/{namespace}/services/{service}")
            found, spec = _parse_endpoint(item), item.get("spec") or {}
            if found is not None or spec.get("type") != "LoadBalancer":
                return found
            await asyncio.sleep(0.5)
        return None

    async def close(self) -> None:
        await self.transport.close()


def _parse_endpoint(service: Mapping[str, Any]) -> ServiceEndpoint | None:
    given = ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or []
    offered = (service.get("spec") or {}).get("ports") or ()
    ports = [int(one["port"]) for one in offered if one.get("protocol", "TCP") == "TCP"]
    addresses = [str(one["ip"]) for one in given if one.get("ip")]
    names = [str(one["hostname"]) for one in given if one.get("hostname")]
    if not addresses and not names:
        return None
    port = next((one for one in (443, 80) if one in ports), ports[0] if ports else 443)
    found = endpoint_from_addresses(addresses, names[0] if names else "", port)
    return replace(found, plain_port=80 if 80 in ports else None)


def endpoint_from_addresses(addresses: Iterable[str], hostname: str, port: int) -> ServiceEndpoint:
    """An endpoint with these addresses, split into IPv4 and IPv6. Raises ValueError for an invalid address."""
    by_version: dict[int, list[str]] = {4: [], 6: []}
    for text in dict.fromkeys(addresses):
        by_version[ipaddress.ip_address(text).version].append(text)
    return ServiceEndpoint(ipv4=tuple(by_version[4]), ipv6=tuple(by_version[6]), hostname=hostname, port=port)


def kubeconfig_of(config: ClusterConfig, token: str, uid: str, context: str) -> str:
    """A kubeconfig with the owner's connection settings and failover's token. `uid`: the cluster's identity. `context`: the
    owner's name for the cluster, kept for a later cleanup.
    """
    cluster: dict[str, Any] = {"server": config.server}
    if config.ca_pem:
        cluster["certificate-authority-data"] = base64.b64encode(config.ca_pem.encode()).decode()
    if config.server_name:
        cluster["tls-server-name"] = config.server_name
    if config.proxy:
        cluster["proxy-url"] = config.proxy
    name = config.name
    return yaml.safe_dump(
        {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": name, "cluster": cluster}],
            "users": [{"name": "failover", "user": {"token": token}}],
            "contexts": [{"name": name, "context": {"cluster": name, "user": "failover"}}],
            "current-context": name,
            EXTENSIONS: [{"name": "failover", "extension": {"uid": uid, "context": context}}],
        },
        sort_keys=False,
    )


def _provider(node: Mapping[str, Any]) -> str:
    """The scheme of a node's `providerID`. OKE gives a bare OCID."""
    text = str((node.get("spec") or {}).get("providerID", ""))
    scheme, separator, _ = text.partition("://")
    return PROVIDERS.get(scheme, scheme) if separator else "oci" if text.startswith("ocid1.") else ""


def _label(node: Mapping[str, Any], names: Sequence[str]) -> str:
    labels = (node.get("metadata") or {}).get("labels") or {}
    return next((str(labels[name]) for name in names if labels.get(name)), "")


def _most_common(words: Iterable[str]) -> str:
    counted = Counter(word for word in words if word)
    return counted.most_common(1)[0][0] if counted else ""


def _sole_value(words: Iterable[str]) -> str:
    """The common value if all values are equal; "" otherwise."""
    found = set(words)
    return found.pop() if len(found) == 1 else ""
