"""Saves and restores what the outage detector must remember across a restart: past verdicts, "hold-downs" (waiting periods for
flapping clusters), and the "freeze" of automation after several regions failed at once.

Votes are not saved: after a restart the detector waits for new probes (invariant I7). Times are saved as wall time. Within the
same boot of the machine, the monotonic clock measures how long the controller was stopped, so a clock jump does not matter.
`later(...)` marks a field that older saved documents lack.
"""

from datetime import datetime

from msgspec import structs

from failover.health.damping import is_held_down
from failover.health.detector import initial_state
from failover.health.state import HealthState, VerdictHistory
from failover.model.codec import later
from failover.model.ids import ClusterName, RegionName, Subject, VantageName
from failover.model.time import Now
from failover.model.values import value_type
from failover.model.verdict import Freeze, VerdictKind


@value_type
class DurableHistory:
    """The saved verdict history of one cluster, or of one application in a cluster.

    `turns` are its recent changes between serving and not serving. `hold_left_s` is the remaining hold-down, and `escalations`
    counts hold-downs, which double in length. `healthy` is the start and end of a healthy period that a gap in monitoring
    interrupted.
    """

    subject: Subject
    verdict: VerdictKind
    since: datetime
    serving: bool | None
    turns: tuple[datetime, ...]
    hold_left_s: float
    escalations: int
    last_hold: datetime | None
    healthy: tuple[datetime, ...] = later(())


@value_type
class HiddenApiServer:
    """The vantages that cannot or may not probe a cluster's API server. Saved so that their silence does not look like an outage
    after a restart.
    """

    cluster: ClusterName
    vantages: tuple[VantageName, ...]


@value_type
class DurableHealth:
    """The document in the store. `boot_id`: "" if unknown. `saved_mono`: monotonic seconds of that boot.

    `returned`: regions that were moved away from and have been healthy since.
    """

    saved_at: datetime
    histories: tuple[DurableHistory, ...]
    freeze: Freeze | None
    boot_id: str = ""
    saved_mono: float = 0.0
    hidden: tuple[HiddenApiServer, ...] = later(())
    returned: tuple[RegionName, ...] = later(())


def durable(state: HealthState, now: Now, *, boot_id: str = "") -> DurableHealth:
    """The state to save. `boot_id`: of this machine's current boot, if known."""
    return DurableHealth(
        saved_at=now.wall,
        freeze=state.freeze,
        boot_id=boot_id,
        saved_mono=now.mono,
        returned=tuple(sorted(state.returned)),
        hidden=tuple(
            HiddenApiServer(cluster=name, vantages=tuple(sorted(vantages)))
            for name, vantages in sorted(state.hidden.items())
            if vantages
        ),
        histories=tuple(
            DurableHistory(
                subject=subject,
                verdict=history.kind,
                since=now.wall_of(history.since_mono),
                serving=history.serving,
                turns=tuple(now.wall_of(turn) for turn in history.turns),
                hold_left_s=_hold_down_left_s(history, now),
                escalations=history.escalations,
                last_hold=None if history.last_hold is None else now.wall_of(history.last_hold),
                healthy=tuple(map(now.wall_of, history.healthy or ())),
            )
            for subject, history in sorted(state.histories.items(), key=lambda pair: pair[0].key)
        ),
    )


def restore(saved: DurableHealth, now: Now, *, boot_id: str = "") -> HealthState:
    """A state in warm-up with the saved hold-downs. A clock that went backwards shortens none of them."""
    away_s = max(0.0, (now.wall - saved.saved_at).total_seconds())
    if boot_id and boot_id == saved.boot_id:
        away_s = max(0.0, now.mono - saved.saved_mono)
    histories = {
        item.subject: _restore_history(item, saved.saved_at, away_s, now) for item in saved.histories
    }
    hidden = {item.cluster: frozenset(item.vantages) for item in saved.hidden}
    return structs.replace(
        initial_state(now),
        histories=histories,
        freeze=saved.freeze,
        hidden=hidden,
        returned=frozenset(saved.returned),
    )


def _hold_down_left_s(history: VerdictHistory, now: Now) -> float:
    if history.hold_until is None or not is_held_down(history, now.mono):
        return 0.0
    return history.hold_until - now.mono


def _restore_history(item: DurableHistory, saved_at: datetime, away_s: float, now: Now) -> VerdictHistory:
    def mono(wall: datetime) -> float:
        return now.mono - away_s - (saved_at - wall).total_seconds()

    left_s = max(0.0, item.hold_left_s - away_s)
    healthy = item.healthy or ((item.since, saved_at) if item.verdict is VerdictKind.HEALTHY else ())
    return VerdictHistory(
        healthy=(mono(healthy[0]), mono(healthy[-1])) if healthy else None,
        kind=item.verdict,
        since_mono=mono(item.since),
        serving=item.serving,
        turns=tuple(mono(turn) for turn in item.turns),
        hold_until=now.mono + left_s if left_s else None,
        escalations=item.escalations,
        last_hold=None if item.last_hold is None else mono(item.last_hold),
    )
