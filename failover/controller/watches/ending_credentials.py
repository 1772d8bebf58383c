"""Finds the credentials in the policy that end soon: users' tokens and those of DNS providers."""

from collections.abc import Iterator
from datetime import date, datetime

from failover.controller.watches.cause import Cause
from failover.model.expiry import PAGES_BEFORE, Ending, ending, expiry
from failover.model.policy import Policy

TOLD_AFTER_ITS_END = PAGES_BEFORE


def ending_credentials(policy: Policy, now: datetime) -> Iterator[Cause]:
    """A user's token never pages. Two weeks after its end it no longer warns either: the end may have been meant."""
    for user in policy.users:
        if user.expires is not None and ending(left := user.expires - now) and -left < TOLD_AFTER_ITS_END:
            ends = "ended" if user.has_expired(now) else "ends"
            yield Cause(
                code="user-token-ends",
                subject=user.name,
                sentence=f"the token of user {user.name} {ends} on {user.expires:%Y-%m-%d at %H:%M} UTC",
                remedy="Set a later `expires` in that User, or remove the User, and push the policy.",
            )
    for zone in (one for one in policy.zones if one.credentials_expire):
        if level := ending(date.fromisoformat(zone.credentials_expire) - now.date()):
            yield Cause(
                code="zone-credentials-end",
                subject=zone.name,
                sentence=f"DNS zone {zone.name}: {expiry(zone.credentials_expire, now.date())[0]}",
                remedy="Without them no record can change. Give the controllers new ones, and set `credentialsExpire` to their end.",
                page=level is Ending.PAGES,
            )
