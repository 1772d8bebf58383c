"""Recognises EKS, GKE and AKS, so that `failover install` can propose Helm values for the controller's load balancer and disks.

For example, on EKS it asks for a Network Load Balancer (NLB). The user's `--values` take precedence. A `Site` is a cluster into
which failover is installed. The values follow the vendors' documentation, which docs/guides/clouds.md cites.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

from failover.cli.install.site import CORE, Data, Site, wait

AWS = "service.beta.kubernetes.io/aws-load-balancer"
SCHEME, INTERNAL_AT_AWS = f"{AWS}-scheme", f"{AWS}-internal"
"""EKS Auto Mode reads only `SCHEME`, and the built-in cloud provider only `INTERNAL_AT_AWS`.

The AWS Load Balancer Controller prefers `SCHEME`.
"""
INTERNAL = {
    "EKS": {SCHEME: "internal", INTERNAL_AT_AWS: "true"},
    "GKE": {
        "networking.gke.io/load-balancer-type": "internal",
        "cloud.google.com/load-balancer-type": "internal",
    },
    "AKS": {"service.beta.kubernetes.io/azure-load-balancer-internal": "true"},
}
"""By cloud: the annotations by which a person asks for a load balancer inside its network."""
AUTO_MODE_CLASS = "eks.amazonaws.com/nlb"
NLB_BY_AUTO_MODE = {
    f"{AWS}-nlb-target-type": "ip",
    SCHEME: "internet-facing",
    # Controller and member may lie in different zones, and each address of the NLB has to serve both.
    f"{AWS}-attributes": "load_balancing.cross_zone.enabled=true",
}
NLB_BY_CONTROLLER = {f"{AWS}-type": "external", **NLB_BY_AUTO_MODE}
NLB_BY_CLOUD_PROVIDER = {f"{AWS}-type": "nlb", f"{AWS}-cross-zone-load-balancing-enabled": "true"}
"""Requests an NLB, because the default Classic Load Balancer closes all ports when the first port fails."""
AUTO_MODE_DISKS = "ebs.csi.eks.amazonaws.com"
GP3 = {"type": "gp3", "encrypted": "true"}


@dataclass(frozen=True, slots=True, kw_only=True)
class Disks:
    """One kind of block storage of a cloud, with its CSI `driver`.

    `formerly`: the built-in provisioner whose StorageClasses this driver now serves. `usual`: the name of the vendor's own
    StorageClass. `settings`: fields for a new StorageClass.
    """

    driver: str
    formerly: str = ""
    usual: str = ""
    settings: Data = field(default_factory=dict)

    def serves(self, storage_class: Data) -> bool:
        return storage_class["provisioner"] in (self.driver, self.formerly)


@dataclass(frozen=True, slots=True, kw_only=True)
class Cloud:
    """A managed Kubernetes service. `version`: a substring of its API server version. `label`: a prefix of its node labels."""

    name: str
    version: str
    label: str
    disks: tuple[Disks, ...]
    annotations: Data = field(default_factory=dict)

    @property
    def page(self) -> str:
        return f"docs/guides/clouds.md#{self.name.lower()}"


ON_AUTO_MODE = [{"matchLabelExpressions": [{"key": "eks.amazonaws.com/compute-type", "values": ["auto"]}]}]
EKS = Cloud(
    name="EKS",
    version="-eks-",
    label="eks.amazonaws.com/",
    annotations=NLB_BY_CLOUD_PROVIDER,
    disks=(
        Disks(driver="ebs.csi.aws.com", formerly="kubernetes.io/aws-ebs", settings={"parameters": GP3}),
        Disks(driver=AUTO_MODE_DISKS, settings={"parameters": GP3, "allowedTopologies": ON_AUTO_MODE}),
    ),
)
GKE = Cloud(
    name="GKE",
    version="-gke.",
    label="cloud.google.com/gke-nodepool",
    annotations={"cloud.google.com/l4-rbs": "enabled"},
    disks=(Disks(driver="pd.csi.storage.gke.io", formerly="kubernetes.io/gce-pd", usual="standard-rwo"),),
)
AKS = Cloud(
    name="AKS",
    version="",
    label="kubernetes.azure.com/cluster",
    disks=(Disks(driver="disk.csi.azure.com", formerly="kubernetes.io/azure-disk", usual="managed-csi"),),
)
CLOUDS = (EKS, GKE, AKS)


def cloud_of(site: Site) -> Cloud | None:
    """Detect the cloud from node labels or the server version, which needs no nodes. Raises TargetError."""
    version = (wait(site.cluster.read("/version")) or {}).get("gitVersion", "")
    labels = {key for one in site.nodes() for key in one["metadata"].get("labels", {})}
    for cloud in CLOUDS:
        if (cloud.version and cloud.version in version) or any(one.startswith(cloud.label) for one in labels):
            return cloud
    return None


def proposed_service(site: Site, cloud: Cloud, own: Data) -> Data:
    """Propose Helm values for a controller's Service that does not exist yet. `own`: the user's annotations. Raises TargetError."""
    internal = _asks_for_internal(own, cloud)
    if cloud is not EKS:
        return {"annotations": cloud.annotations} if cloud.annotations and not internal else {}
    # The node monitoring agent brings the same group, in another version, to clusters without Auto Mode.
    if wait(site.cluster.read("/apis/eks.amazonaws.com/v1")):
        scheme = {SCHEME: "internal"} if internal else {}
        return {"loadBalancerClass": AUTO_MODE_CLASS, "annotations": NLB_BY_AUTO_MODE | scheme}
    usual = NLB_BY_CONTROLLER if wait(site.cluster.read("/apis/elbv2.k8s.aws")) else cloud.annotations
    return {"annotations": usual | (INTERNAL[EKS.name] if internal else {})}


def _asks_for_internal(annotations: Data, cloud: Cloud) -> bool:
    return any(str(annotations.get(key, "")).lower() == value for key, value in INTERNAL[cloud.name].items())


def is_internal(annotations: Data, balancer_class: str, cloud: Cloud) -> bool:
    """Whether the cloud's load balancer controller would make this load balancer internal."""
    if cloud is not EKS:
        return _asks_for_internal(annotations, cloud)
    if balancer_class == AUTO_MODE_CLASS:
        return bool(annotations.get(SCHEME, "internal") == "internal")
    if balancer_class or annotations.get(f"{AWS}-type") in ("external", "nlb-ip"):
        default = "internet-facing" if annotations.get(INTERNAL_AT_AWS) == "false" else "internal"
        return bool(annotations.get(SCHEME, default) == "internal")
    # The Load Balancer Controller's webhook may still claim this Service, so both have to agree.
    by_provider = annotations.get(INTERNAL_AT_AWS, "") not in ("", "false")
    return by_provider and annotations.get(SCHEME, "internal") == "internal"


