"""After a reinstall, lets the user review the fleet, unblock changes and adopt the earlier installation's DNS records.

A new controller that finds an earlier installation's changes cannot trust its own journal, so it blocks changes; the status
gives the reason under `doubt`. To adopt a record is to start managing it, without changing its values.
"""

from collections.abc import Iterable, Mapping

from failover.cli import exit_codes, render
from failover.cli.actions.status import read_status
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.run_plan import confirm, move, plan_only
from failover.cli.views.plan import Row
from failover.model import api

REASON = "failover install: adopts an earlier installation"


def offer_adoption(remote: Place, *, adopt: bool, yes: bool) -> int:
    """Show the review, and adopt the records if the user agrees. Returns the exit code.

    `yes` alone adopts nothing, because it confirms only the installation. Raises Stop.
    """
    status = read_status(remote)
    if not (status["doubt"] or adopt):
        return exit_codes.DONE
    if status["doubt"] and (status["runs"] or status["pause"] or status["freeze"]):
        render.paragraph(
            "Changes are blocked because the journal is unverified: it may not match the fleet. `install` "
            "adopts no DNS records, because this installation already has runs, or its automation is paused or "
            "frozen. Review `failover status`, then type `failover resume`."
        )
        return exit_codes.PARTIAL if adopt else exit_codes.DONE
    plans = {zone["name"]: plan_only(remote, _adoption_request(zone["name"])) for zone in status["zones"]}
    pending = {zone: one for zone, one in plans.items() if not one["empty"] or _skip_reasons(one)}
    _show_review(status["doubt"], pending)
    if not (adopt or (not yes and _is_confirmed(remote, status["fleet"]))):
        _show_commands(
            "Nothing fails over until you repeat this command with --adopt, or type:", pending, resume=True
        )
        return exit_codes.DONE
    if status["doubt"]:
        command(remote, api.RESUME, api.OnTarget(target="", reason=REASON))
        render.line("Changes are no longer blocked.")
    if failed := [zone for zone in pending if not _adopt(remote, zone)]:
        _show_commands("failover is installed, but some DNS records were not adopted. To try again:", failed)
    return exit_codes.PARTIAL if failed else exit_codes.DONE


def _adoption_request(zone: str) -> api.Planning:
    return api.Planning(kind="adoption", domain=zone, reason=REASON)


def _skip_reasons(answer: Row) -> list[str]:
    return [part["left_out"]["sentence"] for part in answer["plan"]["applications"] if part["left_out"]]


def _show_review(doubt: str, plans: Mapping[str, Row]) -> None:
    if doubt:
        render.line()
        render.paragraph(
            "An earlier installation has made changes in this fleet, so changes are blocked until you "
            "have reviewed the fleet. Check that no controller of that installation still runs, and "
            "that the replicas and DNS records are as you want them."
        )
    for zone, answer in plans.items():
        render.line(f"DNS records to adopt unchanged in zone {zone}:")
        for part in answer["plan"]["applications"]:
            for record in (change["after"] for change in part["records"]):
                values = ", ".join(record["values"])
                render.paragraph(
                    f"{part['application']}: {record['name']} {record['record_type']} {values}", indent="  "
                )
        for sentence in _skip_reasons(answer):
            render.paragraph(sentence, indent="  ")
    if doubt:
        render.paragraph(
            "If that installation deployed manifests, `failover deploy --adopt` adopts their objects afterwards."
        )


def _is_confirmed(remote: Place, fleet: str) -> bool:
    try:
        confirm(remote, fleet, yes=False, what="allow changes and adopt the DNS records")
    except Stop:
        return False
    return True


def _adopt(remote: Place, zone: str) -> bool:
    try:
        return move(remote, _adoption_request(zone), yes=True) == exit_codes.DONE
    except Stop as stop:
        if stop.code == exit_codes.INTERRUPTED:
            raise
        render.print_message(stop.sentence)
        return False


def _show_commands(title: str, zones: Iterable[str], *, resume: bool = False) -> None:
    render.paragraph(title)
    for words in (*(["resume"] if resume else []), *(f"dns adopt {zone}" for zone in zones)):
        render.command(f"failover {words}", indent="  ")
