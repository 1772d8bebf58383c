"""Writes and parses the log lines in which the lab's name servers record that they refused a former leader's DNS change.

Each zone has a "fence": a TXT record with the leader's epoch, a number that grows with each new leader. A change from epoch 7
is refused once the fence says 8. Scenarios use the servers' own log to prove the refusal, independently of the controller.
"""

import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from failover.model.records import FenceRecord

FENCE_PREFIX = "_failover-fence."

OnRefused = Callable[[str, str, str], None]
"""Called with the server's answer, the fence in the refused change, and the present fence."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FenceRefusal:
    """A refused change. `sent`: its fence. `current`: the zone's present fence, None if there is none."""

    provider: str
    answer: str
    sent: FenceRecord
    current: FenceRecord | None


def ignore_refusal(answer: str, sent: str, current: str) -> None:
    """Do nothing with a refusal."""
    del answer, sent, current


def refusal_line(provider: str, answer: str, sent: str, current: str) -> str:
    """Format a refusal as a JSON log line. The key `refused` holds the server's answer."""
    return json.dumps({"refused": answer, "provider": provider, "sent": sent, "stands": current})


def refusals_in(log: str) -> list[FenceRefusal]:
    """Read the refusals from a log, in order. Other lines, and changes without a valid fence record, are skipped."""
    found = []
    for line in log.splitlines():
        if not line.startswith('{"refused"'):
            continue
        line_data = json.loads(line)
        try:
            sent = FenceRecord.parse(line_data["sent"])
            current = FenceRecord.parse(line_data["stands"]) if line_data["stands"] else None
        except ValueError:
            continue
        found.append(
            FenceRefusal(
                provider=line_data["provider"], answer=line_data["refused"], sent=sent, current=current
            )
        )
    return found


def fence_text(values: Iterable[str]) -> str:
    """The text of a TXT record set, without quotes; "" for none."""
    return " ".join(values).replace('" "', "").replace('"', "")
