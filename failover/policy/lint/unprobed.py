"""Builds the note that `failover validate` and `failover install` print about applications with a DNS name but no `probe`."""

from failover.model.policy import Policy


def unprobed_notes(policy: Policy) -> list[str]:
    """Returns at most one note, which lists the applications without a probe. Skips applications with `check: false`."""
    names = sorted(
        one.name for one in policy.applications if one.dns and one.checked and one.data_probe is None
    )
    if not names:
        return []
    note = (
        f"note: {', '.join(names)} {'has' if len(names) == 1 else 'have'} a DNS name but no `probe`, so vantages "
        "infer a check from each cluster's probe. Once an inferred check has passed for the first time, it can page "
        "you when client requests fail, but it moves traffic only in mode `auto` with adaptive traffic, and sees only `/`. "
        "Add a `probe` with the paths that clients use (docs/guides/checks.md)."
    )
    return [note]
