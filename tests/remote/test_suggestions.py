"""A workload is renamed in every cluster. A viewer prints the policy lines, and the warning ends once they are pushed."""

import asyncio
import json
import subprocess
from pathlib import Path

from failover.cli import exit_codes as exits
from tests.federation.newcomer import deployment
from tests.kube.places import open_with
from tests.remote.laptops import Laptop
from tests.remote.test_consequences import shop  # noqa: F401
from tests.support.shop import Shop

DEPLOYMENTS = "/apis/apps/v1/namespaces/ledger/deployments"


async def rename_ledger(kubeconfig: Path, context: str) -> None:
    cluster = open_with(kubeconfig, context)
    try:
        for name in ("ledger-v2", "search"):
            await cluster._transport.send("POST", DEPLOYMENTS, deployment(f"ledger/{name}", 2))
        await cluster._transport.send("DELETE", f"{DEPLOYMENTS}/ledger", None)
    finally:
        await cluster.close()


def test_the_printed_lines_end_the_warning(shop: Shop, tmp_path: Path) -> None:  # noqa: F811
    admin = Laptop(shop.lab.folder / "lab-admin.config", tmp_path / "admin")
    viewer = Laptop(shop.lab.folder / "viewer.config", tmp_path / "viewer")
    assert "match those found in the clusters." in viewer.run("policy suggest")
    for cluster in shop.lab.lab.clusters:
        asyncio.run(rename_ledger(shop.lab.folder / "kubeconfig.yaml", cluster.name))
    shop.until(lambda status: any(one["code"] == "workload-missing" for one in status["differences"]))
    assert "failover policy suggest" in viewer.run("status -o wide --exit-code", exits.UNHEALTHY)

    (row,) = json.loads(viewer.run("policy suggest -a ledger -o json"))["applications"]
    changes = [(one["change"], one["workload"], one["new_name"]) for one in row["changes"]]
    assert (row["file"], changes) == (
        "applications.yaml",
        [("rename", "deployment/ledger/ledger", "ledger-v2"), ("add", "deployment/ledger/search", None)],
    )
    assert (len(row["remove"]), len(row["add"])) == (1, 5), "the new entry is a block, like its neighbours"

    printed = viewer.run("policy suggest")
    assert "likely renamed: deployment/ledger/ledger" in printed
    admin.run("policy get")
    subprocess.run(["patch", "-p0", "-d", admin.folder / "policies"], input=printed, text=True, check=True)
    assert "@@" not in admin.run("policy suggest")
    admin.run("policy push --yes")
    shop.until(lambda status: not status["differences"] and not status["unlisted"])
    assert "match those found in the clusters." in viewer.run("policy suggest")
