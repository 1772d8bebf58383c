"""Keeps etcd small and writable.

It deletes old journal entries from etcd; the controllers' local copies keep them. It also clears the NOSPACE alarm, with which
etcd blocks writes after reaching its storage quota.
"""

from failover.store.etcd.client import Client
from failover.store.etcd.keyspace import Keyspace, numbered_key
from failover.store.etcd.messages import delete, has_value, pb, put

ENTRIES_PER_TRIM = 20_000
"""Deleting many more keys in one transaction would delay the leader's heartbeat."""
DEACTIVATE, NOSPACE = 2, 1
BELOW_QUOTA = 0.98


async def trim(keys: Keyspace, leader: bytes, until: int) -> bool:
    """Deletes a batch of entries up to `until` if `leader` still leads. Returns whether any remain. Raises StoreError."""
    (before,) = await keys.read(keys.trimmed)
    point = max(int(before or 0), min(until, int(before or 0) + ENTRIES_PER_TRIM))
    operations = [put(keys.trimmed, b"%d" % point)]
    for folder, last in ((keys.journal, point), (keys.segments, min(point, until))):
        end = numbered_key(folder, last + 1)
        operations += [delete(folder, end), delete(keys.parts_name(folder), keys.parts_name(end))]
    outcome = await keys.client.txn(
        operations, guards=[has_value(keys.leader, leader), has_value(keys.trimmed, before)]
    )
    return not outcome.succeeded or point < until


async def clear_full_alarm(client: Client) -> bool:
    """Clears the NOSPACE alarm once every reachable etcd member is below its quota. Raises StoreError.

    A member that reports no quota is assumed to be below it: etcd raises the alarm again if the next write does not fit.
    """
    alarms = pb.Alarms.FromString(await client.alarm(pb.AlarmChange())).alarms
    full = [one for one in alarms if one.alarm == NOSPACE]
    if not full or any(0 < BELOW_QUOTA * one.quota_bytes <= one.used_bytes for one in await client.members()):
        return False
    for one in full:
        await client.alarm(pb.AlarmChange(action=DEACTIVATE, member_id=one.member_id, alarm=NOSPACE))
    return True
