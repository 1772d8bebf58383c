"""The phases of a run's report, and between which two moments each is measured."""

PHASES = {
    "detect_s": "first failure to confirmed verdict",
    "decide_s": "verdict to decision",
    "approval_s": "decision to a person's approval",
    "capacity_s": "decision to readiness of the replacement replicas",
    "dns_change_s": "decision to DNS change accepted",
    "dns_effective_s": "decision to DNS change served by every name server",
}


def early_dns_note(suspended_before_s: float | None) -> str:
    """Explains the DNS phases of a run whose addresses a suspension had already removed."""
    when = f" {suspended_before_s:.1f} s before the decision" if suspended_before_s else ""
    return f"A suspension made the DNS change{when}."
