"""How processes that only compute share the cores with labs and servers.

`python -m tests.priority COMMAND…` runs a command that gives way to all tests.

Linux switches between busy processes every few milliseconds, and each switch empties the core's caches. With three such
processes on a core, the same Python code takes a quarter more CPU. Longer time slices (Linux 6.12 and later) avoid that, and
a process that wakes up with a short slice still gets the core at once.
"""

import ctypes
import os
import platform
import struct
import sys

TESTS_NICENESS, COMMAND_NICENESS = 5, 12
"""Niceness of computing tests, and of a command that gives way to those too."""
SLICE_NS = 50_000_000
SCHED_SETATTR = {"x86_64": 314, "aarch64": 274}
"""The number of the system call, by machine. Neither Python nor Debian 12's glibc has a function for it."""
SCHED_ATTR = struct.Struct("IIQiIQQQ")
"""sched_setattr(2): size, policy, flags, nice, priority, runtime, deadline, period."""


def give_way(increment: int = TESTS_NICENESS) -> None:
    """Lower the priority of this process and its children, and ask for long time slices. A system may ignore that."""
    niceness = os.nice(increment)
    number = SCHED_SETATTR.get(platform.machine())
    if sys.platform == "linux" and number is not None:
        wanted = SCHED_ATTR.pack(SCHED_ATTR.size, os.SCHED_BATCH, 0, niceness, 0, SLICE_NS, 0, 0)
        ctypes.CDLL(None).syscall(number, 0, wanted, 0)


def main() -> None:
    """Lower the priority, then replace this process with the given command."""
    give_way(COMMAND_NICENESS)
    os.execvp(sys.argv[1], sys.argv[1:])


if __name__ == "__main__":
    main()
