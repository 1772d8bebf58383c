"""Identifies who sent a command to the controller: a remote user, or someone on the controller's own machine.

A remote user's change is journaled with a *receipt*, an entry that holds the request's id and the controller's answer.
"""

import json
from typing import Any

from failover.model.issuer import SignedInIdentity
from failover.model.journal import Entry, RequestAnswered
from failover.model.user import User
from failover.model.values import replace, value_type


@value_type
class Caller:
    """The sender of a command.

    `user` is None on the controller's own machine, where every command is permitted. `brief` omits the plan from the answer.
    `unled` is true if no controller and no other command is running. `blank_receipt` is the receipt before its answer is filled
    in.
    """

    actor: str
    user: User | None = None
    brief: bool = False
    unled: bool = False
    blank_receipt: RequestAnswered | None = None
    reads_only: tuple[str, ...] = ()
    """The applications whose manifests the sender may read, by any of their grants; () for all."""
    identity: SignedInIdentity | None = None
    """Set if the sender has signed in at an Issuer."""

    @property
    def request_id(self) -> str:
        """Empty for a local command."""
        return self.blank_receipt.request if self.blank_receipt else ""

    def receipt(self, answer: dict[str, Any]) -> list[tuple[str, Entry]]:
        """Returns the receipt with `answer` filled in, to be journaled with the change. Empty for a local command."""
        return [("", replace(self.blank_receipt, answer=json.dumps(answer)))] if self.blank_receipt else []

    def confirms_plan(self, named_hash: str, plan_hash: str) -> bool:
        """Whether the request names this plan. Only a local command may leave out the hash."""
        return named_hash == plan_hash or (self.user is None and not named_hash)
