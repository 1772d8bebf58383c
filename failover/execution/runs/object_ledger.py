"""Tracks, by cluster and UID, the Kubernetes objects that failover created or adopted, and may therefore change or delete.

This "ledger" is built from the journal, so it is never ahead of it. In the journal, an "intent" announces a change and an
"effect" gives its result.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from failover.model.changes import EffectResult, Intent, ObjectChange
from failover.model.ids import ClusterName, IntentId
from failover.model.journal import EffectRecorded, Entry, IntentRecorded, Run, StepDone, StepFailed
from failover.model.objects import ObjectAction, ObjectRef, OwnedObject, Progress
from failover.model.steps import ObjectStep, WaitObjectStep
from failover.model.values import replace

OUTCOMES = {"job-failed": Progress.FAILED, "job-unknown": Progress.UNKNOWN}
"""Maps the failure code of a step that waited for a Job to that Job's outcome."""


@dataclass(slots=True)
class ObjectLedger:
    """The objects that failover manages, in `owned` by cluster and object.

    `changed` names the clusters with unsaved changes. `unanswered` holds the intents to create or adopt an object whose outcome
    is unknown; they outlast their run.
    """

    owned: dict[ClusterName, dict[ObjectRef, OwnedObject]] = field(default_factory=dict)
    changed: set[ClusterName] = field(default_factory=set)
    unanswered: dict[IntentId, Intent] = field(default_factory=dict)

    def note_unanswered(self, event: Entry) -> None:
        """Track intents to create or adopt an object until their result arrives, however late. Ignores other entries."""
        if isinstance(event, IntentRecorded) and isinstance(change := event.intent.change, ObjectChange):
            row = self.owned.get(ClusterName(change.cluster), {}).get(change.object)
            if change.action is ObjectAction.APPLY and not (change.uid and row and row.uid == change.uid):
                self.unanswered[event.intent.id] = event.intent
        elif isinstance(event, EffectRecorded) and event.result is not EffectResult.UNKNOWN:
            self._note_applied(self.unanswered.pop(event.intent, None), event)

    def note(self, run: Run, effect: EffectRecorded) -> None:
        """Record an applied object change. `run`: the run after this effect."""
        progress = run.steps.get(effect.step)
        self._note_applied(progress.intent if progress is not None else None, effect)

    def _note_applied(self, intent: Intent | None, effect: EffectRecorded) -> None:
        if not effect.object_uid or intent is None or not isinstance(intent.change, ObjectChange):
            return
        change = intent.change
        if change.action is not ObjectAction.APPLY:
            return
        cluster = ClusterName(change.cluster)
        rows = self.owned.setdefault(cluster, {})
        before = rows.get(change.object)
        rows[change.object] = OwnedObject(
            ref=change.object,
            uid=effect.object_uid,
            application=change.application,
            digest=change.digest,
            resource_version=effect.object_version,
            adopted=before.adopted
            if before is not None and before.uid == effect.object_uid
            else change.force,
        )
        self.changed.add(cluster)

    def note_done(self, run: Run, done: StepDone) -> None:
        """Records a finished step. Drops an object that was deleted or is no longer managed, or assigns it to the application that
        takes it over (`heir`).
        """
        step = run.plan.by_id.get(done.step)
        if isinstance(step, WaitObjectStep):
            self._note_outcome(step, Progress.READY)
        if not isinstance(step, ObjectStep):
            return
        rows = self.owned.get(step.cluster, {})
        row = rows.get(step.object)
        if row is None or row.uid != step.uid:
            return
        if done.forgets:
            del rows[step.object]
            self.changed.add(step.cluster)
        elif step.heir is not None and row.application == step.application:
            rows[step.object] = replace(row, application=step.heir)
            self.changed.add(step.cluster)

    def note_failed(self, run: Run, failed: StepFailed) -> None:
        """Record a Job that failed or disappeared, or that may have been created in a cluster that then became unreachable."""
        step, code = run.plan.by_id.get(failed.step), failed.refusal.code
        if isinstance(step, WaitObjectStep) and code in OUTCOMES:
            self._note_outcome(step, OUTCOMES[code])
        elif isinstance(step, ObjectStep) and step.object.is_job and step.action is ObjectAction.APPLY:
            progress = run.steps[step.id]
            if progress.intent is not None and progress.result in (None, EffectResult.UNKNOWN):
                self.owned.setdefault(step.cluster, {})[step.object] = OwnedObject(
                    ref=step.object,
                    uid="",
                    application=step.application,
                    digest=step.digest,
                    outcome=Progress.UNKNOWN,
                )
                self.changed.add(step.cluster)

    def _note_outcome(self, step: WaitObjectStep, outcome: Progress) -> None:
        rows = self.owned.get(step.cluster, {})
        if step.object in rows and step.object.is_job:
            rows[step.object] = replace(rows[step.object], outcome=outcome)
            self.changed.add(step.cluster)

    def rows(self, cluster: ClusterName) -> tuple[OwnedObject, ...]:
        """The objects that failover manages in a cluster, in creation order."""
        return tuple(sorted(self.owned.get(cluster, {}).values(), key=lambda row: row.ref.rank))

    def __iter__(self) -> Iterator[tuple[ClusterName, Mapping[ObjectRef, OwnedObject]]]:
        return iter(self.owned.items())
