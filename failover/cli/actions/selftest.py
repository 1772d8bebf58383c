"""Implements `failover dns selftest`, which checks that a zone's provider behaves as failover assumes.

In a DNS zone, the test creates and deletes test records. A global load balancer or routing control (`switch`) has no test
records. Some are tested by writing their current state back (`restates`), which could undo a concurrent change. The user must
confirm either kind of write. The test runs in this process or in the controller.
"""

from functools import partial

from failover.cli import exit_codes, render
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.named_folder import warn_if_unused
from failover.cli.policy_source import policy_of
from failover.cli.run_plan import confirm
from failover.cli.views.selftest import write_selftest
from failover.cli.zone_requests import ask_zone, local_document, may_have_leader
from failover.controller.diagnostics.zone_checks import chosen_zones
from failover.controller.diagnostics.zone_selftest import selftest
from failover.dnszones.switches.zone import vendor_of
from failover.model import api
from failover.model.records import CAPABILITIES
from failover.model.scratch_names import scratch_root


def run_selftest(place: Place, zone: str, *, yes: bool, output: render.Format) -> int:
    """Run the selftest. Returns exit code 3 if an assumption about the provider fails or cannot be checked."""
    (entry,) = chosen_zones(policy_of(place).policy, [zone])
    switch = CAPABILITIES[entry.provider].switch
    restates = switch and vendor_of(entry).restates
    if restates:
        render.print_message(
            f"zone {zone}: to test write access, the selftest writes {vendor_of(entry).touched}. That write "
            "would undo a manual change made at the same "
            f"moment{', and an ARC safety rule may refuse other changes during its wait period' * (entry.provider == 'arc')}."
        )
    elif not switch:
        render.print_message(
            f"zone {zone}: the selftest creates, changes and deletes test records below "
            f"{scratch_root(entry.apex)} at {entry.provider}. It changes no other records. It waits "
            "three times for the name servers, which may take minutes."
        )
    if restates or not switch:
        confirm(place, zone, yes=yes, what="begin the selftest")
    here = partial(selftest, zone=zone, tell=render.print_message, documents=partial(local_document, place))
    try:
        if restates and place.remote is None and may_have_leader(place):
            # Only the leader can keep this write apart from its own changes.
            warn_if_unused(place)
            found = command(place, api.ZONE_SELFTEST, api.OfZone(zone=zone))
        else:
            found = ask_zone(place, api.ZONE_SELFTEST, api.OfZone(zone=zone), here)
    except KeyboardInterrupt:
        goes_on = (
            "if the selftest has already started, the controller will finish it and remove the test records"
            if place.remote and not switch
            else ""
        )
        raise Stop(exit_codes.INTERRUPTED, goes_on) from None
    return write_selftest(zone, found, output)
