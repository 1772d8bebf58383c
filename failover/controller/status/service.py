"""Writes each application's `ServiceHealth` into the status, and reads the starts of failures back for a new leader."""

from collections.abc import Mapping

from failover.controller.state.context import Context
from failover.controller.state.facts import Facts
from failover.controller.status.start_time import StableStartTime
from failover.health.checks.series import PAGE_AFTER_S
from failover.health.service.merge import trusting_checks
from failover.health.service.onset import inherited
from failover.model.ids import ApplicationName, ClusterName
from failover.model.service import FailureCause, ServiceHealth, ServiceState
from failover.model.time import Now
from failover.status.document import FailureRow, PlaceRow, Status
from failover.status.times import seconds_of

CHECK_WORDS = {
    ServiceState.SERVING: "passes",
    ServiceState.FAILING: "fails",
    ServiceState.UNVERIFIED: "unknown",
}
ROW_CAUSES: Mapping[FailureCause | None, str] = {
    FailureCause.CLUSTER_DOWN: "verdict",
    FailureCause.APPLICATION_DOWN: "verdict",
    FailureCause.NO_REPLICA: "no-replica",
    FailureCause.TOO_FEW_REPLICAS: "too-few-replicas",
    FailureCause.OLD_ANSWERS: "old-answers",
    FailureCause.TRAFFIC: "traffic",
}
"""The coarser causes of a `FailureRow`. All others are `check`."""


class ServiceRows:
    """Fills in the service state of the status's applications."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._starts: dict[float | None, StableStartTime] = {}

    def continue_from(self, stored: Status) -> None:
        """Takes over the start of each failure. A release that stored no incidents hands over its clocks this way too."""
        now = self._context.now()
        seen_at = now.mono - abs(now.wall.timestamp() - seconds_of(stored.get("at")))
        for row in stored.get("applications", ()):
            name, services = ApplicationName(row["name"]), self._context.services
            failures = (*row.get("failures", ()), *row.get("lacking_replicas", ()))
            for one in sorted(failures, key=lambda one: -seconds_of(one["since"])):
                since = now.mono - max(0.0, now.wall.timestamp() - seconds_of(one["since"]))
                shortage = one["cause"] == FailureCause.TOO_FEW_REPLICAS
                moved = one["cause"] == FailureCause.OLD_ANSWERS
                if onset := inherited(since, seen_at, now.mono, shortage=shortage, moved=moved):
                    services.inherit(name, ClusterName(one["cluster"]), onset)
                    if "incidents" not in stored and not moved:
                        services.resume(name, since, since + PAGE_AFTER_S, rang=one["lasting"])

    def add_to(self, status: Status, facts: Facts) -> None:
        now, values, clocks = self._context.now(), facts.health, facts.clocks
        onsets = (one.since_mono for health in values.values() for one in health.places.values())
        self._starts = {
            mono: self._starts.get(mono) or StableStartTime(Now(wall=now.wall_of(mono), mono=mono))
            for mono in (*onsets, *(one.since for one in clocks.values()))
            if mono is not None
        }
        series = [one.since for one in clocks.values() if len(one.outages) > 1]
        status["outage_series_since"] = self._starts[min(series)].text(now) if series else None
        for row in status["applications"]:
            assessed = values[name := ApplicationName(row["name"])]
            # Drift that still names failing clusters is not about counts, such as clients outside their writer's region.
            drift = (difference for difference in status["differences"] if difference["application"] == name)
            unseen = (
                {cluster for difference in drift for cluster in difference["failing"]}
                if assessed.failing
                else ()
            )
            health = trusting_checks(assessed, unless_in=unseen)
            if served := [cluster for cluster in assessed.failing if cluster not in health.failing]:
                row["lacking_replicas"] = [
                    self._failure_row(cluster, assessed.places[cluster], now) for cluster in served
                ]
            for place in row["clusters"]:
                self._fill_place(name, place, health.places[ClusterName(place["cluster"])], now)
            row["service"], row["service_reason"] = health.state.value, health.sentence
            row["failures"] = [self._failure_row(one, health.places[one], now) for one in health.failing]
            row["fails_everywhere"], row["awaits_evidence"] = health.everywhere, health.awaits_evidence
            row["failing_since"] = self._starts[clocks[name].since].text(now) if name in clocks else None
            row["checks_passed"] = self._context.checks.passes_of(name)

    def _fill_place(self, name: ApplicationName, place: PlaceRow, value: ServiceHealth, now: Now) -> None:
        place["check"] = CHECK_WORDS[value.check]
        place["service"] = value.state.value if value.expected else None
        place["service_reason"] = value.sentence
        if value.cause is not None:
            place["failure"] = {
                "cause": value.cause.value,
                "share": None if value.share is None else round(value.share, 3),
                "since": self._starts[value.since_mono].text(now),
                "evidence": value.strength.name.lower(),
                "outlier": value.outlier,
                "error": value.error,
            }
            probe = self._context.policy.application(name).data_probe
            probed = any(one.error and one.share == value.share for one in value.failures)
            if probed and probe and probe.options and probe.options.more_paths:
                place["failure"]["probe_paths"] = 1 + len(probe.options.more_paths)

    def _failure_row(self, cluster: ClusterName, value: ServiceHealth, now: Now) -> FailureRow:
        return FailureRow(
            cluster=cluster,
            cause=ROW_CAUSES.get(value.cause, "check"),
            sentence=value.sentence,
            since=self._starts[value.since_mono].text(now),
            lasting=value.lasting,
            pages=value.pages,
        )
