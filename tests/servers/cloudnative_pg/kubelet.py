"""Plays the kubelet, the volumes and the DNS for the operator's pods and Jobs. They run under bubblewrap, as `postgres`."""

import base64
import http.client
import os
import pwd
import shutil
import signal
import ssl
import threading
import traceback
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.servers.kubernetes.controlplane import ControlPlane
from tests.servers.process import Process, ServerFailed, kill_all

from . import build
from .network import GATEWAY, RegionNetwork

Item = dict[str, Any]
TURN_S = 0.5
OF_THE_OPERATOR = "cnpg.io/cluster"
ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
OF_THE_MACHINE = ("/usr", "/bin", "/lib", "/lib64", "/etc/passwd", "/etc/group", "/etc/nsswitch.conf")
HOSTS_BYTES = 4096


class Names:
    """The Services of all regions, as one hosts file for each. `orders-rw` is a region's own, `orders-rw.north-1` anybody's."""

    def __init__(self) -> None:
        self.addresses: dict[tuple[str, str], str] = {}

    def write(self, region: str, path: Path) -> None:
        """In place and at one length, since pods have this very file mounted."""
        lines = ["127.0.0.1 localhost"]
        for (where, service), address in sorted(self.addresses.copy().items()):
            lines.append(f"{address} {service}.{where} {service if where == region else ''}")
        with path.open("r+b", buffering=0) as file:
            file.write("\n".join(lines).ljust(HOSTS_BYTES, "\n").encode())


@dataclass(slots=True)
class Container:
    """`told`: the status that the API server has of its pod."""

    pod: str
    address: str
    process: Process
    restarts: int = 0
    ending: bool = False
    told: Item | None = None


