"""Declares the fields of Kubernetes pods and nodes that failover reads to learn a cluster's free capacity and replicas.

msgspec decodes only these fields from JSON and skips all others, which takes a tenth of the time and memory. Fields may be
absent or null, as the Kubernetes API leaves out what is empty.
"""

from msgspec import Raw, Struct

Quantities = dict[str, str | int | float]
"""Quantities by the name of the resource."""


class ApiShape(Struct, gc=False, rename="camel"):
    """Fields have the names of the API, written in camel case there."""


class ResourceNeeds(ApiShape):
    """`resources` of a container or of a pod."""

    requests: Quantities | None = None
    limits: Quantities | None = None


class Container(ApiShape):
    resources: ResourceNeeds | None = None
    restart_policy: str | None = None


class PodSpec(ApiShape):
    node_name: str | None = None
    containers: list[Container] | None = None
    init_containers: list[Container] | None = None
    overhead: Quantities | None = None
    resources: ResourceNeeds | None = None


class AdmittedSpec(PodSpec):
    """The spec of a pod that exists. Its rules about nodes stay raw: only those of one pod of each workload are read."""

    node_selector: Raw = Raw(b"null")
    affinity: Raw = Raw(b"null")
    tolerations: Raw = Raw(b"null")
    priority_class_name: str | None = None
    volumes: Raw = Raw(b"null")
    """Read only while the pod waits for its volumes."""


class MountedObject(ApiShape):
    name: str | None = None
    secret_name: str | None = None
    optional: bool | None = None


class VolumeSource(ApiShape):
    secret: MountedObject | None = None
    config_map: MountedObject | None = None


class ProjectedSources(ApiShape):
    sources: list[VolumeSource] | None = None


class PodVolume(VolumeSource):
    projected: ProjectedSources | None = None


class OwnerReference(ApiShape):
    kind: str
    name: str
    controller: bool | None = None


class PodMetadata(ApiShape):
    uid: str = ""
    name: str = ""
    namespace: str = ""
    labels: dict[str, str] | None = None
    owner_references: list[OwnerReference] | None = None
    creation_timestamp: str | None = None
    deletion_timestamp: str | None = None


class StatusCondition(ApiShape):
    type: str
    status: str
    reason: str | None = None
    message: str | None = None
    last_transition_time: str | None = None


class PodStatus(ApiShape):
    """The states of containers stay raw: only those of pods that are not ready are read."""

    phase: str | None = None
    conditions: list[StatusCondition] | None = None
    container_statuses: Raw = Raw(b"null")
    init_container_statuses: Raw = Raw(b"null")


class Pod(ApiShape):
    metadata: PodMetadata | None = None
    spec: AdmittedSpec | None = None
    status: PodStatus | None = None


class WaitingState(ApiShape):
    reason: str | None = None
    message: str | None = None


class Terminated(ApiShape):
    exit_code: int | None = None
    reason: str | None = None
    message: str | None = None


class ContainerState(ApiShape):
    waiting: WaitingState | None = None
    terminated: Terminated | None = None


class ContainerStatus(ApiShape):
    ready: bool | None = None
    state: ContainerState | None = None
    last_state: ContainerState | None = None


class PlacedSpec(ApiShape):
    node_name: str | None = None


class PlacedPod(ApiShape):
    """A pod of which only the node is read."""

    spec: PlacedSpec | None = None


class ObjectIdentity(ApiShape):
    uid: str = ""
    namespace: str = ""
    name: str = ""
    resource_version: str = ""


class WatchedObject(ApiShape):
    """Any object in a watch event. `code`: from the Status that replaces the object after an error."""

    metadata: ObjectIdentity | None = None
    code: int = 0


class NamedMetadata(ApiShape):
    name: str


class NamedObject(ApiShape):
    """Any object of which only the name is read."""

    metadata: NamedMetadata


class Taint(ApiShape):
    key: str | None = None
    value: str | None = None
    effect: str | None = None


class NodeSpec(ApiShape):
    unschedulable: bool | None = None
    taints: list[Taint] | None = None


class NodeStatus(ApiShape):
    allocatable: Quantities | None = None
    conditions: list[StatusCondition] | None = None


class NodeMetadata(ApiShape):
    name: str
    labels: dict[str, str] | None = None


class Node(ApiShape):
    metadata: NodeMetadata
    spec: NodeSpec | None = None
    status: NodeStatus | None = None


class NodeMetrics(ApiShape):
    """What a node uses now, by the cluster's metrics API."""

    metadata: NamedMetadata
    usage: Quantities
