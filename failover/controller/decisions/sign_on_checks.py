"""Refuses a policy push whose Issuers would lock people out. `policy rollback` could not undo such a push."""

from failover.model.errors import BadToken, Refused
from failover.model.issuer import SignedInIdentity, users_of
from failover.model.policy import Policy
from failover.model.reasons import Refusal


def require_own_access(after: Policy, identity: SignedInIdentity | None) -> None:
    """Raises Refused if the person or pipeline that has signed in could not correct its own push."""
    if identity is None:
        return
    try:
        # A shorter `session` only asks for a new sign-in, so time does not count here.
        may_push = any(user.owns_policy for user in users_of(identity, after.issuers, identity.signed_in_at))
    except BadToken:
        may_push = False
    if not may_push:
        sentence = (
            f"after this push, your own session as {identity.actor} could not push any more, so a mistake could lock "
            "everybody out. Add the new Issuer or grant first, sign in with it, and then remove the old one; or push "
            "with a static admin's token"
        )
        raise Refused([Refusal(code="locks-out", sentence=sentence)])


async def require_working_providers(before: Policy, after: Policy) -> None:
    """Raises Refused if a new or changed Issuer does not work. Other providers are not asked."""
    # The first policy has nobody to lock out, and must start without its provider.
    if not before.fleet.name or set(after.issuers) <= set(before.issuers):
        return
    from failover.controller.identity_providers import sign_in_faults

    faults = await sign_in_faults(after.issuers, before.issuers)
    if faults:
        raise Refused(
            [
                Refusal(code="locks-out", sentence=f"nobody could sign in at Issuer {name}: {fault}")
                for name, fault in faults.items()
            ]
        )
