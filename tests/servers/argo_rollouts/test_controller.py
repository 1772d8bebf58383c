"""The rig itself: the real controller runs a canary, and shares the fate of its control plane."""

from pathlib import Path

from tests.kube.recorded_rollouts import HEALTHY, MID_CANARY
from tests.servers.kubernetes.controlplane import ControlPlane, running

from .controller import rollout_path, running_rollouts


def test_a_canary_keeps_its_step_through_restarts(argo_rollouts_tier: None, tmp_path: Path) -> None:
    plane = ControlPlane("solo", tmp_path / "solo")
    with running((plane,)), running_rollouts((plane,)) as controllers:
        argo, path = controllers["solo"], rollout_path("web")
        plane.admin.create(rollout_path(), {**HEALTHY, "metadata": {"name": "web"}})
        argo.wait_phase("web", "Healthy")
        plane.admin.patch(path, {"spec": MID_CANARY["spec"]})
        argo.wait_phase("web", "Paused")

        argo.restart()
        plane.kill()
        assert not argo.process.running
        plane.start()
        plane.admin.patch(f"{path}/scale", {"spec": {"replicas": 8}})
        assert argo.wait_phase("web", "Paused")["status"]["currentStepIndex"] == 1

        argo.promote("web")
        assert argo.wait_phase("web", "Paused")["status"]["currentStepIndex"] == 3
        argo.promote("web", full=True)
        assert argo.wait_phase("web", "Healthy")["status"]["updatedReplicas"] == 8

        plane.admin.patch(path, {"spec": {"template": HEALTHY["spec"]["template"]}})
        argo.wait_phase("web", "Paused")
        argo.abort("web")
        argo.wait_phase("web", "Degraded")
