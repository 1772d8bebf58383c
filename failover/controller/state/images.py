"""Keeps the `ImageHistory` of every workload up to date with the inventories. Each cluster's histories are one stored document."""

import json
from collections.abc import Callable, Collection, Iterable, Mapping

from failover.model.codec import canonical_json, from_newer
from failover.model.ids import ApplicationName, ClusterName
from failover.model.image_history import ImageHistory, with_images, with_ready_replica
from failover.model.inventory import ClusterInventory
from failover.model.policy import Policy, WorkloadRef
from failover.model.time import Now
from failover.model.values import replace, value_type

IMAGES_KEY = "images/"

Away = Collection[tuple[ClusterName, ApplicationName]]
"""The clusters from which a move or a suspension keeps an application's clients."""


@value_type
class StoredImages:
    uid: str
    workloads: tuple[tuple[WorkloadRef, ImageHistory], ...]


class ImageTracker:
    """A cluster's mapping in `histories` is replaced, never changed, so snapshots can share it."""

    def __init__(self) -> None:
        self.histories: dict[ClusterName, Mapping[WorkloadRef, ImageHistory]] = {}
        self.drilled: Collection[tuple[ClusterName, ApplicationName]] = ()
        """The standbys of the drill under way. Their ready replicas prove nothing before `note_drill`."""
        self._uids: dict[ClusterName, str] = {}
        self._noted: dict[ClusterName, ClusterInventory] = {}

    def note(
        self, policy: Policy, inventories: Iterable[ClusterInventory], away: Callable[[], Away], now: Now
    ) -> None:
        """Takes in the inventories that are new. Nothing that ran in a cluster counts for its rebuilt successor."""
        for seen in inventories:
            if self._noted.get(name := seen.cluster) is seen:
                continue
            if any(state.images for state in seen.workloads):
                known = self.histories.get(name, {}) if self._uids.get(name) == seen.uid else {}
                found = self._updated(policy, seen, known, away(), now)
                self.histories[name], self._uids[name] = known if found == known else found, seen.uid
            elif self._uids.get(name) != seen.uid:
                self.histories.pop(name, None)
            self._noted[name] = seen

    def _updated(
        self,
        policy: Policy,
        seen: ClusterInventory,
        known: Mapping[WorkloadRef, ImageHistory],
        away: Away,
        now: Now,
    ) -> dict[WorkloadRef, ImageHistory]:
        last, moved, found = self._noted.get(seen.cluster, seen), {name for _, name in away}, {}
        at, last_at = now.wall_of(seen.taken_mono), now.wall_of(last.taken_mono)
        for application in policy.applications:
            left = (seen.cluster, application.name) in away
            for ref in application.workloads_at(seen.cluster):
                state, before, one = seen.workload(ref), last.workload(ref), known.get(ref)
                outdated = one and state and one.images != state.images and at < one.since
                if state is not None and state.images and not outdated:
                    unchanged = one and before and before.images == one.images
                    one = with_images(one, state, at, last_at if unchanged else None)
                    if (
                        state.runs_images
                        and state.wanted
                        and (seen.cluster, application.name) not in self.drilled
                    ):
                        one = with_ready_replica(
                            one, at, rolled=bool(before and before.has_old_pods), away=left
                        )
                        if one.drill_failure and application.name in moved and not left:
                            one = replace(one, drill_failure="")  # it has taken over for real
                if one is not None:
                    found[ref] = one
        return found

    def note_drill(self, cluster: ClusterName, workloads: Iterable[WorkloadRef], failure: str) -> None:
        """Records the result of a standby drill that started these workloads. `failure` is "" if it passed."""
        if known := self.histories.get(cluster):
            drilled = {
                ref: replace(one, drill_failure=failure, ran=one.ran if failure else one.images)
                for ref in workloads
                if (one := known.get(ref))
            }
            self.histories[cluster] = {**known, **drilled}

    def dump(self, cluster: ClusterName) -> str:
        return canonical_json(
            StoredImages(uid=self._uids[cluster], workloads=tuple(self.histories[cluster].items()))
        )

    def restore(self, cluster: ClusterName, text: str) -> None:
        stored: StoredImages = from_newer(StoredImages, json.loads(text))
        self.histories[cluster], self._uids[cluster] = dict(stored.workloads), stored.uid
        self._noted.pop(cluster, None)
