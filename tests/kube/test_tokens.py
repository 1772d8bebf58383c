"""A cluster that cannot issue the requested token says why."""

from pathlib import Path

import pytest

from failover.controller.clock import SystemClock
from failover.kube.joining.owner import OwnedCluster, owners_config
from failover.kube.joining.tokens import make_token
from failover.model.errors import LocalFault
from tests.kube.places import the_lab


async def test_a_cluster_without_token_requests_names_the_way_out(tmp_path: Path) -> None:
    async for _ in the_lab(tmp_path):
        cluster = OwnedCluster(owners_config(str(tmp_path / "kubeconfig.yaml"), "c"), SystemClock())
        with pytest.raises(LocalFault, match=r"TokenRequest.*without `--token-for`"):
            await make_token(cluster, 3600)
        await cluster.transport.close()
