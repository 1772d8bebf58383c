"""The image history of one workload in one cluster: when its images changed, and whether they have run."""

from collections.abc import Mapping
from datetime import datetime, timedelta

from failover.model.codec import later
from failover.model.ids import ClusterName
from failover.model.images import Images
from failover.model.inventory import WorkloadState
from failover.model.policy import WorkloadRef
from failover.model.values import replace, value_type

RELEASE_TAKES = timedelta(minutes=30)
"""Clusters may differ this long: three times Flux's usual interval, or Kubernetes' default progress deadline."""
EARLIER_MAX = 10


@value_type
class ImageHistory:
    """The pod template got `images` no later than `since`."""

    images: Images
    since: datetime
    earlier: tuple[tuple[Images, datetime], ...] = later(())
    """Recently replaced images, each with its end. Empty images stand for the time before the first read."""
    ran: Images = later(())
    """The images with which a replica was last seen ready."""
    served: bool = later(False)
    """`images` have run while no move or suspension kept clients away."""
    drill_failure: str = later("")
    """Why the last standby drill of `images` failed."""

    @property
    def proven(self) -> bool:
        return self.ran == self.images and not self.drill_failure

    def recent(self, now: datetime) -> list[Images]:
        """The images that were replaced within `RELEASE_TAKES`."""
        return [images for images, until in self.earlier if now - until < RELEASE_TAKES]


ImageHistories = Mapping[ClusterName, Mapping[WorkloadRef, ImageHistory]]


def with_images(
    known: ImageHistory | None, state: WorkloadState, at: datetime, unchanged_at: datetime | None
) -> ImageHistory:
    """The history after a read at `at`. `unchanged_at`: the last read that showed the `known` images."""
    if known is not None and known.images == state.images:
        return known
    since = min(at, state.template_written_at or at)
    if known is None:
        return ImageHistory(images=state.images, since=since, earlier=(((), since),))
    since = max(since, unchanged_at or known.since)
    earlier = _ended(known, known.images, since)
    return ImageHistory(images=state.images, since=since, earlier=earlier, ran=known.ran)


def with_ready_replica(known: ImageHistory, at: datetime, *, rolled: bool, away: bool) -> ImageHistory:
    """The history after its images were seen to run. `rolled`: older pods ran until now. `away`: clients are kept away."""
    if known.ran != known.images:
        earlier = _ended(known, known.ran, at) if rolled and known.ran else known.earlier
        known = replace(known, ran=known.images, earlier=earlier)
    return known if known.served or away else replace(known, served=True)


def _ended(known: ImageHistory, images: Images, at: datetime) -> tuple[tuple[Images, datetime], ...]:
    kept = (one for one in known.earlier if one[0] != images and at - one[1] < RELEASE_TAKES)
    return (*kept, (images, at))[-EARLIER_MAX:]
