"""Controllers with a defect in the moves of a workload with `volumes: restored`."""

from failover.controller.runs import runner, team_step_jobs
from failover.model.plan_request import PlanRequest
from failover.model.volumes import VolumeState

from .health_and_execution import Patch


def counts_every_backup() -> list[Patch]:
    return [(VolumeState, "_is_current", lambda state, backup: True)]


def believes_a_restore() -> list[Patch]:
    return [(team_step_jobs, "bytes_restored", lambda output, wanted: 1)]


def _always_given(flag: str) -> list[Patch]:
    return [(PlanRequest, flag, property(lambda request: True, lambda request, value: None))]


def accepts_loss_unasked() -> list[Patch]:
    return _always_given("accepts_loss")


def overwrites_unasked() -> list[Patch]:
    return _always_given("discards")


def never_restarts_the_writer() -> list[Patch]:
    return [(runner, "with_restarts", lambda run: None)]
