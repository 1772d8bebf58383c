"""`failover probe`: runs every probe once, from this machine or from the controller's."""

import asyncio

from failover.cli import render
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.named_folder import warn_if_unused
from failover.cli.policy_source import policy_of
from failover.cli.views.probe import write_probes
from failover.model import api
from failover.policy import load_directory


def probe_all(place: Place, output: render.Format) -> int:
    """Run the probes and print the results. Returns exit code 3 if a target does not answer."""
    if place.is_pushed and not place.named:
        warn_if_unused(place)
    if place.remote is not None and not place.named:
        found = command(place, api.PROBE, api.Nothing())
        render.print_message("the probes were sent from the controller's machine")
    else:
        from failover.controller.diagnostics.probe_round import probe_round

        found = asyncio.run(
            probe_round(load_directory(place.policies) if place.named else policy_of(place).policy)
        )
    return write_probes(found, output)
