"""Messages that explain why a DNS name is left unchanged: failover did not write the record (I14), or cannot write it."""

from collections.abc import Sequence

from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName, ZoneName
from failover.model.reasons import Refusal
from failover.model.records import RecordSet
from failover.model.zones import DNSName

LISTED_MAX = 5


def not_adopted(application: ApplicationName, zone: ZoneName, names: Sequence[str]) -> Refusal:
    """`names`: record sets that exist in a zone with `adopt: false`, each as `name type`."""
    listed = ", ".join(names[:LISTED_MAX])
    if len(names) > LISTED_MAX:
        listed += f" and {len(names) - LISTED_MAX} more"
    return Refusal(
        code="own-names",
        sentence=(
            f"zone {zone}: {listed} of {application} exists and was not written by failover (`adopt: false`); review and take "
            f"ownership with `failover dns adopt {zone}`"
        ),
        evidence=tuple(names),
        application=application,
        overridable=False,
    )


def why_unwritable(name: DNSName, held: RecordSet | None, cname: RecordSet | None) -> str:
    """Why no run can change a name, with the remedy; "" if one can. `held`: its record set; `cname`: a CNAME at that name."""
    why = held.unwritable if held is not None else ""
    if held is None and name.steered:
        why = "it has no records, and failover creates none for a steered name: create them, or correct the name"
    elif held is None and cname is not None:
        remedy = (
            "write `steer: true` for it"
            if cname.unwritable or cname.weights
            else "remove it, or publish a CNAME"
        )
        why = f"a CNAME stands in its place: {remedy}"
    if not why or why.startswith(absolute_name(name.name)):
        return why
    return f"{name.label} cannot be {'steered' if name.steered else 'changed'}: {why}"


def moved_by_others(application: str) -> str:
    """The warning for an application without DNS names."""
    return f"{application} has no `dns`, so only its replicas move: something else has to move its clients, if it has any"
