"""The health and disk usage of one server (`member`) of the etcd cluster in which the controllers store their state.

`LEFT_BEHIND` is the message of a controller that still uses etcd after `failover store detach` has made another controller
continue alone, on its local copy of the store.
"""

from failover.model.values import value_type

LEFT_BEHIND = "this controller was left behind by `failover store detach`: a fence carries the epoch of the detached one. Leave it running: `failover store attach` brings the detached store back to etcd"


@value_type
class StoreMember:
    """One etcd member. `voters`: the voting members of its cluster. `trouble`: why it does not serve; "" if it does.
    `quota_bytes`: 0 if unknown.

    `error`: gRPC's original text behind `trouble`, for logs and JSON only.
    """

    address: str
    name: str = ""
    leads: bool = False
    voters: int = 0
    used_bytes: int = 0
    """The size of its database file."""
    in_use_bytes: int = 0
    """That size without free pages; 0 if unknown."""
    quota_bytes: int = 0
    trouble: str = ""
    error: str = ""
