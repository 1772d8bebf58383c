"""What follows from all runs together: demand that they displaced, records that they wrote, replicas that they prepared."""

from functools import cached_property
from operator import is_

from failover.execution.guards.open_losses import evacuated_regions
from failover.execution.runs.displaced import (
    DisplacedReplicas,
    RunSummary,
    displaced_replicas,
    displacements,
    intended_records,
    summarise,
)
from failover.execution.runs.external_changes import ScaleChanges
from failover.execution.runs.prepared import prepared_replicas, standing_preparations
from failover.execution.runs.silent_deploys import Unfinished, fell_silent, unproven
from failover.model.ids import ApplicationName, RegionName, RunId
from failover.model.journal import Run
from failover.model.policy import Policy
from failover.model.records import RecordSet
from failover.model.snapshot import Displacement, PreparedReplicas


class RunHistory:
    """Each answer is computed once: runs change with the journal, and every tick asks."""

    def __init__(self, runs: tuple[Run, ...], policy: Policy, before: "RunHistory | None" = None) -> None:
        """`before`: the history that this one replaces. Runs that have not changed since keep their summaries."""
        self.runs, self.policy = runs, policy
        known = before._summarised if before is not None and before.policy is policy else {}
        self._summarised: dict[RunId, tuple[Run, RunSummary]] = {
            run.id: known[run.id] for run in runs if run.id in known and known[run.id][0] is run
        }

    def is_about(self, runs: tuple[Run, ...], policy: Policy) -> bool:
        """Whether the answers hold for these runs and this policy."""
        same = len(self.runs) == len(runs) and all(map(is_, self.runs, runs))
        return same and self.policy is policy

    @cached_property
    def displaced(self) -> DisplacedReplicas:
        return displaced_replicas(self.runs)

    @cached_property
    def displacements(self) -> tuple[Displacement, ...]:
        return displacements(self.runs)

    @cached_property
    def intended(self) -> tuple[RecordSet, ...]:
        return intended_records(self.runs)

    @cached_property
    def scale_changes(self) -> ScaleChanges:
        return ScaleChanges(self.runs)

    @cached_property
    def standing_preparations(self) -> tuple[Run, ...]:
        return standing_preparations(self.runs)

    @cached_property
    def unused_preparations(self) -> tuple[Run, ...]:
        return standing_preparations(self.runs, unused=True)

    @cached_property
    def prepared(self) -> PreparedReplicas:
        return prepared_replicas(self.standing_preparations, self.runs)

    @cached_property
    def summaries(self) -> tuple[RunSummary, ...]:
        return tuple(map(self._summary_of, self.runs))

    def _summary_of(self, run: Run) -> RunSummary:
        known = self._summarised.get(run.id)
        if known is None:
            known = self._summarised[run.id] = (run, summarise(run, self.policy.fleet))
        return known[1]

    @cached_property
    def unfinished_deploys(self) -> frozenset[Unfinished]:
        """What clusters did not get because they fell silent."""
        return fell_silent(self.runs)

    @cached_property
    def unproven_versions(self) -> frozenset[tuple[ApplicationName, str]]:
        """Versions that were deployed, and not to a good end."""
        return unproven(self.runs)

    @cached_property
    def evacuated_regions(self) -> frozenset[RegionName]:
        """Regions that finished runs have moved away from."""
        return evacuated_regions(self.summaries, self.policy)
