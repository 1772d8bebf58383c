"""Sinks for telemetry events: log lines and Prometheus metrics. They never raise and never block the caller.

The `controller` package decides which events exist and which of them page.
"""

from failover.telemetry.sinks import FanOutSink, LogSink, MetricsSink

__all__ = ["FanOutSink", "LogSink", "MetricsSink"]
