"""Tunes malloc and the garbage collector, so that freed memory returns to the system and collections take little time."""

import gc
import sys

M_TRIM_THRESHOLD, M_MMAP_THRESHOLD, M_ARENA_MAX = -1, -3, -8
"""From glibc's malloc.h; mallopt(3)."""
MMAP_THRESHOLD_BYTES = 64 * 1024
"""Bytes from which a block is allocated outside the heap."""


def return_freed_memory() -> bool:
    """Allocate blocks of 64 KiB or more outside the heap (mmap), for the whole process. False without glibc: nothing was set.

    A block outside the heap returns to the system as soon as it is freed. Inside the heap it stays with the process while
    anything behind it is in use. By default glibc moves large blocks, such as the pages of a pod list, into the heap once the
    first one has been freed, and they stay allocated but unused. A fixed threshold turns that default off. One arena (heap) is
    enough, since one thread does nearly all the work.
    """
    if not sys.platform.startswith("linux"):
        return False
    import ctypes  # only long-running processes need it

    mallopt = getattr(ctypes.CDLL(None), "mallopt", None)
    if mallopt is None:
        return False
    return all(
        mallopt(option, value) == 1
        for option, value in (
            (M_MMAP_THRESHOLD, MMAP_THRESHOLD_BYTES),
            (M_TRIM_THRESHOLD, MMAP_THRESHOLD_BYTES),
            (M_ARENA_MAX, 1),
        )
    )


def collect_garbage_rarely() -> None:
    """Look for garbage less often than Python does by default: a controller holds many objects for long.

    With the steps of a deploy of 100,000 objects in memory, each full search takes a second, in which nothing else runs. A
    short command would spend a tenth of its time on garbage collection during its imports. The youngest objects are searched more
    often: every closed TLS connection is garbage, and freeing thousands at once holds up the event loop.
    """
    gc.set_threshold(10_000, 100, 50)
