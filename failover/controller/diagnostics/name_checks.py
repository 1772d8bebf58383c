"""Checks that a failover could move the clients of each DNS name in the policy, for `validate --live` and `dns status`.

It could not if, for example, `shop.example.com` points to no cluster. A routing record (`member`) is one cluster's weighted,
latency or failover record. At Route 53 it should have a health check, so that traffic can also move while the API is down.
`held` is the record set that the zone contains now.
"""

import json
import re
from collections.abc import Iterator

from failover.controller.state.observed import zone_names
from failover.model.dns_names import absolute_name
from failover.model.errors import TargetError
from failover.model.inventory import PermissionProblem
from failover.model.members import Member
from failover.model.observation import ProbeKind
from failover.model.obstacles import ObstacleKind, ObstacleScope
from failover.model.owned_names import why_unwritable
from failover.model.policy import Application, Policy
from failover.model.ports import DNSZone
from failover.model.probe_options import ProbeOptions
from failover.model.records import CAPABILITIES, RecordSet, RecordType, ZoneState
from failover.model.served_records import with_possible_ipv6, with_served_records
from failover.model.zones import DNSName
from failover.planner.obstacles import describe_foreign_record

_CHECK_TYPES = {ProbeKind.HTTPS: "HTTPS", ProbeKind.HTTP: "HTTP"}


async def as_served_by(policy: Policy, zone: DNSZone) -> Policy:
    """Completes the policy with the zone's AAAA records. If the zone cannot be read, the caller's own read says why."""
    names, _ = zone_names(with_possible_ipv6(policy).applications, zone.name)
    if names == zone_names(policy.applications, zone.name)[0]:
        return policy
    try:
        return with_served_records(policy, {zone.name: await zone.read(names, ())})
    except TargetError:
        return policy


def name_problems(policy: Policy, state: ZoneState, *, private: bool) -> Iterator[PermissionProblem]:
    """Yield a problem for each DNS name that no run could move, and a warning for routing records without a health check."""
    for application in policy.applications:
        for name in (one for one in application.dns if one.zone == state.zone):
            held = state.find(absolute_name(name.name), name.record_type)
            if why := why_unwritable(name, held, state.find(absolute_name(name.name), RecordType.CNAME)):
                yield PermissionProblem(target=state.zone, sentence=why)
            elif held is not None and held.steered:
                yield from _missing_health_checks(policy, application, name, held, private=private)
            elif sentence := describe_foreign_record(policy.fleet, name, held):
                scope = ObstacleScope(kind=ObstacleKind.FOREIGN_RECORD, subject=absolute_name(name.name))
                yield PermissionProblem(target=state.zone, sentence=sentence, defeats=(scope,))


def _missing_health_checks(
    policy: Policy, application: Application, name: DNSName, held: RecordSet, *, private: bool
) -> Iterator[PermissionProblem]:
    if not CAPABILITIES[policy.zone(name.zone).provider].health_checked:
        return
    for member in held.members:
        if not member.foreign and not all(one.watched for one in member.records):
            remedy = (
                "Set `evaluate_target_health = true` in the record's alias block"
                if member.records[0].alias
                else "Give the record a health check that follows a CloudWatch alarm"
            )
            sentence = (
                f"{name.label}: routing record {member.records[0].identifier} of {member.value} has neither a "
                "health check nor EvaluateTargetHealth, so its traffic cannot fail over while Route 53's API is "
                f"unreachable. {remedy if private else 'Give it a health check:'}"
            )
            snippet = "" if private else _health_check_terraform(policy, application, name, member)
            yield PermissionProblem(target=name.zone, sentence=sentence, warning=True, snippet=snippet)


def _health_check_terraform(policy: Policy, application: Application, name: DNSName, member: Member) -> str:
    """Returns Terraform for a health check that tests the routing record's target as the probe does."""
    entry = next(one for one in policy.fleet.clusters if one.name == member.value)
    probe, record = application.data_probe or entry.data_probe, member.records[0]
    target, kind = record.targets[0].rstrip("."), _CHECK_TYPES.get(probe.probe, "TCP")
    if probe.options and probe.options != ProbeOptions(more_paths=probe.options.more_paths):
        kind = "TCP"  # Route 53 sends no headers, client certificate or gRPC
    by_name = record.alias or record.record_type == RecordType.CNAME
    fields: dict[str, object] = {
        "fqdn" if by_name else "ip_address": target,
        "type": kind,
        "port": probe.port,
    }
    fields |= {"resource_path": probe.path} if kind != "TCP" else {}
    fields |= {"request_interval": 10, "failure_threshold": 3}
    label = re.sub(r"\W", "_", f"check_{name.name}{member.value}")
    lines = (f"  {field:17} = {_hcl(value)}" for field, value in fields.items())
    return "\n".join(
        (
            f'resource "aws_route53_health_check" "{label}" {{',
            *lines,
            "}",
            f"# in the routing record's aws_route53_record: health_check_id = aws_route53_health_check.{label}.id",
        )
    )


def _hcl(value: object) -> str:
    """A literal in which Terraform interpolates nothing."""
    return json.dumps(value).replace("${", "$${").replace("%{", "%%{")
