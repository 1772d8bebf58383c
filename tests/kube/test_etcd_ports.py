"""The first Service of `install` on a real API server. The test gives out its address, which nothing contacts."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from failover.cli.exit_codes import Stop
from failover.cli.install import etcd_access
from failover.cli.install.options import InstallOptions
from failover.cli.install.rollout import apply
from failover.cli.install.services import make_services
from failover.cli.install.site import HelmRelease, Site
from failover.cli.install.survey import Layout
from failover.cli.install.values import read_addresses
from tests.install.test_choices import site_with
from tests.install.test_etcd_access import PUBLIC, running
from tests.kube.test_holds import Admin, eventually
from tests.servers.kubernetes.controlplane import ControlPlane


@pytest.mark.usefixtures("renderers")
def test_etcds_ports_wait_for_a_private_address(
    kubectl: str, control_plane: ControlPlane, tmp_path: Path
) -> None:
    admin = Admin(kubectl, control_plane.kubeconfig("admin"), tmp_path)
    admin.kubectl("create namespace failover")
    options = InstallOptions(contexts=("solo",), kubeconfig=str(admin.kubeconfig), timeout_s=120)
    installed = HelmRelease(secret="", status="deployed", values={}, manifest="")
    others = [
        site_with(running(f"10.0.0.{number}"), f"other-{number}", release=installed) for number in (2, 3)
    ]

    def service_ports() -> list[str]:
        return admin.kubectl(
            "get services -n failover -o jsonpath={.items[?(@.metadata.name==\\'failover\\')].spec.ports[*].port}"
        ).split()

    def give_address(address: str) -> None:
        status = json.dumps({"status": {"loadBalancer": {"ingress": [{"ip": address}]}}})
        admin.kubectl(
            f"patch service failover -n failover --subresource=status --type=merge --patch='{status}'"
        )

    def install() -> None:
        with closing(Site.open(options.kubeconfig, "solo")) as site:
            site.name, site.controller = "solo", True
            site.read_release()
            site.values = {"cluster": "solo", "etcd": {"enabled": True}}
            layout = Layout(sites=[site, *others])
            read_addresses(layout)
            etcd_access.decide([site], accepts_public=False)
            make_services(layout, options)
            apply(site, site.values | {"servicesOnly": True})

    with ThreadPoolExecutor(1) as pool:
        first = pool.submit(install)
        eventually(lambda: first.done() or service_ports())
        assert service_ports() == ["7443", "7480"]
        give_address(PUBLIC)
        with pytest.raises(Stop, match=f"address {PUBLIC} is public"):
            first.result()
    assert service_ports() == ["7443", "7480"]
    give_address("10.77.0.21")
    install()
    assert service_ports() == ["7443", "7480", "2379", "2380"]
