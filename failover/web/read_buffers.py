"""The size of the buffers with which asyncio reads from sockets."""

from asyncio import selector_events, sslproto

READ_BYTES = 32 * 1024
"""Two TLS records of the largest size, and small enough for the heap."""


def use_small_read_buffers() -> None:
    """Make every connection of this process read 32 KiB at a time.

    asyncio takes 256 KiB for each TLS connection, and as much again for each read. Every probe opens a connection, and the
    system maps and clears those pages each time: a tenth of a vantage's CPU. asyncio has no option for the size, so this sets
    its class attributes. A Python without them is only slower.
    """
    for module, name in ((sslproto, "SSLProtocol"), (selector_events, "_SelectorSocketTransport")):
        if hasattr(module, name):
            getattr(module, name).max_size = READ_BYTES
