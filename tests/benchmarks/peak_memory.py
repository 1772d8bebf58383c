"""The highest resident memory of a process. Linux passes `ru_maxrss` on to a child, so it would include earlier benchmarks.

`python -m tests.benchmarks.peak_memory COMMAND …` runs a command from this small process, and prints its seconds and MiB.
"""

import re
import resource
import subprocess
import sys
import time
from pathlib import Path


def peak_mib() -> float:
    """Of this process alone."""
    (kib,) = re.findall(r"VmHWM:\s+(\d+) kB", Path("/proc/self/status").read_text())
    return int(kib) / 1024


def cost_of(*command: str) -> tuple[float, float]:
    """(seconds, MiB). Raises CalledProcessError if the command fails."""
    seconds, mib = subprocess.check_output([sys.executable, "-m", __name__, *command]).split()
    return float(seconds), float(mib)


if __name__ == "__main__":
    began = time.monotonic()
    subprocess.run(sys.argv[1:], stdout=subprocess.DEVNULL, check=True)
    print(time.monotonic() - began, resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss / 1024)
