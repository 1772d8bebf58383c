"""Asks all vantages to check an endpoint at once, when there is a sign that it has died. The vantages still decide.

Every controller does this for its own vantage and for those that report to it, because the leader may have died too.
"""

from collections.abc import Collection, Mapping

from failover.controller.state.context import Context
from failover.health.endpoints.fleet import EndpointKey
from failover.model.ids import ApplicationName, ClusterName, VantageName
from failover.model.rechecks import RECHECKED_MAX, Look, WatchSign

OFFERED_S = 3.0
"""A look is repeated in receipts for this long. Vantages report at least once a second."""
VANTAGE_SILENT_S, MISSED_NOTES = 2.5, 4
"""A vantage is silent after this time. One in a controller is silent after missing this many notes, which come more often."""
PEERS_MAX = 2


class Looks:
    """`offered`: the looks of the last seconds."""

    def __init__(self, context: Context, notes_every_s: float) -> None:
        self._context, self._peer_silent_s = context, MISSED_NOTES * notes_every_s
        self._ordered: dict[EndpointKey, tuple[float, Look]] = {}
        self._count = 0
        self._silent: set[VantageName] = set()
        self._dead: set[EndpointKey] = set()

    @property
    def offered(self) -> tuple[Look, ...]:
        oldest = self._context.now().mono - OFFERED_S
        self._ordered = {key: entry for key, entry in self._ordered.items() if entry[0] >= oldest}
        return tuple(look for _, look in self._ordered.values())

    def order(self, cluster: str, application: str = "") -> None:
        """An application's look includes its cluster's probe. Vantages recheck only a few applications at a time."""
        if not application or len(self._ordered) < 2 * RECHECKED_MAX:
            self._count += 1
            name = f"{self._context.ports.identity.holder}/{self._count}"
            look = Look(id=name, cluster=cluster, application=application)
            self._ordered[cluster, application] = (self._context.now().mono, look)

    def note_sign(self, cluster: ClusterName, sign: WatchSign) -> None:
        if sign.workload is None:
            self.order(cluster)
            return
        for application in self._context.policy.applications:
            if sign.workload in application.workloads_at(cluster):
                self.order(cluster, application.name)
                if sign.last_one_failed:
                    self._context.checks.logs.note_emptied(
                        (cluster, application.name), self._context.now().mono
                    )

    def keep_up(self, heard_mono: Mapping[VantageName, float]) -> None:
        """`heard_mono`: when each vantage last reported, directly or in its controller's note."""
        self._follow_silence(heard_mono)
        self._follow_deaths(self._context.checks.logs.all_dead(self._context.now().mono))

    def _follow_silence(self, heard_mono: Mapping[VantageName, float]) -> None:
        """A vantage that falls silent may have died with its region."""
        fleet, now = self._context.policy.fleet, self._context.now().mono
        for vantage in fleet.vantages:
            limit_s = self._peer_silent_s if vantage.controller else VANTAGE_SILENT_S
            if now - heard_mono.get(vantage.name, now) <= limit_s:
                self._silent.discard(vantage.name)
            elif vantage.name not in self._silent:
                self._silent.add(vantage.name)
                for cluster in fleet.clusters:
                    if cluster.region == vantage.region:
                        self.order(cluster.name)

    def _follow_deaths(self, dead: Collection[EndpointKey]) -> None:
        """A dead address leaves only once another cluster has passed, which would otherwise wait for the next probe."""
        known, self._dead = self._dead, set(dead)
        for cluster, application in sorted(self._dead - known):
            if application and (cluster, "") in dead:
                continue
            peers: Collection[str] = self._context.policy.fleet.region_of
            if application:
                peers = self._context.checks.duty(ApplicationName(application)).serving
            for peer in [name for name in sorted(peers) if (name, application) not in dead][:PEERS_MAX]:
                self.order(peer, application)
