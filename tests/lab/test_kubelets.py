"""A new lab begins with ready replicas."""

import asyncio

from failover.lab.kubeapi.kinds import KINDS
from failover.lab.kubeapi.kubelets import Kubelets
from failover.lab.kubeapi.objects import ObjectStore
from failover.lab.region import create_objects


def test_the_first_pods_are_ready_at_once() -> None:
    store = ObjectStore()
    cluster = {"name": "north-1", "nodes": 1, "region": "north", "datacenter": "a", "provider": "lab"}
    create_objects(store, cluster, [{"namespace": "shop", "name": "web", "replicas": 3}])

    async def start() -> None:
        kubelets = Kubelets(store=store, ready_s=60.0)
        kubelets.start()
        kubelets.skip_startup()

    asyncio.run(start())
    (web,) = store.select(KINDS["apps", "deployments"], "shop")
    assert web["status"]["readyReplicas"] == 3
