"""Objects as Argo Rollouts v1.9.2 left them in a real control plane, without uids, managed fields and most times.

`app:1` is the stable image and `app:2` the new one. Copy an object before changing it.
"""

from typing import Any

HEALTHY: dict[str, Any] = {
    "apiVersion": "argoproj.io/v1alpha1",
    "kind": "Rollout",
    "metadata": {
        "name": "web",
        "namespace": "default",
        "generation": 2,
        "labels": {"failover/application": "shop"},
        "annotations": {"rollout.argoproj.io/revision": "1"},
    },
    "spec": {
        "replicas": 4,
        "selector": {"matchLabels": {"app": "web"}},
        "strategy": {
            "canary": {"steps": [{"setWeight": 25}, {"pause": {}}, {"setWeight": 50}, {"pause": {}}]}
        },
        "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {
                "containers": [
                    {
                        "image": "app:1",
                        "name": "main",
                        "ports": [{"containerPort": 80, "protocol": "TCP"}],
                        "resources": {"requests": {"cpu": "100m"}},
                    }
                ]
            },
        },
    },
    "status": {
        "HPAReplicas": 4,
        "availableReplicas": 4,
        "blueGreen": {},
        "canary": {},
        "conditions": [
            {"type": "Completed", "status": "True", "reason": "RolloutCompleted"},
            {"type": "Healthy", "status": "True", "reason": "RolloutHealthy"},
            {"type": "Progressing", "status": "True", "reason": "NewReplicaSetAvailable"},
            {"type": "Available", "status": "True", "reason": "AvailableReason"},
        ],
        "currentPodHash": "6c5667c7d4",
        "currentStepIndex": 4,
        "observedGeneration": "2",
        "phase": "Healthy",
        "readyReplicas": 4,
        "replicas": 4,
        "selector": "app=web",
        "stableRS": "6c5667c7d4",
        "updatedReplicas": 4,
    },
}
"""A new Rollout skips its steps. `observedGeneration` is a string."""

MID_CANARY: dict[str, Any] = {
    "apiVersion": "argoproj.io/v1alpha1",
    "kind": "Rollout",
    "metadata": {
        "name": "web",
        "namespace": "default",
        "generation": 4,
        "labels": {"failover/application": "shop"},
        "annotations": {"rollout.argoproj.io/revision": "2"},
    },
    "spec": {
        "replicas": 4,
        "selector": {"matchLabels": {"app": "web"}},
        "strategy": {
            "canary": {"steps": [{"setWeight": 25}, {"pause": {}}, {"setWeight": 50}, {"pause": {}}]}
        },
        "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {
                "containers": [
                    {
                        "image": "app:2",
                        "name": "main",
                        "ports": [{"containerPort": 80, "protocol": "TCP"}],
                        "resources": {"requests": {"cpu": "100m"}},
                    }
                ]
            },
        },
    },
    "status": {
        "HPAReplicas": 4,
        "availableReplicas": 4,
        "blueGreen": {},
        "canary": {},
        "conditions": [
            {"type": "Available", "status": "True", "reason": "AvailableReason"},
            {"type": "Healthy", "status": "False", "reason": "RolloutHealthy"},
            {"type": "Completed", "status": "False", "reason": "RolloutCompleted"},
            {"type": "Progressing", "status": "Unknown", "reason": "RolloutPaused"},
            {"type": "Paused", "status": "True", "reason": "RolloutPaused"},
        ],
        "controllerPause": True,
        "currentPodHash": "7d6df7df67",
        "currentStepIndex": 1,
        "message": "CanaryPauseStep",
        "observedGeneration": "4",
        "pauseConditions": [{"reason": "CanaryPauseStep", "startTime": "2026-12-29T08:38:55Z"}],
        "phase": "Paused",
        "readyReplicas": 4,
        "replicas": 4,
        "selector": "app=web",
        "stableRS": "6c5667c7d4",
        "updatedReplicas": 1,
    },
}
"""Paused after `setWeight: 25`: three stable pods and one new one."""

