"""Formats what a DNS name currently points to, for `failover status` and the live page."""

from failover.status.document import RecordRow


def answers_of(record: RecordRow) -> list[str]:
    """Returns a record's values, with each traffic share if weights or routing records apply: `north-1 70 %`, `west-1 standby`."""
    shares = record.get("shares")
    if not shares:
        return record["values"]
    idle = dict.fromkeys(record.get("standbys", ()), "standby")
    on = {value for value, weight in zip(record["values"], record.get("weights", ()), strict=False) if weight}
    return [
        f"{value} {f'{share} %' if share or (value in on and value not in idle) else idle.get(value, 'off')}"
        for value, share in shares.items()
    ]
