"""The settings of the machine that a kubelet or kube-proxy would change if the rig let them."""

from dataclasses import dataclass
from pathlib import Path

SYSCTLS = (
    *(
        "vm/overcommit_memory",
        "vm/panic_on_oom",
        "kernel/panic",
        "kernel/panic_on_oops",
        "kernel/keys/root_maxkeys",
    ),
    *("net/ipv4/ip_forward", "net/bridge/bridge-nf-call-iptables", "net/netfilter/nf_conntrack_max"),
)


@dataclass(frozen=True, kw_only=True)
class Machine:
    """`cgroups` and `mounts` hold only those that Kubernetes or containerd would make: other programs come and go."""

    sysctls: dict[str, str]
    cgroups: set[str]
    mounts: set[str]

    @classmethod
    def now(cls) -> Machine:
        files = [Path("/proc/sys", name) for name in SYSCTLS]
        cgroups = [*Path("/sys/fs/cgroup").glob("*"), *Path("/sys/fs/cgroup").glob("*/*")]
        mounts = [line.split()[4] for line in Path("/proc/self/mountinfo").read_text().splitlines()]
        return cls(
            sysctls={str(file): file.read_text() for file in files if file.exists()},
            cgroups={str(path) for path in cgroups if path.name.startswith(("kube", "k8s"))},
            mounts={
                place for place in mounts if "kubelet" in place or "containerd" in place or "/rig/" in place
            },
        )