MID_CANARY_OF_ONE: dict[str, Any] = {
    "apiVersion": "argoproj.io/v1alpha1",
    "kind": "Rollout",
    "metadata": {
        "name": "web",
        "namespace": "default",
        "generation": 6,
        "labels": {"failover/application": "shop"},
        "annotations": {"rollout.argoproj.io/revision": "2"},
    },
    "spec": {
        "replicas": 1,
        "selector": {"matchLabels": {"app": "web"}},
        "strategy": {
            "canary": {"steps": [{"setWeight": 25}, {"pause": {}}, {"setWeight": 50}, {"pause": {}}]}
        },
        "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {
                "containers": [
                    {
                        "image": "app:2",
                        "name": "main",
                        "ports": [{"containerPort": 80, "protocol": "TCP"}],
                        "resources": {"requests": {"cpu": "100m"}},
                    }
                ]
            },
        },
    },
    "status": {
        "HPAReplicas": 2,
        "availableReplicas": 2,
        "blueGreen": {},
        "canary": {},
        "conditions": [
            {"type": "Healthy", "status": "False", "reason": "RolloutHealthy"},
            {"type": "Completed", "status": "False", "reason": "RolloutCompleted"},
            {"type": "Paused", "status": "True", "reason": "RolloutPaused"},
            {"type": "Available", "status": "True", "reason": "AvailableReason"},
            {"type": "Progressing", "status": "Unknown", "reason": "RolloutPaused"},
        ],
        "controllerPause": True,
        "currentPodHash": "7d6df7df67",
        "currentStepIndex": 1,
        "message": "CanaryPauseStep",
        "observedGeneration": "6",
        "pauseConditions": [{"reason": "CanaryPauseStep", "startTime": "2026-12-29T08:38:55Z"}],
        "phase": "Paused",
        "readyReplicas": 2,
        "replicas": 2,
        "selector": "app=web",
        "stableRS": "6c5667c7d4",
        "updatedReplicas": 1,
    },
}
"""Both versions round up, so two pods run for one replica."""

MID_CANARY_AT_ZERO: dict[str, Any] = {
    "apiVersion": "argoproj.io/v1alpha1",
    "kind": "Rollout",
    "metadata": {
        "name": "web",
        "namespace": "default",
        "generation": 7,
        "labels": {"failover/application": "shop"},
        "annotations": {"rollout.argoproj.io/revision": "2"},
    },
    "spec": {
        "replicas": 0,
        "selector": {"matchLabels": {"app": "web"}},
        "strategy": {
            "canary": {"steps": [{"setWeight": 25}, {"pause": {}}, {"setWeight": 50}, {"pause": {}}]}
        },
        "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {
                "containers": [
                    {
                        "image": "app:2",
                        "name": "main",
                        "ports": [{"containerPort": 80, "protocol": "TCP"}],
                        "resources": {"requests": {"cpu": "100m"}},
                    }
                ]
            },
        },
    },
    "status": {
        "blueGreen": {},
        "canary": {},
        "conditions": [
            {"type": "Healthy", "status": "False", "reason": "RolloutHealthy"},
            {"type": "Completed", "status": "False", "reason": "RolloutCompleted"},
            {"type": "Paused", "status": "True", "reason": "RolloutPaused"},
            {"type": "Available", "status": "True", "reason": "AvailableReason"},
            {"type": "Progressing", "status": "Unknown", "reason": "RolloutPaused"},
        ],
        "controllerPause": True,
        "currentPodHash": "7d6df7df67",
        "currentStepIndex": 1,
        "message": "CanaryPauseStep",
        "observedGeneration": "7",
        "pauseConditions": [{"reason": "CanaryPauseStep", "startTime": "2026-12-29T08:38:55Z"}],
        "phase": "Paused",
        "selector": "app=web",
        "stableRS": "6c5667c7d4",
    },
}
"""It keeps its step, and its status leaves out every count."""

ABORTED: dict[str, Any] = {
    "apiVersion": "argoproj.io/v1alpha1",
    "kind": "Rollout",
    "metadata": {
        "name": "abort",
        "namespace": "default",
        "generation": 4,
        "labels": {"failover/application": "shop"},
        "annotations": {"rollout.argoproj.io/revision": "2"},
    },
    "spec": {
        "replicas": 4,
        "selector": {"matchLabels": {"app": "abort"}},
        "strategy": {
            "canary": {"steps": [{"setWeight": 25}, {"pause": {}}, {"setWeight": 50}, {"pause": {}}]}
        },
        "template": {
            "metadata": {"labels": {"app": "abort"}},
            "spec": {
                "containers": [
                    {
                        "image": "app:2",
                        "name": "main",
                        "ports": [{"containerPort": 80, "protocol": "TCP"}],
                        "resources": {"requests": {"cpu": "100m"}},
                    }
                ]
            },
        },
    },
    "status": {
        "HPAReplicas": 4,
        "abort": True,
        "abortedAt": "2026-12-29T08:41:42Z",
        "availableReplicas": 4,
        "blueGreen": {},
        "canary": {},
        "conditions": [
            {"type": "Healthy", "status": "False", "reason": "RolloutHealthy"},
            {"type": "Completed", "status": "False", "reason": "RolloutCompleted"},
            {"type": "Paused", "status": "True", "reason": "RolloutPaused"},
            {"type": "Progressing", "status": "False", "reason": "RolloutAborted"},
            {"type": "Available", "status": "True", "reason": "AvailableReason"},
        ],
        "currentPodHash": "5d8b896f59",
        "currentStepIndex": 0,
        "message": "RolloutAborted: Rollout aborted update to revision 2",
        "observedGeneration": "4",
        "phase": "Degraded",
        "readyReplicas": 4,
        "replicas": 4,
        "selector": "app=abort",
        "stableRS": "65b86d78bd",
    },
}
"""Degraded, although all its pods are ready. They run the stable version; the template keeps the new one."""

