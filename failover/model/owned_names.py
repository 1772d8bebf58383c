"""Messages that explain why a DNS name is left unchanged: failover did not write the record (I14), or cannot write it."""

from collections.abc import Sequence

from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName, ZoneName
from failover.model.reasons import Refusal
from failover.model.records import RecordSet
from failover.model.zones import DNSName

LISTED_MAX = 5


def not_adopted_refusal(application: ApplicationName, zone: ZoneName, names: Sequence[str]) -> Refusal:
    """Build the refusal for record sets that exist in a zone with `adopt: false`. `names`: each as `name type`."""
    listed = ", ".join(names[:LISTED_MAX])
    if len(names) > LISTED_MAX:
        listed += f" and {len(names) - LISTED_MAX} more"
    return Refusal(
        code="own-names",
        sentence=(
            f"zone {zone}: DNS records of {application} ({listed}) already exist and were not written by failover "
            f"(`adopt: false`); review and take ownership with `failover dns adopt {zone}`"
        ),
        evidence=tuple(names),
        application=application,
        overridable=False,
    )


def why_unwritable(name: DNSName, held: RecordSet | None, cname: RecordSet | None) -> str:
    """Return why no run can change a DNS name, with the remedy; "" if runs can. `held`: its record set; `cname`: a CNAME at that
    name.
    """
    why = held.unwritable if held is not None else ""
    if held is None and name.steered:
        why = (
            "the DNS name has no records, and with `steer: true` failover only adjusts existing records: "
            "create the routing records, or correct the DNS name in the policy"
        )
    elif held is None and cname is not None:
        remedy = (
            "set `steer: true` for this DNS name in the policy"
            if cname.unwritable or cname.weights
            else "remove that CNAME, or change the policy to publish a CNAME"
        )
        why = f"a CNAME record already exists at this DNS name: {remedy}"
    if not why or why.startswith(absolute_name(name.name)):
        return why
    return f"{name.label} cannot be {'steered' if name.steered else 'changed'}: {why}"


def no_dns_warning(application: str) -> str:
    """The warning for an application without DNS names."""
    return (
        f"{application} has no `dns` in the policy, so only its replicas move: if the "
        "application has clients, another tool must move their traffic"
    )
