"""Checks whether a local process is still alive, by boot id, pid namespace and start time.

A pid alone is not enough, because pids are reused and mean nothing on another machine.
"""

import os
from pathlib import Path

_PROC = Path("/proc")


def boot_id() -> str:
    """Returns this machine's boot id, or its host name if the kernel provides no boot id."""
    try:
        return (_PROC / "sys/kernel/random/boot_id").read_text().strip()
    except OSError:
        return f"host-{os.uname().nodename}"


def identity(process: int) -> str:
    """Returns `<pid namespace>/<start time in ticks since boot>`, or "" if the process or that information is missing.

    The namespace is needed because two containers on one machine share a boot id but cannot see each other's processes.
    """
    space, ticks = _pid_namespace(), _start_ticks(process)
    return f"{space}/{ticks}" if space and ticks else ""


def provably_gone(boot: str, process: int, recorded: str) -> bool:
    """Whether a process has certainly ended. Always False for a process of another boot or pid namespace.

    `recorded`: the result of `identity` while the process was alive.
    """
    space, _, ticks = recorded.partition("/")
    if boot != boot_id() or not ticks or space != _pid_namespace():
        return False
    return _start_ticks(process) != ticks


def _pid_namespace() -> str:
    try:
        return (_PROC / "self/ns/pid").readlink().name
    except OSError:
        return ""


def _start_ticks(process: int) -> str:
    """Field 22 of /proc/PID/stat; "" for a process that is not there, or is only waiting to be reaped."""
    try:
        text = (_PROC / str(process) / "stat").read_text()
    except OSError:
        return ""
    fields = text.rpartition(")")[2].split()
    return fields[19] if len(fields) > 19 and fields[0] not in ("Z", "X") else ""
