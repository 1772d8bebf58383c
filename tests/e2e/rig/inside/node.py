"""One region: a node with a control plane, in mount, pid, net, uts and ipc namespaces of its own.

    node.py FOLDER NAME NUMBER

Its disk is FOLDER, so a region that was killed starts again with its objects, images and volumes.
"""

import json
import os
import socket
import subprocess
import sys
from pathlib import Path

from tests.e2e.rig.addresses import HUB, REGISTRY, balancer_addresses, node_address, pod_network
from tests.e2e.rig.inside.cloud import Cloud
from tests.e2e.rig.inside.processes import RESTART_API_SERVER, run, start, start_restartable
from tests.e2e.rig.waiting import until

REGISTRIES = ("registry.example", "gcr.io", "docker.io")
"""All these names lead to the rig's own registry."""
CONTAINERD = """version = 2
disabled_plugins = [
  "io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.zfs", "io.containerd.snapshotter.v1.devmapper",
]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "registry.example/pause:1"
  disable_cgroup = true
  disable_apparmor = true
  disable_hugetlb_controller = true
  restrict_oom_score_adj = true
  cni = {{bin_dir = "{plugins}", conf_dir = "{folder}/cni"}}
  registry = {{config_path = "{folder}/hosts"}}
# A keyring for each container would limit all rigs of a machine to 100 pods: a user may have 200 keys.
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
  options = {{NoNewKeyring = true}}
"""
VOLUME_PLUGINS = "/var/lib/kubelet/volume-plugins"


def join_network(name: str, number: int) -> None:
    until("the link to the hub", lambda: "eth0" in dict(socket.if_nameindex()).values(), every_s=0.1)
    socket.sethostname(name)
    addresses = (node_address(number), *balancer_addresses(number))
    run("ip link set lo up", *(f"ip address add {address}/24 dev eth0" for address in addresses))
    run("ip link set eth0 up", f"ip route add default via {HUB}")
    # Both settings belong to this network namespace.
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    Path("/proc/sys/net/bridge/bridge-nf-call-iptables").write_text("1")
    rule = f"ip saddr {pod_network(number)} oifname eth0 masquerade"
    run(f"nft 'table ip pods {{ chain out {{ type nat hook postrouting priority 110; {rule}; }}; }}'")


def mount_disk() -> None:
    for name in ("lib", "log"):
        Path(name).mkdir(exist_ok=True)
        run(f"mount --bind {name} /var/{name}")
    run("mount -t tmpfs tmpfs /run", "mount --make-rshared /")


def write_configuration(folder: Path, number: int) -> None:
    """No cgroup is created or joined, so resource limits, evictions and pod metrics do not work here."""
    oom_score = int(Path("/proc/self/oom_score_adj").read_text())
    pods = {"type": "host-local", "subnet": pod_network(number), "dataDir": "/run/cni-addresses"}
    bridge = {"type": "bridge", "bridge": "cni0", "isDefaultGateway": True, "hairpinMode": True, "ipam": pods}
    kubelet = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "featureGates": {"KubeletInUserNamespace": True},
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
        "cgroupDriver": "cgroupfs",
        "cgroupsPerQOS": False,
        "enforceNodeAllocatable": [],
        "failSwapOn": False,
        "oomScoreAdj": oom_score,
        "makeIPTablesUtilChains": False,
        "localStorageCapacityIsolation": False,
        "evictionHard": {"memory.available": "0%"},
        "imageGCHighThresholdPercent": 100,
        "volumePluginDir": VOLUME_PLUGINS,
        "clusterDNS": ["10.96.0.10"],
        "clusterDomain": "cluster.local",
        "authentication": {"x509": {"clientCAFile": f"{folder}/ca.crt"}},
    }
    proxy = {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        "clientConnection": {"kubeconfig": f"{folder}/kubeconfig"},
        "mode": "nftables",
        "clusterCIDR": pod_network(number),
        "oomScoreAdj": oom_score,
        "conntrack": {"maxPerCore": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
    }
    mirror = f'server = "http://{REGISTRY}"\n[host."http://{REGISTRY}"]\n'
    files = {
        "cni/10-pods.conflist": json.dumps({"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge]}),
        "containerd.toml": CONTAINERD.format(plugins=os.environ["CNI_PATH"], folder=folder),
        "kubelet.yaml": json.dumps(kubelet),
        "proxy.yaml": json.dumps(proxy),
        **{f"hosts/{registry}/hosts.toml": mirror for registry in REGISTRIES},
    }
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def start_kubernetes(name: str, address: str) -> None:
    def serve(line: str) -> None:
        start(line, Path("log", f"{line.split()[0]}.log"))

    def is_ready() -> bool:
        asked = ["kubectl", "--kubeconfig", "kubeconfig", "get", "--raw", "/readyz"]
        return subprocess.run(asked, capture_output=True, check=False).returncode == 0

    serve("etcd --data-dir etcd --unsafe-no-fsync --log-level warn")
    serve("containerd --config containerd.toml")
    start_restartable(
        f"kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address {address}"
        " --service-cluster-ip-range 10.96.0.0/24 --authorization-mode RBAC --client-ca-file ca.crt"
        " --tls-cert-file tls.crt --tls-private-key-file tls.key --kubelet-preferred-address-types InternalIP"
        " --kubelet-client-certificate tls.crt --kubelet-client-key tls.key"
        " --service-account-key-file tls.key --service-account-signing-key-file tls.key"
        " --service-account-issuer https://kubernetes.default.svc",
        Path("log/kube-apiserver.log"),
        Path(RESTART_API_SERVER),
    )
    until("the API server", is_ready)
    alone = "--kubeconfig kubeconfig --leader-elect=false --secure-port 0"
    serve(
        f"kube-controller-manager {alone} --root-ca-file ca.crt --service-account-private-key-file tls.key"
        f" --flex-volume-plugin-dir {VOLUME_PLUGINS}"
    )
    serve(f"kube-scheduler {alone}")
    serve(
        f"kubelet --config kubelet.yaml --kubeconfig kubeconfig --node-ip {address}"
        f" --node-labels topology.kubernetes.io/region={name},topology.kubernetes.io/zone={name}-a"
    )
    serve("kube-proxy --config proxy.yaml")


def main(folder: str, name: str, number: int) -> None:
    os.chdir(folder)
    join_network(name, number)
    mount_disk()
    write_configuration(Path(folder), number)
    start_kubernetes(name, node_address(number))
    Cloud(name, number).run()


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]))
