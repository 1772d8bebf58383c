"""Builds the temporary latency records with which a DNS selftest tries out a Route 53 zone. They exist only under the selftest's
own "scratch" DNS names; failover creates no other latency records.
"""

from typing import Any

from failover.model.errors import Rejected
from failover.model.records import RecordSet
from failover.model.scratch_names import is_scratch
from failover.model.zones import Zone

REGIONS = {
    "aws": ("eu-west-1", "ap-southeast-2"),
    "aws-cn": ("cn-north-1", "cn-northwest-1"),
    "aws-us-gov": ("us-gov-west-1", "us-gov-east-1"),
}
"""Two regions of each partition."""


def latency_items(zone: Zone, record_set: RecordSet, partition: str) -> tuple[Any, ...]:
    """Builds one latency record for each of the record set's two values. Raises Rejected for any name but a scratch name."""
    if not is_scratch(record_set.name, zone.apex):
        raise Rejected(
            f"zone {zone.name}: refusing to create latency records for {record_set.name}: a DNS "
            "selftest may create them only under its own temporary names",
            target=zone.name,
        )
    plain = {"Name": record_set.name, "Type": record_set.record_type.value, "TTL": record_set.ttl}
    return tuple(
        {**plain, "SetIdentifier": region, "Region": region, "ResourceRecords": [{"Value": value}]}
        for region, value in zip(REGIONS.get(partition, REGIONS["aws"]), record_set.values, strict=True)
    )
