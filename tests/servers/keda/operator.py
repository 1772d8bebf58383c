"""KEDA's operator for each control plane. Its metrics adapter does not run, so KEDA scales between 0 and the minimum, and starts Jobs."""

import shutil
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager

import trustme

from tests.servers.kubernetes.controlplane import ADMIN, START_TIMEOUT_S, ControlPlane
from tests.servers.kubernetes.definitions import install_definitions
from tests.servers.process import Process, wait_until

from .build import KEDA


def _operator(plane: ControlPlane) -> Process:
    """It does not start without certificates for its gRPC port."""
    certificates, authority = plane.folder / "keda", trustme.CA()
    shutil.rmtree(certificates, ignore_errors=True)
    certificates.mkdir()
    own = authority.issue_cert("keda.invalid")
    authority.cert_pem.write_to_path(certificates / "ca.crt")
    own.cert_chain_pems[0].write_to_path(certificates / "tls.crt")
    own.private_key_pem.write_to_path(certificates / "tls.key")
    named = certificates / "keda"  # As in its image: the program's name is its field manager.
    named.symlink_to(KEDA.executable)
    command = [
        str(named),
        f"--kubeconfig={plane.folder / f'{ADMIN}.kubeconfig'}",
        f"--cert-dir={certificates}",
        "--metrics-bind-address=0",
        "--health-probe-bind-address=0",
        "--metrics-service-bind-address=127.0.0.1:0",
    ]
    environment = {
        "HOME": str(plane.folder),
        "WATCH_NAMESPACE": "",
        "KEDA_CLUSTER_OBJECT_NAMESPACE": "default",
    }
    return Process("keda", command, folder=plane.folder, environment=environment)


@contextmanager
def running_keda(planes: Sequence[ControlPlane]) -> Iterator[None]:
    """Each plane adopts its operator, so that a plane which is killed and started takes it along."""
    with ExitStack() as stack:
        for plane in planes:
            install_definitions(plane, KEDA.crds)
            process = _operator(plane)
            stack.callback(process.kill)
            process.start()
            plane.adopt_member(process)
            stack.callback(plane.release_member, process)
            wait_until(
                lambda log=process.log_path: log.read_bytes().count(b"Starting workers") >= 2,  # type: ignore[misc]
                what=f"KEDA's operator at {plane.name}",
                timeout_s=START_TIMEOUT_S,
                processes=(process,),
            )
        yield
