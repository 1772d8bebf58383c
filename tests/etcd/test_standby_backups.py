"""A scheduled backup that a standby controller serves counts there, and at the leader if the job reports to that."""

import os
import subprocess
import sys
from pathlib import Path

from failover.model import api
from tests.remote.laptops import ask
from tests.support.shop import Shop, Status

TOKEN = "only-for-backups"


def succeeded(status: Status) -> int:
    return sum(bool(row["succeeded_at"]) for row in status.get("backups", ()))


def test_a_standby_serves_a_backup(tmp_path: Path) -> None:
    for name in ("settings", "lab"):
        (tmp_path / name).mkdir()
    (tmp_path / "settings/token").write_text(TOKEN)
    (tmp_path / "settings/schedule").write_text("0 3 * * *")
    shop = Shop(tmp_path / "lab", remote=True, etcd=True)
    try:
        lab = shop.lab
        lab.start_sites(controllers=False)
        for site in lab.lab.sites:
            options = ["--policies", str(lab.policies), "--backup-settings", str(tmp_path / "settings")]
            lab.spawn_site_controller(site, policy=options)
        shop.until(lambda status: len(status.get("backups", ())) == len(lab.lab.sites))
        ports = {
            ask(shop, TOKEN, api.HELLO, port=site.listen)[1]["acting"]: site.listen for site in lab.lab.sites
        }
        leader, standby = ports[True], ports[False]
        assert ask(shop, TOKEN, api.BACKUP_RESULT, port=leader)[1] == {"recorded": False}
        variables = {
            "FAILOVER_CONTROLLERS": f"https://127.0.0.1:{standby}",
            "FAILOVER_CA_FILE": str(lab.certificates.authority),
            "FAILOVER_TOKEN": TOKEN,
        }
        words = [sys.executable, "-m", "failover", "store", "backup", str(tmp_path / "backup")]
        subprocess.run(words, env=os.environ | variables, check=True, timeout=120)
        shop.until(lambda status: succeeded(status) == 1)
        assert ask(shop, TOKEN, api.BACKUP_RESULT, port=leader)[1] == {"recorded": True}
    finally:
        shop.lab.stop()
