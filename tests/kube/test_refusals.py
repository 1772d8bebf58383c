"""Who refused a request: only a newer leader fences us off, and only a missing right asks for `failover rbac`.

The messages are those that a real kube-apiserver 1.36 gives.
"""

import json

import pytest

from failover.kube.connection.responses import (
    AdmissionUndecided,
    FenceUnreadable,
    Forbidden,
    MissingPermission,
    error_of_response,
)
from failover.kube.fence import FENCE_NAME, NEWER_EPOCH, NO_EPOCH
from failover.model.errors import FencedOff, LocalFault, Rejected, TargetError, Unavailable

WEB = 'deployments.apps "web" is forbidden: '
RIGHT = 'User "u" cannot patch resource "deployments/scale" in API group "apps" in the namespace "shop"'
FENCE_RIGHT = 'User "u" cannot patch resource "configmaps" in API group "" in the namespace "failover"'
POLICY = f"ValidatingAdmissionPolicy '{FENCE_NAME}' with binding '{FENCE_NAME}' denied request: "
OTHER_POLICY = (
    "ValidatingAdmissionPolicy 'sizes' with binding 'sizes' denied request: failed expression: x < 9"
)
NOT_SYNCED = (
    "failed to configure binding: paramKind kind `/v1, Kind=ConfigMap` not yet synced to use for admission"
)
WEBHOOK = 'admission webhook "sizes.example.com" denied the request: User "x" cannot get resource "more"'
AWAY = 'Internal error occurred: failed calling webhook "sizes.example.com": failed to call webhook: EOF'
QUOTA = "exceeded quota: few, requested: pods=1, used: pods=2, limited: pods=2"

REFUSALS: dict[str, tuple[int, str, type[TargetError]]] = {
    "a missing right": (403, WEB + RIGHT, MissingPermission),
    "a missing right to the fence": (
        403,
        f'configmaps "{FENCE_NAME}" is forbidden: {FENCE_RIGHT}',
        MissingPermission,
    ),
    "a newer leader": (422, WEB + POLICY + NEWER_EPOCH, FencedOff),
    "a newer leader, and a long name": (422, "x" * 400 + POLICY + NEWER_EPOCH, FencedOff),
    "a fence that cannot compare": (422, WEB + POLICY + "expression resulted in error", FenceUnreadable),
    "a manager without an epoch": (422, WEB + POLICY + NO_EPOCH, FenceUnreadable),
    "a fence that is not synced yet": (422, WEB + POLICY + NOT_SYNCED, AdmissionUndecided),
    "a server that has just started": (403, WEB + "not yet ready to handle request", AdmissionUndecided),
    "another policy": (422, WEB + OTHER_POLICY, Rejected),
    "a webhook": (403, WEBHOOK, Rejected),
    "a webhook with a status of its own": (500, WEBHOOK, Rejected),
    "a webhook that is away": (500, AWAY, AdmissionUndecided),
    "a quota": (403, f'pods "web" is forbidden: {QUOTA}', Rejected),
    "a proxy": (403, "no", Forbidden),
}


def error(status: int, message: str, *, write: bool) -> TargetError:
    body = json.dumps({"kind": "Status", "reason": "Forbidden", "message": message}).encode()
    return error_of_response("c", status, {}, body, write=write)


@pytest.mark.parametrize("who", REFUSALS)
def test_a_refused_write_says_who_refused(who: str) -> None:
    status, message, expected = REFUSALS[who]
    found = error(status, message, write=True)
    assert type(found) is expected
    assert ("failover rbac" in str(found)) == ("right" in who)


def test_a_refused_read_never_fences_us_off() -> None:
    for status, message, _ in REFUSALS.values():
        assert isinstance(error(status, message, write=False), LocalFault | Unavailable)


def test_what_a_webhook_says_stays_on_one_line() -> None:
    text = str(error(403, 'admission webhook "w" denied the request: a\n\x1b[2Jb' + "c" * 999, write=True))
    assert text.isprintable()
    assert len(text) < 400
