"""Works out what a new replica of a workload would request in a cluster, where it could run, and which Services would select it.

The planner needs this to count how many replicas fit. The workload's newest pod is used where there is one, because admission
webhooks may add sidecars and scheduling rules that the pod template does not show.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import msgspec
from msgspec import json, structs

from failover.kube.capacity.pod_requests import replica_requests
from failover.kube.capacity.quotas import Quotas
from failover.kube.capacity.scheduling import NodePools, uncounted_rule
from failover.kube.reading.template_shapes import (
    Affinity,
    PodTemplate,
    TemplateMetadata,
    TemplateSpec,
    Toleration,
)
from failover.kube.workloads.objects import pod_template
from failover.kube.workloads.pods import PodSummaries, Template
from failover.kube.workloads.services import ServiceObject, outside_addresses, services_selecting
from failover.model.inventory import WorkloadState

POD_NAME = "statefulset.kubernetes.io/pod-name"
"""The label by which a Service selects one pod of a StatefulSet."""

_SELECTOR = json.Decoder(dict[str, str] | None)
_AFFINITY = json.Decoder(Affinity | None)
_TOLERATIONS = json.Decoder(list[Toleration] | None)


@dataclass(frozen=True, slots=True)
class PodEnvironment:
    """A cluster's pods, nodes, quotas and Services. `services`: by namespace, where they could be read."""

    pods: PodSummaries
    pools: NodePools
    quotas: Quotas
    services: Mapping[str, Sequence[ServiceObject]] = field(default_factory=dict)

    def complete(self, state: WorkloadState, item: dict[str, Any]) -> WorkloadState:
        """Adds requests, scheduling limits, waiting pods and Services to a workload's state. `item`: the workload object. Raises
        ValueError.
        """
        ref, newest = state.ref, self.pods.newest(state.ref)
        written = msgspec.convert(pod_template(item), PodTemplate)
        template = written if newest is None else _as_admitted(written, newest)
        spec = template.spec or TemplateSpec()
        replica = self.quotas.with_defaults(ref.namespace, spec) if newest is None else newest.spec
        requests = replica_requests(replica)
        scheduling = self.pools.scheduling(template, ref.namespace, requests, self.pods.nodes(ref))
        quotas = self.quotas.room(ref.namespace, replica, spec.priority_class_name or "")
        services = self._selecting_services(state, template)
        not_created = self.pods.refused(item, state.wanted - state.pods)
        on_nodes, not_scheduled = self.pods.placed(ref)
        return replace(
            state,
            requests=requests,
            sized=state.sized or newest is not None,
            scheduling=replace(scheduling, quotas=quotas) if quotas else scheduling,
            waiting=(*self.pods.waiting(ref), *not_created),
            longest_start_s=self.pods.longest_start_s(ref, state.progress_deadline_s),
            uncounted=uncounted_rule(template, ref.namespace),
            admission_adds_rules=_node_rules(template) != _node_rules(written),
            on_nodes=on_nodes,
            refused=not_scheduled + sum(row.replicas for row in not_created),
            selected=None if services is None else bool(services),
            addresses=outside_addresses(services or ()),
        )

    def _selecting_services(self, state: WorkloadState, template: PodTemplate) -> list[ServiceObject] | None:
        """The Services that select the workload's pods; None if those of its namespace are unknown."""
        services = self.services.get(state.ref.namespace)
        if services is None:
            return None
        pods = [_labels(template)]
        if state.ref.object_kind == "StatefulSet":
            pods += [
                {**pods[0], POD_NAME: f"{state.ref.name}-{number}"}
                for number in range(max(1, min(state.wanted, len(services))))
            ]
        return services_selecting(services, pods)


def _labels(template: PodTemplate) -> dict[str, str]:
    return (template.metadata.labels if template.metadata is not None else None) or {}


def _node_rules(template: PodTemplate) -> tuple[object, ...]:
    spec = template.spec or TemplateSpec()
    affinity = spec.affinity or Affinity()
    return set(spec.node_selector or ()), affinity.node_affinity is None, affinity.pod_anti_affinity is None


def _as_admitted(template: PodTemplate, pod: Template) -> PodTemplate:
    """Returns the template plus the labels and scheduling rules that admission has added to `pod`. Raises ValueError.

    If both set a label, the template wins, because it may be newer than the pod.
    """
    spec = template.spec or TemplateSpec()
    written, admitted = spec.affinity or Affinity(), _AFFINITY.decode(pod.spec.affinity) or Affinity()
    return PodTemplate(
        metadata=TemplateMetadata(labels={**pod.labels, **_labels(template)}),
        spec=structs.replace(
            spec,
            node_selector={**(_SELECTOR.decode(pod.spec.node_selector) or {}), **(spec.node_selector or {})},
            affinity=Affinity(
                node_affinity=admitted.node_affinity or written.node_affinity,
                pod_affinity=admitted.pod_affinity or written.pod_affinity,
                pod_anti_affinity=admitted.pod_anti_affinity or written.pod_anti_affinity,
            ),
            tolerations=[*(spec.tolerations or ()), *(_TOLERATIONS.decode(pod.spec.tolerations) or ())],
            priority_class_name=spec.priority_class_name or pod.spec.priority_class_name,
        ),
    )
