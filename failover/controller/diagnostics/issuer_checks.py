"""Asks the identity providers, for `validate --live`."""

from collections.abc import Sequence
from typing import Any

from failover.model.codec import to_plain
from failover.model.inventory import PermissionProblem
from failover.model.issuer import Issuer


async def check_issuers(issuers: Sequence[Issuer], accepted: Sequence[Issuer]) -> list[dict[str, Any]]:
    """Returns a problem for each Issuer that a push would be refused for. `accepted`: the Issuers in force.

    An unchanged provider that is down gives only a warning, so that it stops no pipeline.
    """
    if not issuers:
        return []
    from failover.controller.identity_providers import sign_in_faults

    refused = await sign_in_faults(issuers, accepted)
    down = await sign_in_faults([issuer for issuer in issuers if issuer.name not in refused], ())
    return [
        to_plain(PermissionProblem(target=f"Issuer {name}", sentence=fault, warning=name in down))
        for name, fault in (refused | down).items()
    ]
