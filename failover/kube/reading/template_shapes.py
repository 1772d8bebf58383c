"""The fields of a pod template, of quotas and of namespace defaults that say where new replicas may run."""

from failover.kube.reading.shapes import ApiShape, Container, PodSpec, Quantities


class ContainerPort(ApiShape):
    host_port: int | None = None


class TemplateContainer(Container):
    ports: list[ContainerPort] | None = None


class Requirement(ApiShape):
    """One line of `matchExpressions`."""

    key: str
    operator: str
    values: list[str] | None = None


class LabelSelector(ApiShape):
    match_labels: dict[str, str] | None = None
    match_expressions: list[Requirement] | None = None


class NodeSelectorTerm(ApiShape):
    match_expressions: list[Requirement] | None = None
    match_fields: list[Requirement] | None = None


class NodeSelector(ApiShape):
    node_selector_terms: list[NodeSelectorTerm] | None = None


class NodeAffinity(ApiShape):
    required_during_scheduling_ignored_during_execution: NodeSelector | None = None


class PodAffinityTerm(ApiShape):
    topology_key: str
    label_selector: LabelSelector | None = None
    namespaces: list[str] | None = None


class PodAntiAffinity(ApiShape):
    required_during_scheduling_ignored_during_execution: list[PodAffinityTerm] | None = None


class Affinity(ApiShape):
    node_affinity: NodeAffinity | None = None
    pod_affinity: PodAntiAffinity | None = None
    pod_anti_affinity: PodAntiAffinity | None = None


class Toleration(ApiShape):
    key: str | None = None
    operator: str | None = None
    value: str | None = None
    effect: str | None = None


class SpreadConstraint(ApiShape):
    topology_key: str = ""
    max_skew: int = 1
    when_unsatisfiable: str = "DoNotSchedule"
    label_selector: LabelSelector | None = None
    min_domains: int | None = None
    node_affinity_policy: str | None = None
    node_taints_policy: str | None = None


class TemplateSpec(PodSpec):
    containers: list[TemplateContainer] | None = None  # type: ignore[assignment]
    node_selector: dict[str, str] | None = None
    affinity: Affinity | None = None
    tolerations: list[Toleration] | None = None
    priority_class_name: str | None = None
    host_network: bool | None = None
    topology_spread_constraints: list[SpreadConstraint] | None = None


class TemplateMetadata(ApiShape):
    labels: dict[str, str] | None = None


class PodTemplate(ApiShape):
    metadata: TemplateMetadata | None = None
    spec: TemplateSpec | None = None


class InNamespace(ApiShape):
    name: str
    namespace: str


class ScopeSelector(ApiShape):
    match_expressions: list[ScopeRequirement] | None = None


class ScopeRequirement(ApiShape):
    scope_name: str
    operator: str
    values: list[str] | None = None


class QuotaSpec(ApiShape):
    scopes: list[str] | None = None
    scope_selector: ScopeSelector | None = None


class QuotaStatus(ApiShape):
    hard: Quantities | None = None
    used: Quantities | None = None


class ResourceQuota(ApiShape):
    metadata: InNamespace
    spec: QuotaSpec | None = None
    status: QuotaStatus | None = None


class LimitRangeItem(ApiShape):
    type: str
    default: Quantities | None = None
    default_request: Quantities | None = None


class LimitRangeSpec(ApiShape):
    limits: list[LimitRangeItem] | None = None


class LimitRange(ApiShape):
    metadata: InNamespace
    spec: LimitRangeSpec | None = None
