"""Checks the `probe` of a cluster or an application."""

from collections.abc import Iterator

from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.fleet_document import Probe


def check_probe_port(item: Parsed, path: tuple[str | int, ...], probe: Probe) -> Iterator[Problem]:
    """Warns of a plain HTTP probe that uses the default port, which is that of HTTPS."""
    if probe.kind == "http" and "port" not in probe.model_fields_set:
        sentence = (
            f"has no `port`, so the probe sends plain HTTP to the default port {probe.port}: "
            "set `port: 80`, or the port that serves HTTP"
        )
        yield item.marked.problem(path, sentence, warning=True)
