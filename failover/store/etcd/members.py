"""Replaces a member of etcd that is lost for good."""

import asyncio
from collections.abc import Mapping, Sequence

from failover.model.errors import NoQuorum, UsageError
from failover.store.address import EtcdAddress
from failover.store.etcd.client import Client
from failover.store.etcd.messages import pb

ATTEMPTS = 15
"""etcd adds no member until the others have been connected for five seconds."""


async def replace_member(
    address: EtcdAddress, lost: str, new: str, peers: Mapping[str, Sequence[str]]
) -> None:
    """Replaces the etcd member `lost` with `new`. Safe to repeat. `peers` gives each member's URLs afterwards.

    Raises StoreError, or UsageError if the lost member still serves.
    """
    client = Client(address)
    try:
        if any(one.name == lost and not one.trouble for one in await client.members()):
            raise UsageError(f"cannot replace etcd member {lost}: the member is still healthy")
        for left in reversed(range(ATTEMPTS)):
            try:
                return await _converge(client, lost, new, peers)
            except NoQuorum:
                if not left:
                    raise
                await asyncio.sleep(1)
    finally:
        await client.close()


async def _converge(client: Client, lost: str, new: str, peers: Mapping[str, Sequence[str]]) -> None:
    """Removes, updates and adds etcd members to match `peers`. A member that has never started has no name."""
    added = False
    for one in pb.Members.FromString(await client.manage("MemberList", pb.Empty())).members:
        if not one.name and sorted(one.peers) == sorted(peers[new]):
            added = True
        elif one.name in ("", lost, new):
            await client.manage("MemberRemove", pb.MemberChange(id=one.id))
        elif one.name in peers and sorted(one.peers) != sorted(peers[one.name]):
            await client.manage("MemberUpdate", pb.MemberChange(id=one.id, peers=peers[one.name]))
    if not added:
        await client.manage("MemberAdd", pb.NewMember(peers=peers[new]))
