"""Maintains the Prometheus gauges for the current state: conditions, verdicts, replicas, databases, drills and leadership.

A condition is one finding of `failover status`, such as a region that is down; events announce when it begins and ends. All
other values arrive together in a `FIGURES` event, with fields such as `ready:shop` for the ready replicas of `shop`.
"""

from prometheus_client import CollectorRegistry, Gauge

from failover.model.telemetry import BEGAN, ENDED, FIGURES, TelemetryEvent

DRILL_GAUGES = {
    "drill_success": (
        "drill_last_success_timestamp_seconds",
        "Unix time when the drill last passed; 0 if it has not passed in the last year",
        "drill",
    ),
    "drill_outcome": (
        "drill_last_outcome",
        "Latest outcome of each drill, given in the outcome label; the value is 1",
        "drill",
        "outcome",
    ),
    "rto_promised": (
        "rto_promised_seconds",
        "The application's recovery time objective (rto)",
        "application",
    ),
    "rto_measured": (
        "rto_measured_seconds",
        "The application's last measured recovery time, in seconds",
        "application",
        "source",
    ),
    "rto_predicted": (
        "rto_predicted_seconds",
        "Predicted time to detect an outage, which the measured recovery time does not include",
        "application",
        "source",
    ),
    "rpo_promised": (
        "rpo_promised_seconds",
        "The database's recovery point objective (rpo): how far a standby database may lag",
        "database",
    ),
    "rpo_measured": (
        "rpo_measured_seconds",
        "How far the standby database lagged when it was promoted",
        "database",
        "source",
    ),
}
"""The drill gauges: the metric name, help text and labels for each key of a `FIGURES` event."""
VOLUME_GAUGES = {
    "backup_safe_until": (
        "volume_safe_until_timestamp_seconds",
        "Recovery point: the standby can restore every write before this time; absent if it knows no backup",
        "application",
        "cluster",
        "workload",
    ),
    "backup_rpo": (
        "volume_rpo_seconds",
        "The workload's recovery point objective (rpo): how old its newest backup may be",
        "application",
        "workload",
    ),
}
SHARE_GAUGES = {
    "traffic": (
        "application_cluster_traffic_ratio",
        "The cluster's share of the application's traffic, by request rates or by DNS records; absent while unknown",
        "application",
        "cluster",
        "source",
    ),
    "failing": (
        "application_cluster_failing_ratio",
        "The share of the application's requests to this cluster that fail; absent while unknown",
        "application",
        "cluster",
    ),
}


def _labels(what: str, name: str) -> list[str]:
    """Splits a name into label values at slashes. An etcd member's name, a page's subject and a workload keep theirs."""
    if what in VOLUME_GAUGES:
        return name.split("/", len(VOLUME_GAUGES[what][2:]) - 1)
    return [name] if what == "quota" else name.split("/", 1 if what == "page" else -1)


class StateGauges:
    """Updates the gauges from condition and `FIGURES` events. Removes a series when its subject disappears."""

    def __init__(self, registry: CollectorRegistry) -> None:
        def gauge(name: str, about: str, *labels: str) -> Gauge:
            return Gauge(f"failover_{name}", about, labels, registry=registry)

        self._condition = gauge("condition", "1 for each active condition", "code", "subject", "severity")
        self._flags = {
            "acting": gauge("acting", "1 while this controller is the leader"),
            "leader_known": gauge(
                "leader_known", "1 while this controller is the leader, or knows of a leader"
            ),
        }
        self._verdict = gauge(
            "cluster_verdict",
            "Current health verdict of each cluster, given in the verdict label; the value is 1",
            "cluster",
            "verdict",
        )
        self._labelled = {
            "ready": gauge(
                "application_ready_replicas", "Ready replicas in clusters that serve clients", "application"
            ),
            "volume": gauge(
                "store_volume_used_ratio",
                "Fraction of the controller's storage volume that is in use",
                "controller",
            ),
            "quota": gauge(
                "store_quota_used_ratio",
                "Fraction of the etcd member's storage quota that is in use",
                "member",
            ),
            "page": gauge("page", "1 for each open page of an incident", "code", "subject"),
            "wanted": gauge("application_wanted_replicas", "Replicas that clients need", "application"),
            "service": gauge(
                "application_service",
                "Whether each application serves its clients, given in the state label; the value is 1",
                "application",
                "state",
            ),
            "cluster_service": gauge(
                "application_cluster_service",
                "Whether each application serves its clients in each cluster, given in the state label; the value is 1",
                "application",
                "cluster",
                "state",
            ),
            "suspension": gauge(
                "address_suspension",
                "State of each address that is suspended or waits for a suspension, given in the state label; the value is 1",
                "application",
                "cluster",
                "state",
            ),
            "writer": gauge(
                "database_writer",
                "1 if the database member reports that it is the primary (writer)",
                "database",
                "member",
            ),
            "safe_until": gauge(
                "database_safe_until_timestamp_seconds",
                "Recovery point: the standby database has every write that was acknowledged before this time",
                "database",
                "member",
            ),
            **{key: gauge(*words) for key, words in (DRILL_GAUGES | SHARE_GAUGES | VOLUME_GAUGES).items()},
        }
        self._severities: dict[tuple[str, str], str] = {}
        self._figures: dict[str, str] = {}

    def emit(self, event: TelemetryEvent) -> None:
        if event.name in (BEGAN, ENDED):
            told = dict(event.fields)
            key = (told["code"], told["subject"])
            if (before := self._severities.pop(key, None)) is not None:
                self._condition.remove(*key, before)
            if event.name == BEGAN:
                self._severities[key] = told["severity"]
                self._condition.labels(*key, told["severity"]).set(1)
        elif event.name == FIGURES:
            self._follow(dict(event.fields))

    def _follow(self, figures: dict[str, str]) -> None:
        """Set the gauges from a `FIGURES` event's fields, and remove the series that it no longer has."""
        for key, value in self._figures.items():
            what, _, name = key.partition(":")
            if what == "verdict" and figures.get(key) != value:
                self._verdict.remove(name, value)
            elif what in self._labelled and key not in figures:
                self._labelled[what].remove(*_labels(what, name))
        for key, value in figures.items():
            if self._figures.get(key) == value:
                continue
            what, _, name = key.partition(":")
            if what == "verdict":
                self._verdict.labels(name, value).set(1)
            else:
                (
                    self._labelled[what].labels(*_labels(what, name))
                    if what in self._labelled
                    else self._flags[what]
                ).set(float(value))
        self._figures = figures