PAST_DEADLINE: dict[str, Any] = {
    "apiVersion": "argoproj.io/v1alpha1",
    "kind": "Rollout",
    "metadata": {
        "name": "stuck",
        "namespace": "default",
        "generation": 4,
        "labels": {"failover/application": "shop"},
        "annotations": {"rollout.argoproj.io/revision": "2"},
    },
    "spec": {
        "progressDeadlineSeconds": 15,
        "replicas": 4,
        "selector": {"matchLabels": {"app": "stuck"}},
        "strategy": {
            "canary": {"steps": [{"setWeight": 25}, {"pause": {}}, {"setWeight": 50}, {"pause": {}}]}
        },
        "template": {
            "metadata": {"labels": {"app": "stuck"}},
            "spec": {
                "containers": [
                    {
                        "image": "app:2",
                        "name": "main",
                        "ports": [{"containerPort": 80, "protocol": "TCP"}],
                        "resources": {"requests": {"cpu": "100m"}},
                    }
                ],
                "nodeSelector": {"no": "where"},
            },
        },
    },
    "status": {
        "HPAReplicas": 4,
        "availableReplicas": 3,
        "blueGreen": {},
        "canary": {},
        "conditions": [
            {"type": "Healthy", "status": "False", "reason": "RolloutHealthy"},
            {"type": "Completed", "status": "False", "reason": "RolloutCompleted"},
            {"type": "Available", "status": "False", "reason": "AvailableReason"},
            {"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"},
        ],
        "currentPodHash": "77765699c6",
        "currentStepIndex": 0,
        "message": 'ProgressDeadlineExceeded: ReplicaSet "stuck-77765699c6" has timed out progressing.',
        "observedGeneration": "4",
        "phase": "Degraded",
        "readyReplicas": 3,
        "replicas": 4,
        "selector": "app=stuck",
        "stableRS": "fbddddb74",
        "updatedReplicas": 1,
    },
}
"""The new version's pod cannot start."""

BLUE_GREEN_PREVIEW: dict[str, Any] = {
    "apiVersion": "argoproj.io/v1alpha1",
    "kind": "Rollout",
    "metadata": {
        "name": "blue",
        "namespace": "default",
        "generation": 4,
        "labels": {"failover/application": "shop"},
        "annotations": {"rollout.argoproj.io/revision": "2"},
    },
    "spec": {
        "replicas": 4,
        "selector": {"matchLabels": {"app": "blue"}},
        "strategy": {
            "blueGreen": {
                "activeService": "active",
                "autoPromotionEnabled": False,
                "previewService": "preview",
            }
        },
        "template": {
            "metadata": {"labels": {"app": "blue"}},
            "spec": {
                "containers": [
                    {
                        "image": "app:2",
                        "name": "main",
                        "ports": [{"containerPort": 80, "protocol": "TCP"}],
                        "resources": {"requests": {"cpu": "100m"}},
                    }
                ]
            },
        },
    },
    "status": {
        "HPAReplicas": 4,
        "availableReplicas": 4,
        "blueGreen": {"activeSelector": "fb8fcd476", "previewSelector": "bf8476dc"},
        "canary": {},
        "conditions": [
            {"type": "Available", "status": "True", "reason": "AvailableReason"},
            {"type": "Healthy", "status": "False", "reason": "RolloutHealthy"},
            {"type": "Completed", "status": "False", "reason": "RolloutCompleted"},
            {"type": "Progressing", "status": "Unknown", "reason": "RolloutPaused"},
            {"type": "Paused", "status": "True", "reason": "RolloutPaused"},
        ],
        "controllerPause": True,
        "currentPodHash": "bf8476dc",
        "message": "BlueGreenPause",
        "observedGeneration": "4",
        "pauseConditions": [{"reason": "BlueGreenPause", "startTime": "2026-12-29T08:38:54Z"}],
        "phase": "Paused",
        "readyReplicas": 4,
        "replicas": 8,
        "selector": "app=blue,rollouts-pod-template-hash=fb8fcd476",
        "stableRS": "fb8fcd476",
        "updatedReplicas": 4,
    },
}
"""`replicas` counts both versions, `readyReplicas` only the active one."""