def describe_new_ports(site: Site) -> Iterator[str]:
    """Yield a sentence for the installation plan that says which ports will be opened, and who can reach them."""
    service, before = site.chart_values["service"], site.get(f"{CORE}/services/failover")
    names = ["api", *["dashboard"] * site.chart_values["dashboard"]["enabled"]]
    names += ["etcd", "peer"] * ("etcd" in site.parts)
    opened = {one["name"] for one in before.get("spec", {}).get("ports", ())}
    if not (ports := [str(site.port(name)) for name in names if name not in opened]):
        return
    begin = f"{site.name}: {'ports' if ports[1:] else 'port'} {', '.join(ports)} will be"
    cloud, annotations = cloud_of(site), service["annotations"]
    balancer_class = before.get("spec", {}).get("loadBalancerClass") or service["loadBalancerClass"]
    if service["type"] == "NodePort":
        yield f"{begin} open on its nodes."
    elif ranges := service["loadBalancerSourceRanges"]:
        yield f"{begin} open to {', '.join(ranges)}."
    elif cloud is None and any(_asks_for_internal(annotations, one) for one in CLOUDS):
        yield (
            f"{begin} open at the cluster's load balancer. Your annotations ask for an internal load "
            "balancer, but it will be public if the provider does not support them."
        )
    elif cloud is not None and is_internal(annotations, balancer_class, cloud):
        yield f"{begin} open at an internal load balancer. Make sure that the other regions and this machine can reach it."
    else:
        yield (
            f"{begin} {'public' if cloud else 'open'} at its load balancer, behind TLS and a token or a client certificate. To "
            "restrict access, set `service.loadBalancerSourceRanges` in --values."
        )


def describe_proposed_values(site: Site) -> Iterator[str]:
    """Describe, for the plan, the proposed values that are new and that the user has not overridden."""
    proposed = site.values.get("proposed", {})
    if proposed == site.installed.get("proposed", {}) or (cloud := cloud_of(site)) is None:
        return
    service, offered = site.chart_values["service"], proposed.get("service", {})
    words = [
        f"{key.rpartition('/')[2]}: {value}"
        for key, value in offered.get("annotations", {}).items()
        if service["annotations"].get(key) == value
    ]
    if offered.get("loadBalancerClass") == service["loadBalancerClass"]:
        words.insert(0, f"loadBalancerClass: {service['loadBalancerClass']}")
    found = [f"a Service with {', '.join(words)}"] if words else []
    if (name := proposed.get("storageClass")) and name == site.values["storageClass"]:
        new = site.values.get("newStorageClass")
        found.append(
            f"a new StorageClass {name} with provisioner {new['provisioner']}"
            if new
            else f"the StorageClass {name}"
        )
    if found:
        yield (
            f"Cluster {site.name} runs on {cloud.name}, so the installation uses "
            f"{'; and '.join(found)}. Your --values take precedence ({cloud.page})."
        )


def disks_without_driver(cloud: Cloud | None, drivers: Collection[str] | None) -> list[Disks]:
    """Return the cloud's disk types whose CSI driver is not installed. Empty if `drivers` is None (unknown)."""
    return [one for one in cloud.disks if one.driver not in drivers] if cloud and drivers is not None else []
