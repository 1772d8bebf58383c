"""Writes the controller's telemetry events to the log, and turns them into Prometheus metrics. A sink is a receiver of events.

A `FIGURES` event only carries the current values of gauges, so it is neither logged nor counted.
"""

import contextlib
from collections.abc import Sequence
from typing import Protocol

import structlog
from prometheus_client import CollectorRegistry, Counter, Gauge

from failover.model.telemetry import EVENT_NAMES, FIGURES, TelemetryEvent
from failover.status.table import PAGE_NAMES
from failover.telemetry.state_gauges import StateGauges

SURVIVABILITY = "survivability"
SURVIVES_PREFIX = "survives:"
"""A survivability event has a field `survives:DOMAIN` for each failure domain. These become metrics, and are too many to log."""
QUOTA, LEFT_PREFIX = "zone.quota", "left:"
"""The name of the event that reports a DNS provider's quotas. Each field `left:NAME` holds what remains of one quota."""
BLIND, BLIND_ENDED, LEADER_LOST = "blind", "blind.over", "leader.lost"
"""Events for the start and end of a monitoring gap, and for lost leadership, after which the new leader reports the gaps."""
UNKNOWN = "unknown"
SECRET_WORDS = ("token", "secret", "password", "key", "authorization")


class Sink(Protocol):
    """Takes events."""

    def emit(self, event: TelemetryEvent) -> None: ...


class FanOutSink:
    """Passes events on to several sinks."""

    def __init__(self, sinks: Sequence[Sink]) -> None:
        self._sinks = tuple(sinks)

    def emit(self, event: TelemetryEvent) -> None:
        """Pass the event to each sink in turn."""
        for sink in self._sinks:
            sink.emit(event)


class LogSink:
    """Writes one line per event to stderr, without fields whose name suggests a secret.

    A line that cannot be written is lost: a log on a full disk must not end the process.
    """

    def __init__(self, *, as_json: bool = False) -> None:
        import sys

        self._log = structlog.wrap_logger(
            structlog.PrintLogger(sys.stderr),
            processors=[
                structlog.processors.add_log_level,
                structlog.processors.JSONRenderer()
                if as_json
                else structlog.processors.KeyValueRenderer(key_order=["at", "level", "event"]),
            ],
        )

    def emit(self, event: TelemetryEvent) -> None:
        """Log an event that pages somebody as a warning, any other as information."""
        if event.name == FIGURES:
            return
        write = self._log.warning if event.page else self._log.info
        fields = {
            key: value
            for key, value in event.fields
            if not key.startswith(SURVIVES_PREFIX) and not any(word in key.lower() for word in SECRET_WORDS)
        }
        with contextlib.suppress(OSError):
            write(
                event.name, at=event.at.isoformat(timespec="milliseconds"), sentence=event.sentence, **fields
            )


class LazyGauge:
    """A gauge that appears with its first value: a 0 that was never measured would be misread."""

    def __init__(self, name: str, about: str, registry: CollectorRegistry) -> None:
        self._gauge = Gauge(name, about, registry=None)
        self._registry = registry
        self._known = False

    def set(self, value: float) -> None:
        """Set the value, and publish the gauge if it is the first one."""
        self._gauge.set(value)
        if not self._known:
            self._registry.register(self._gauge)
            self._known = True


class MetricsSink:
    """Metrics of the events, in a registry of their own."""

    def __init__(self) -> None:
        self.registry = CollectorRegistry()
        self._events = Counter("failover_events", "Events by name", ["name"], registry=self.registry)
        self._pages = Counter(
            "failover_pages", "Events that should page the on-call operator", ["name"], registry=self.registry
        )
        for counter, names in ((self._events, EVENT_NAMES), (self._pages, PAGE_NAMES)):
            for name in names:
                counter.labels(name)
        self._state = StateGauges(self.registry)
        self._survives = Gauge(
            "failover_survives",
            "1 if the fleet would fully survive the loss of the domain, 0 if not; absent if the outcome is unknown",
            ["domain"],
            registry=self.registry,
        )
        self._unknown = Gauge(
            "failover_survives_unknown",
            "1 if it is unknown whether the fleet would survive the loss of the failure domain, "
            "solely because a cluster in the domain has not been read recently",
            ["domain"],
            registry=self.registry,
        )
        self._broken = LazyGauge(
            "failover_promises_broken",
            "Number of `survives` objectives in the policy that would be missed if "
            "a failure domain, such as a region, were lost",
            self.registry,
        )
        self._unshown = LazyGauge(
            "failover_promises_unshown",
            "Number of `survives` objectives in the policy whose survivability check was inconclusive",
            self.registry,
        )
        self._headroom = LazyGauge(
            "failover_survivability_headroom_percent",
            "Spare capacity of the scarcest resource after the worst-case loss of one failure domain, in percent",
            self.registry,
        )
        self._asked = LazyGauge(
            "failover_survivability_timestamp_seconds",
            "Unix time of the last survivability check",
            self.registry,
        )
        self._left = Gauge(
            "failover_dns_quota_left",
            "Remaining quota at a DNS zone's provider; absent if the provider has no quota or could not be queried",
            ["zone", "what"],
            registry=self.registry,
        )
        self._blind = Gauge(
            "failover_blind",
            "1 for each current monitoring gap; failover cannot fully protect the resource named in the subject label",
            ["code", "subject"],
            registry=self.registry,
        )
        self._counted: dict[str, frozenset[str]] = {}
        self._last = LazyGauge(
            "failover_last_event_timestamp_seconds", "Unix time of the last event", self.registry
        )

    def emit(self, event: TelemetryEvent) -> None:
        """Update the metrics."""
        self._state.emit(event)
        if event.name == FIGURES:
            return
        self._events.labels(event.name).inc()
        if event.page:
            self._pages.labels(event.counts_as or event.name).inc()
        self._last.set(event.at.timestamp())
        if event.name == SURVIVABILITY:
            self._update_survivability(event)
        elif event.name == QUOTA:
            self._update_quotas(event)
        elif event.name == BLIND:
            self._blind.labels(**dict(event.fields)).set(1)
        elif event.name == BLIND_ENDED:
            told = dict(event.fields)
            self._blind.remove(told["code"], told["subject"])
        elif event.name == LEADER_LOST:
            self._blind.clear()

    def _update_quotas(self, event: TelemetryEvent) -> None:
        """One gauge for each quota of a zone. A quota that the event no longer has is removed."""
        told = dict(event.fields)
        zone = told["zone"]
        left = {
            key.removeprefix(LEFT_PREFIX): value for key, value in told.items() if key.startswith(LEFT_PREFIX)
        }
        for what in self._counted.get(zone, frozenset()) - set(left):
            self._left.remove(zone, what)
        for what, value in left.items():
            self._left.labels(zone, what).set(float(value))
        self._counted[zone] = frozenset(left)

    def _update_survivability(self, event: TelemetryEvent) -> None:
        """One gauge for each domain: would the fleet survive its loss now? Domains that are gone from the fleet are
        removed.
        """
        self._survives.clear()
        self._unknown.clear()
        for key, value in event.fields:
            if key.startswith(SURVIVES_PREFIX):
                domain = key.removeprefix(SURVIVES_PREFIX)
                if value == UNKNOWN:
                    self._unknown.labels(domain).set(1)
                else:
                    self._survives.labels(domain).set(int(value))
        told = dict(event.fields)
        self._broken.set(float(told["broken"]))
        self._unshown.set(float(told["unshown"]))
        self._headroom.set(float(told["headroom_percent"]))
        self._asked.set(event.at.timestamp())