WORKLOAD_REF: dict[str, Any] = {
    "apiVersion": "argoproj.io/v1alpha1",
    "kind": "Rollout",
    "metadata": {
        "name": "ref",
        "namespace": "default",
        "generation": 1,
        "labels": {"failover/application": "shop"},
        "annotations": {"rollout.argoproj.io/revision": "1", "rollout.argoproj.io/workload-generation": "1"},
    },
    "spec": {
        "replicas": 4,
        "strategy": {
            "canary": {"steps": [{"setWeight": 25}, {"pause": {}}, {"setWeight": 50}, {"pause": {}}]}
        },
        "workloadRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "ref"},
    },
    "status": {
        "HPAReplicas": 4,
        "availableReplicas": 4,
        "blueGreen": {},
        "canary": {},
        "conditions": [
            {"type": "Completed", "status": "True", "reason": "RolloutCompleted"},
            {"type": "Healthy", "status": "True", "reason": "RolloutHealthy"},
            {"type": "Progressing", "status": "True", "reason": "NewReplicaSetAvailable"},
            {"type": "Available", "status": "True", "reason": "AvailableReason"},
        ],
        "currentPodHash": "6f9f8f6758",
        "currentStepIndex": 4,
        "observedGeneration": "1",
        "phase": "Healthy",
        "readyReplicas": 4,
        "replicas": 4,
        "selector": "app=ref",
        "stableRS": "6f9f8f6758",
        "updatedReplicas": 4,
        "workloadObservedGeneration": "1",
    },
}
"""It has neither a template nor a selector. Its Deployment has 0 replicas."""

STABLE_REPLICA_SET: dict[str, Any] = {
    "apiVersion": "apps/v1",
    "kind": "ReplicaSet",
    "metadata": {
        "name": "web-6c5667c7d4",
        "namespace": "default",
        "generation": 3,
        "labels": {"app": "web", "rollouts-pod-template-hash": "6c5667c7d4"},
        "annotations": {"rollout.argoproj.io/desired-replicas": "4", "rollout.argoproj.io/revision": "1"},
        "ownerReferences": [
            {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout", "name": "web", "controller": True}
        ],
    },
    "spec": {
        "replicas": 3,
        "selector": {"matchLabels": {"app": "web", "rollouts-pod-template-hash": "6c5667c7d4"}},
        "template": {
            "metadata": {"labels": {"app": "web", "rollouts-pod-template-hash": "6c5667c7d4"}},
            "spec": {
                "containers": [{"name": "main", "image": "app:1", "resources": {"requests": {"cpu": "100m"}}}]
            },
        },
    },
    "status": {
        "replicas": 3,
        "fullyLabeledReplicas": 3,
        "readyReplicas": 3,
        "availableReplicas": 3,
        "terminatingReplicas": 0,
        "observedGeneration": 3,
    },
}
"""Of MID_CANARY. It has the labels of the template, and none of the Rollout's own."""

STABLE_POD: dict[str, Any] = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {
        "name": "web-6c5667c7d4-7fsmx",
        "namespace": "default",
        "generation": 1,
        "labels": {"app": "web", "rollouts-pod-template-hash": "6c5667c7d4"},
        "ownerReferences": [
            {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-6c5667c7d4", "controller": True}
        ],
    },
}
"""Of STABLE_REPLICA_SET; only its metadata."""

SCALE: dict[str, Any] = {
    "kind": "Scale",
    "apiVersion": "autoscaling/v1",
    "metadata": {"name": "web", "namespace": "default"},
    "spec": {"replicas": 4},
    "status": {"replicas": 4, "selector": "app=web"},
}
"""The answer of MID_CANARY's `/scale`."""

SCALE_AT_ZERO: dict[str, Any] = {
    "kind": "Scale",
    "apiVersion": "autoscaling/v1",
    "metadata": {"name": "web", "namespace": "default"},
    "spec": {},
    "status": {"replicas": 0, "selector": "app=web"},
}
"""The answer of MID_CANARY_AT_ZERO's `/scale`."""
