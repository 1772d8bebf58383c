"""The limits of errors and latency within which a cluster's endpoint for clients (its data plane) counts as healthy."""

from failover.model.values import value_type


@value_type
class Objective:
    """Within `window_s` seconds, up to `errors_percent` of the probes may fail or take longer than `latency_ms`.

    A cluster that exceeds this limit is only DEGRADED; it does not count as down.
    """

    errors_percent: float = 7.0
    window_s: float = 60.0
    latency_ms: float | None = None
