"""Pairs whose first version failover has deployed, and whose second it has to deploy."""

import json

from tests.differential.pair import (
    CLAIM,
    RBAC,
    Item,
    Pair,
    autoscaler,
    binding,
    container,
    definition,
    pod_spec,
    queue,
    rule,
    secret,
    service,
    settings,
    thing,
    variables,
    webhook,
    with_volume,
    workload,
)

HTTP, TCP = {"httpGet": {"path": "/", "port": 80}}, {"tcpSocket": {"port": 80}}
FROM_FIELD = {"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}
FROM_SECRET = {"name": "A", "valueFrom": {"secretKeyRef": {"name": "other", "key": "a"}}}
NAMED = [{"name": "http", "port": 80}]
BALANCED = {"type": "LoadBalancer", "externalTrafficPolicy": "Local"}


def one(name: str, first: Item, second: Item, **more: object) -> Pair:
    return Pair(name, [first], [second], **more)  # type: ignore[arg-type]


def patch(what: str, manager: str, change: Item, how: str = "merge") -> list[str]:
    return ["patch", what, f"--field-manager={manager}", f"--type={how}", "-p", json.dumps(change)]


WORKLOADS = [
    Pair(
        "port-twice",
        [container()],
        [container(ports=[{"name": name, "containerPort": 80} for name in ("http", "metrics")])],
    ),
    Pair("variable-used-twice", [container()], [container(env=[*variables(A="1"), *variables(A="$(A)2")])]),
    one("image", container(), container(image="app:2")),
    one("replicas", workload(replicas=1), workload(replicas=3)),
    one("to-recreate", workload(), workload(strategy={"type": "Recreate"})),
    one("to-recreate-by-null", workload(), workload(strategy={"type": "Recreate", "rollingUpdate": None})),
    one(
        "surge-to-recreate",
        workload(strategy={"rollingUpdate": {"maxSurge": 2}}),
        workload(strategy={"type": "Recreate"}),
    ),
    one("from-recreate", workload(strategy={"type": "Recreate"}), workload()),
    one(
        "probe-handler",
        container(livenessProbe=HTTP, readinessProbe=TCP),
        container(livenessProbe={"exec": {"command": ["true"]}}, readinessProbe=HTTP),
    ),
    one("probe-removed", container(livenessProbe=HTTP), container()),
    one(
        "lifecycle-handler",
        container(lifecycle={"preStop": HTTP}),
        container(lifecycle={"preStop": {"sleep": {"seconds": 5}}}),
    ),
    one(
        "volume-source", with_volume(configMap={"name": "other"}), with_volume(secret={"secretName": "other"})
    ),
    one("default-volume-source", with_volume(), with_volume(configMap={"name": "other"})),
    one("value-to-reference", container(env=variables(A="1")), container(env=[FROM_FIELD])),
    one("reference-to-value", container(env=[FROM_FIELD]), container(env=variables(A="1"))),
    one("other-reference", container(env=[FROM_FIELD]), container(env=[FROM_SECRET])),
    one(
        "variables",
        container(env=variables(A="1", B="2", C="3")),
        container(env=variables(C="3", D="4", A="1")),
    ),
    one(
        "container-port",
        container(ports=[{"name": "http", "containerPort": 80}]),
        container(ports=[{"name": "http", "containerPort": 81}]),
    ),
    one(
        "amounts",
        container(resources={"limits": {"cpu": "0.5", "memory": "1024Mi"}}),
        container(resources={"requests": {"cpu": 0.1}}),
    ),
    one(
        "empty-fields",
        container(env=variables(A="1"), args=["a"], securityContext={"runAsUser": 1}),
        container(env=None, args=None, securityContext=None),
    ),
    one(
        "pod-fields-removed",
        workload(
            pod={
                "tolerations": [{"operator": "Exists"}],
                "initContainers": [{"name": "init", "image": "tool:1"}],
            }
        ),
        workload(),
    ),
    one("container-renamed", container(), container(name="server")),
    one("account-removed", workload(pod={"serviceAccountName": "other"}), container(image="app:2")),
    one(
        "restarted-by-hand",
        container(),
        container(image="app:2"),
        meanwhile=[
            patch(
                "deployment/web",
                "kubectl-rollout",
                {"spec": {"template": {"metadata": {"annotations": {"restartedAt": "noon"}}}}},
            )
        ],
    ),
    one("paused", workload(), workload(paused=True)),
    one(
        "stateful-image",
        workload("StatefulSet", replicas=2),
        workload("StatefulSet", {"image": "app:2"}, replicas=2),
    ),
    one(
        "stateful-on-delete",
        workload("StatefulSet"),
        workload("StatefulSet", updateStrategy={"type": "OnDelete"}),
        anew=True,
    ),
    one(
        "stateful-rolling",
        workload("StatefulSet", updateStrategy={"type": "OnDelete"}),
        workload("StatefulSet", updateStrategy={"type": "RollingUpdate"}),
    ),
    one(
        "stateful-partition",
        workload("StatefulSet", replicas=2),
        workload(
            "StatefulSet", {"image": "app:2"}, replicas=2, updateStrategy={"rollingUpdate": {"partition": 1}}
        ),
    ),
    one("daemon-image", workload("DaemonSet"), workload("DaemonSet", {"image": "app:2"})),
    one(
        "daemon-on-delete", workload("DaemonSet"), workload("DaemonSet", updateStrategy={"type": "OnDelete"})
    ),
    one("replica-set", workload("ReplicaSet", minReadySeconds=1), workload("ReplicaSet", replicas=2)),
]

SERVICES = [
    one("to-node-port", service(), service(type="NodePort"), kept=["spec.clusterIP"]),
    one("from-node-port", service(type="NodePort"), service(), kept=["spec.clusterIP"]),
    one(
        "from-fixed-node-port",
        service(type="NodePort", ports=[{"port": 80, "nodePort": 30011}]),
        service(type="ClusterIP"),
    ),
    one("from-load-balancer", service(**BALANCED), service(type="ClusterIP")),
    one("traffic-policy", service(**BALANCED), service(type="LoadBalancer"), kept=["spec.ports.0.nodePort"]),
    one(
        "to-external-name",
        service(),
        thing("v1", "Service", spec={"type": "ExternalName", "externalName": "db.example.com"}),
    ),
    one(
        "from-external-name",
        thing("v1", "Service", spec={"type": "ExternalName", "externalName": "db.example.com"}),
        service(),
    ),
    one(
        "service-port",
        service(type="NodePort", ports=NAMED),
        service(type="NodePort", ports=[{"name": "http", "port": 81}]),
        kept=["spec.ports.0.nodePort"],
    ),
    one(
        "second-protocol",
        service(ports=NAMED),
        service(ports=[*NAMED, {"name": "quic", "port": 80, "protocol": "UDP"}]),
        anew=True,
    ),
    one("session-affinity", service(sessionAffinity="ClientIP"), service()),
    one(
        "empty-address",
        service(clusterIP="", type="NodePort", ports=[{"port": 80, "nodePort": None}]),
        service(type="NodePort", ports=[{"port": 80, "targetPort": 81, "nodePort": None}]),
        kept=["spec.clusterIP", "spec.ports.0.nodePort"],
    ),
    one(
        "empty-address-stays",
        service(clusterIP=""),
        service(clusterIP="", selector={"app": "new"}),
        kept=["spec.clusterIP"],
    ),
]


def _ingress(port: Item) -> Item:
    return thing(
        "networking.k8s.io/v1", "Ingress", spec={"defaultBackend": {"service": {"name": "web", "port": port}}}
    )


def _budget(**spec: int) -> Item:
    return thing(
        "policy/v1", "PodDisruptionBudget", spec={"selector": {"matchLabels": {"app": "web"}}, **spec}
    )


def _cron(schedule: str, **main: object) -> Item:
    job = {"spec": {"template": {"spec": pod_spec(dict(main), restartPolicy="Never")}}}
    return thing("batch/v1", "CronJob", spec={"schedule": schedule, "suspend": True, "jobTemplate": job})


def _job(image: str) -> Item:
    return thing(
        "batch/v1",
        "Job",
        spec={
            "template": {
                "metadata": {"labels": {"app": "tool"}},
                "spec": pod_spec({"image": image}, restartPolicy="Never"),
            }
        },
    )


def _aggregated(name: str, **more: object) -> list[Item]:
    label = {f"{name}.example/part": "true"}
    gathers = {"aggregationRule": {"clusterRoleSelectors": [{"matchLabels": label}]}, "rules": []}
    part = thing(f"{RBAC}/v1", "ClusterRole", f"{name}-part", {"labels": label}, rules=[rule("get")])
    return [thing(f"{RBAC}/v1", "ClusterRole", name, **(more or gathers)), part]  # type: ignore[arg-type]


def _volume(name: str, policy: str) -> list[Item]:
    spec = {
        "capacity": {"storage": "1Gi"},
        "accessModes": CLAIM["accessModes"],
        "nfs": {"server": "files.example", "path": "/"},
        "persistentVolumeReclaimPolicy": "Retain",
        "mountOptions": [policy],
        "claimRef": {"namespace": name, "name": "web"},
    }
    claim = thing("v1", "PersistentVolumeClaim", spec={**CLAIM, "storageClassName": ""})
    return [thing("v1", "PersistentVolume", name, spec=spec), claim]


def _account(*secrets: str) -> Item:
    return thing("v1", "ServiceAccount", "default", imagePullSecrets=[{"name": name} for name in secrets])


def _role(*verbs: str) -> Item:
    return thing(f"{RBAC}/v1", "Role", rules=[rule(*verbs)])


OTHER_KINDS = [
    one("settings", settings(a="1", b="2"), settings(a="3", c="4")),
    one("settings-emptied", settings(a="1"), thing("v1", "ConfigMap", binaryData={"a": "AAE="})),
    one(
        "labelled-by-hand",
        settings(a="1"),
        settings(a="2"),
        meanwhile=[["label", "configmap/web", "team=shop"]],
    ),
    one(
        "notes",
        thing("v1", "ConfigMap", metadata={"labels": {"a": "1"}, "annotations": {"b": "2"}}),
        thing("v1", "ConfigMap", metadata={"labels": {"c": "3"}}),
    ),
    one("secret-key", secret(data={"a": "MQ==", "b": "Mg=="}), secret(data={"a": "Mw=="})),
    one(
        "secret-text",
        secret(stringData={"kept": "swordfish", "revoked": "herring"}),
        secret(stringData={"kept": "grüße"}),
        anew=True,
        diff=["data.revoked"],
    ),
    one("secret-text-to-data", secret(stringData={"a": "swordfish"}), secret(data={"b": "MQ=="}), anew=True),
    one(
        "secret-text-wins",
        secret(data={"a": "MQ=="}),
        secret(data={"a": "MQ=="}, stringData={"a": "swordfish"}),
    ),
    one("default-account", _account("old"), _account("new")),
    Pair("default-account-later", [settings(a="1")], [settings(a="1"), _account("pull")]),
    one(
        "namespace-labels",
        thing("v1", "Namespace", "namespace-labels", {"labels": {"a": "1"}}),
        thing("v1", "Namespace", "namespace-labels", {"labels": {"b": "2"}}),
    ),
    Pair("rights", [_role("get"), binding("web", "a", "b")], [_role("get", "list"), binding("web", "b")]),
    Pair(
        "aggregated",
        _aggregated("aggregated"),
        [
            _aggregated("aggregated")[0] | {"metadata": {"name": "aggregated", "labels": {"a": "1"}}},
            _aggregated("aggregated")[1],
        ],
    ),
    Pair(
        "aggregated-no-more",
        _aggregated("aggregated-no-more"),
        _aggregated("aggregated-no-more", rules=[rule("list")]),
    ),
    Pair(
        "autoscaler",
        [workload(), autoscaler(minReplicas=1)],
        [workload(), autoscaler(maxReplicas=7, behavior={"scaleDown": {"selectPolicy": "Disabled"}})],
    ),
    one("ingress-port", _ingress({"number": 80}), _ingress({"name": "http"})),
    one("budget", _budget(minAvailable=1), _budget(maxUnavailable=1)),
    one("cron-job", _cron("0 1 * * *", env=variables(A="1")), _cron("0 2 * * *")),
    one("job", _job("tool:1"), _job("tool:2"), anew=True),
    one("pod", thing("v1", "Pod", spec=pod_spec()), thing("v1", "Pod", spec=pod_spec({"image": "app:2"}))),
    one(
        "network-policy",
        thing("networking.k8s.io/v1", "NetworkPolicy", spec={"podSelector": {}, "ingress": [{}]}),
        thing("networking.k8s.io/v1", "NetworkPolicy", spec={"podSelector": {}, "policyTypes": ["Egress"]}),
    ),
    Pair(
        "bound-volume",
        _volume("bound-volume", "hard"),
        _volume("bound-volume", "soft"),
        meanwhile=[["wait", "--for=jsonpath={.status.phase}=Bound", "pvc/web"]],
        kept=["spec.claimRef.uid"],
    ),
    Pair(
        "new-field",
        [definition("field.example", "size"), queue("field.example", size=1)],
        [definition("field.example", "size", "days"), queue("field.example", days=5)],
    ),
    Pair(
        "new-kind",
        [settings(a="1")],
        [settings(a="1"), definition("kind.example", "size"), queue("kind.example", size=1)],
    ),
]


def _governed(name: str, cpu: str, image: str) -> list[Item]:
    limits = [{"type": "Container", "default": {"cpu": cpu}}]
    return [
        workload(main={"image": image}, pod={"priorityClassName": f"{name}-{image[-1]}"}),
        thing("v1", "LimitRange", spec={"limits": limits}),
        thing("v1", "ResourceQuota", spec={"hard": {"limits.cpu": "8"}}),
        thing("scheduling.k8s.io/v1", "PriorityClass", f"{name}-{image[-1]}", value=10),
    ]


ORDER = [
    Pair("governed", _governed("governed", "100m", "app:1"), _governed("governed", "200m", "app:2")),
    Pair(
        "webhook",
        [service(), workload(), webhook("webhook")],
        [service(), container(image="app:2"), webhook("webhook", timeout=7)],
    ),
]

PAIRS = [*WORKLOADS, *SERVICES, *OTHER_KINDS, *ORDER]
