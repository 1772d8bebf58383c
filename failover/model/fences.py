"""Decides from a DNS zone's fence record whether this controller may change an application's DNS records.

The fence is a TXT record that names the failover installation (`owner`), the controller that wrote it (`holder`), and that
controller's leadership number (`epoch`). For example, a fence at epoch 8 forbids changes by the former leader of epoch 7.
"""

from failover.model.records import FenceRecord

UNREADABLE_OWNER = "unreadable"
"""The owner reported for a fence record that failover did not write or that was tampered with. Such a record blocks every change."""


def fence_text(fence: FenceRecord | None) -> str:
    """Return the fence's text in the zone, or "" if there is no fence. For an unreadable fence, return the text that was found."""
    if fence is None:
        return ""
    return fence.plan if fence.owner == UNREADABLE_OWNER else fence.text


def why_fenced_off(found: FenceRecord, own: FenceRecord) -> str:
    """Return why the fence `found` in the zone forbids changes, or "" if it allows them. `own` is the fence that this
    controller would write.
    """
    if found.owner == UNREADABLE_OWNER:
        return f"the fence record, a TXT record that blocks changes by former leaders, cannot be read: {found.plan}"
    mine = FenceRecord.parse(own.text)  # as the zone would give it back
    if found.owner != mine.owner:
        return (
            "another failover installation manages these DNS records: the TXT fence "
            f"record belongs to {found.owner}, not to {mine.owner}"
        )
    if found.epoch > mine.epoch:
        return (
            f"a newer leader has taken over these DNS records: controller {found.holder} wrote epoch {found.epoch} "
            f"to the TXT fence record, and this controller has the older epoch {mine.epoch}"
        )
    if found.epoch == mine.epoch and found.holder != mine.holder:
        return (
            "two controllers claim the same leadership epoch: the TXT fence record shows that another "
            f"controller, {found.holder}, has the same epoch {mine.epoch} as this controller"
        )
    return ""
