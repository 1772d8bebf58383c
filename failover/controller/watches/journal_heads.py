"""Detects a restored or replaced journal, by comparing it with the latest entry that each vantage remembers (invariant I28).

If a vantage has seen entry 900 but the journal ends at 850, changes stop until a person has reviewed the fleet.

Vantages receive the entry's number (`head`) and fingerprint (`mark`), with a `seal` (HMAC) that only a holder of this journal
can make. So a vantage cannot invent an entry, and one sealed mark is proof. Without a valid seal, for example after the journal
was replaced, two vantages are needed: a single token must not stop automation.
"""

import hashlib
import hmac
from collections.abc import Iterator
from functools import lru_cache

from failover.controller.state.context import Context
from failover.controller.watches.cause import Cause
from failover.model.ids import VantageName
from failover.model.observation import VantageReport
from failover.model.values import value_type

SEAL_LENGTH = 16
VANTAGES_NEEDED = 2


@value_type
class _Claim:
    """An entry that a vantage knows and this journal lacks. `holds`: describes what the journal has instead."""

    head: int
    holds: str


class JournalHeadWatch:
    """Compares this controller's journal with the latest entries that vantages report."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._claims: dict[VantageName, _Claim] = {}

    def mark(self) -> str:
        """Returns the fingerprint of the journal's latest entry with its HMAC, in the form that is sent to vantages."""
        context = self._context
        found = context.journal.marks.get(context.journal.head, "")
        return f"{found}.{_seal(context.journal.origin, context.journal.head, found)}" if found else ""

    def hear(self, report: VantageReport) -> None:
        """Requires a person's review if the journal lacks the entry that vantages remember. Only the leader can judge that."""
        context, head = self._context, report.journal_head
        self._claims.pop(report.vantage, None)
        mark, _, seal = report.journal_mark.partition(".")
        proven = bool(context.journal.origin) and hmac.compare_digest(
            seal.encode(), _seal(context.journal.origin, head, mark).encode()
        )
        if proven and head > context.proven_head:
            context.proven_head = head
        known = context.journal.marks.get(head)
        if head <= context.journal.head and (known is None or mark in ("", known)):
            return
        if (
            not context.leadership.acting(context.now())
            or head <= context.operator_state.doubt_resolved_at_head
        ):
            return
        holds = (
            f"no entry after {context.journal.head}"
            if head > context.journal.head
            else "a different entry with that number"
        )
        self._claims[report.vantage] = _Claim(head=head, holds=holds)
        if proven:
            self._require_review(f"vantage {report.vantage} has seen", head, holds)
        elif len(self._claims) >= self._vantages_needed():
            context.proven_head = max(context.proven_head, self._agreed_head())
            self._require_review(
                f"vantages {', '.join(sorted(self._claims))} have seen", self._agreed_head(), holds
            )

    def causes(self) -> Iterator[Cause]:
        """Yields a warning for each vantage that reports a missing entry without a valid seal or another vantage's support."""
        for name, claim in self._claims.items() if not self._context.doubt else ():
            yield Cause(
                code="vantage-claims",
                subject=name,
                sentence=f"vantage {name} claims to have seen journal entry {claim.head}, but this journal "
                f"has {claim.holds}. The journal may have been replaced, but no other vantage "
                "confirms the claim, so changes are still allowed",
                remedy="If the journal was not replaced, somebody else may be sending false reports "
                "with this vantage's token: give the vantage a new token.",
            )

    def _require_review(self, who: str, head: int, holds: str) -> None:
        self._context.require_operator_review(
            f"{who} journal entry {head}, but this journal has {holds}: the journal was restored "
            "or replaced; check what was lost, then run `failover resume`"
        )

    def _vantages_needed(self) -> int:
        """Returns how many vantages must back an unsealed claim: two, or one if only one runs outside the controllers."""
        return min(
            VANTAGES_NEEDED, sum(1 for item in self._context.policy.fleet.vantages if not item.controller)
        )

    def _agreed_head(self) -> int:
        """The highest entry that enough vantages claim, so that one cannot push it up."""
        heads = sorted((claim.head for claim in self._claims.values()), reverse=True)
        return heads[self._vantages_needed() - 1]


@lru_cache(maxsize=256)
def _seal(journal_origin: str, head: int, mark: str) -> str:
    """Returns the HMAC of a journal entry's fingerprint. Cached, because most vantage reports carry the same one."""
    return hmac.new(journal_origin.encode(), f"{head}.{mark}".encode(), hashlib.sha256).hexdigest()[
        :SEAL_LENGTH
    ]