class Kubelet:
    """`crashing`: the pods whose container does not come up again."""

    def __init__(self, plane: ControlPlane, namespace: str, network: RegionNetwork, names: Names) -> None:
        self._plane, self._api, self._network, self._names = plane, plane.admin, network, names
        self._namespace, self._require_in_zone = namespace, f"/api/v1/namespaces/{namespace}"
        self.folder = plane.folder / "pods"
        self.folder.mkdir()
        self._hosts = self.folder / "hosts"
        self._hosts.touch()
        self._hosts.chmod(0o644)
        self._user = pwd.getpwnam("postgres")
        self._containers: dict[str, Container] = {}
        self.crashing: set[str] = set()
        self._stopping = threading.Event()
        self._thread: threading.Thread | None = None
        # As a kubelet's probe, it verifies nothing.
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._tls.check_hostname, self._tls.verify_mode = False, ssl.CERT_NONE

    def start(self) -> None:
        self._stopping.clear()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def kill(self) -> None:
        """All containers die at once. Their volumes stay."""
        self._stopping.set()
        kill_all([one.process for one in self._containers.copy().values()])
        if self._thread is not None:
            self._thread.join()
        kill_all([one.process for one in self._containers.values()])

    def crash(self, pod: str) -> None:
        """Its container dies, and stays down until it leaves `crashing`."""
        self.crashing.add(pod)
        kill_all([one.process for one in self._containers.copy().values() if one.pod == pod])

    def _run(self) -> None:
        while not self._stopping.wait(TURN_S):
            try:
                self._turn()
            except OSError, http.client.HTTPException, ServerFailed:
                with (self.folder / "kubelet.log").open("a") as log:
                    traceback.print_exc(file=log)

    def _turn(self) -> None:
        listed = self._api.get(f"{self._require_in_zone}/pods?labelSelector={OF_THE_OPERATOR}")["items"]
        if any(not pod["spec"].get("nodeName") for pod in listed):
            self._provide_volumes()
        pods = {pod["metadata"]["uid"]: pod for pod in listed if pod["spec"].get("nodeName")}
        for uid in self._containers.keys() - pods.keys():
            self._containers.pop(uid).process.kill()
        for uid, pod in pods.items():
            if pod["metadata"].get("deletionTimestamp"):
                self._end(pod)
                continue
            if uid not in self._containers:
                self._containers[uid] = self._create(pod)
            self._keep(pod, self._containers[uid])
            labels = pod["metadata"]["labels"]
            if labels.get("cnpg.io/instanceRole") == "primary":
                service = f"{labels[OF_THE_OPERATOR]}-rw"
                self._names.addresses[self._plane.name, service] = self._containers[uid].address
        self._names.write(self._plane.name, self._hosts)

    def _provide_volumes(self) -> None:
        for claim in self._api.get(f"{self._require_in_zone}/persistentvolumeclaims")["items"]:
            metadata, spec = claim["metadata"], claim["spec"]
            volume = {
                "capacity": spec["resources"]["requests"],
                "accessModes": spec["accessModes"],
                "hostPath": {"path": "/unused"},
                "claimRef": {key: metadata[key] for key in ("namespace", "name", "uid")},
            }
            if not spec.get("volumeName"):
                body = {"metadata": {"name": f"of-{metadata['uid']}"}, "spec": volume}
                self._api.request("POST", "/api/v1/persistentvolumes", body)

    def _end(self, pod: Item) -> None:
        metadata = pod["metadata"]
        container = self._containers.get(metadata["uid"])
        if container is None or not container.process.running:
            options = {"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}}
            self._api.request("DELETE", f"{self._require_in_zone}/pods/{metadata['name']}", options)
        elif not container.ending:
            with suppress(OSError, IndexError):
                os.kill(_first_child(_first_child(container.process.pid)), signal.SIGTERM)
                container.ending = True

    def _keep(self, pod: Item, container: Container) -> None:
        process, spec, always = (
            container.process,
            pod["spec"]["containers"][0],
            pod["spec"]["restartPolicy"] == "Always",
        )
        if always and not process.running and container.pod not in self.crashing:
            process.start()
            container.restarts += 1
        code = process.exit_code
        ready = code is None and always and self._is_ready(container.address)
        state: Item = (
            {"running": {}, "terminated": None} if code is None else {"terminated": {"exitCode": code}}
        )
        of_container = {"name": spec["name"], "image": spec["image"], "imageID": "", "state": state}
        status = {
            "phase": "Running" if always or code is None else "Failed" if code else "Succeeded",
            "podIP": container.address,
            "podIPs": [{"ip": container.address}],
            "conditions": [{"type": kind, "status": str(ready)} for kind in ("Ready", "ContainersReady")],
            "containerStatuses": [
                {**of_container, "ready": ready, "started": code is None, "restartCount": container.restarts}
            ],
        }
        if status != container.told:
            self._api.patch(f"{self._require_in_zone}/pods/{container.pod}/status", {"status": status})
            container.told = status

    def _is_ready(self, address: str) -> bool:
        connection = http.client.HTTPSConnection(address, 8000, timeout=5, context=self._tls)
        try:
            connection.request("GET", "/readyz")
            return connection.getresponse().status == 200
        except OSError, http.client.HTTPException:
            return False
        finally:
            connection.close()

    def _create(self, pod: Item) -> Container:
        name, container = pod["metadata"]["name"], pod["spec"]["containers"][0]
        address, holder = self._network.of_pod(name)
        command = [
            *("nsenter", f"--target={holder.pid}", "--net"),
            *(
                "bwrap",
                "--die-with-parent",
                "--unshare-pid",
                "--unshare-ipc",
                "--unshare-uts",
                "--hostname",
                name,
            ),
            *("--proc", "/proc", "--dev", "/dev", "--perms", "1777", "--tmpfs", "/tmp", "--chdir", "/"),
            *self._mounts(pod),
            "--clearenv",
            *(word for pair in self._environment(container).items() for word in ("--setenv", *pair)),
            *("setpriv", f"--reuid={self._user.pw_uid}", f"--regid={self._user.pw_gid}", "--clear-groups"),
            *container["command"],
            *container.get("args", ()),
        ]
        process = Process(name, command, folder=self.folder)
        process.start()
        return Container(name, address, process)

    def _environment(self, container: Item) -> dict[str, str]:
        found = {
            "PATH": f"{build.find_postgres()}:/usr/bin:/bin",
            "KUBERNETES_SERVICE_HOST": GATEWAY,
            "KUBERNETES_SERVICE_PORT": str(self._plane.port),
        }
        for one in container.get("env", ()):
            secret = one.get("valueFrom", {}).get("secretKeyRef")
            found[one["name"]] = (
                self._secret(secret["name"])[secret["key"]].decode() if secret else one.get("value", "")
            )
        return found

    def _mounts(self, pod: Item) -> list[str]:
        """The manager is mounted where the init container would copy it."""
        own = self.folder / pod["metadata"]["uid"]
        volumes = {one["name"]: self._volume(own, one) for one in pod["spec"]["volumes"]}
        account = self._owned(own / "account")
        path = f"{self._require_in_zone}/serviceaccounts/{pod['spec']['serviceAccountName']}/token"
        token = self._api.create(path, {"spec": {"expirationSeconds": 86_400}})["status"]["token"]
        (account / "token").write_text(token)
        (account / "namespace").write_text(self._namespace)
        shutil.copyfile(self._plane.certificate, account / "ca.crt")
        words = []
        for folder in (
            "/etc",
            "/var",
            "/var/lib",
            "/var/lib/postgresql",
            *map(str, Path(ACCOUNT).parents[2::-1]),
        ):
            words += ["--perms", "0755", "--dir", folder]
        for name in OF_THE_MACHINE:
            words += ["--ro-bind-try", name, name]
        for mount in pod["spec"]["containers"][0]["volumeMounts"]:
            words += ["--bind", str(volumes[mount["name"]]), mount["mountPath"]]
        for source, target in (
            (self._hosts, "/etc/hosts"),
            (account, ACCOUNT),
            (build.manager(), "/controller/manager"),
        ):
            words += ["--ro-bind", str(source), target]
        return words

    def _volume(self, own: Path, volume: Item) -> Path:
        if claim := volume.get("persistentVolumeClaim"):
            found = self._api.get(f"{self._require_in_zone}/persistentvolumeclaims/{claim['claimName']}")
            return self._owned(self.folder / "volumes" / found["metadata"]["uid"])
        folder = self._owned(own / volume["name"])
        for key, value in self._secret(volume["secret"]["secretName"]).items() if "secret" in volume else ():
            (folder / key).write_bytes(value)
        return folder

    def _secret(self, name: str) -> dict[str, bytes]:
        data = self._api.get(f"{self._require_in_zone}/secrets/{name}")["data"]
        return {key: base64.b64decode(value) for key, value in data.items()}

    def _owned(self, folder: Path) -> Path:
        folder.mkdir(parents=True, exist_ok=True)
        os.chown(folder, self._user.pw_uid, self._user.pw_gid)
        return folder


def _first_child(pid: int) -> int:
    return int(Path(f"/proc/{pid}/task/{pid}/children").read_text().split()[0])
