"""The only controller loses its volume, and comes back from a scheduled backup, or empty if you ask for that."""

from pathlib import Path

from failover.cli import exit_codes as exits
from tests.e2e import policies
from tests.e2e.rig.images import IMAGE
from tests.e2e.test_an_old_installation import anchor
from tests.e2e.test_backups import wait_until_status_says
from tests.install.installation import PATIENTLY, Installation, empty_clusters


def lose_the_volume(user: Installation) -> None:
    user.regions["east"].kubectl(
        "-n failover delete pvc/data-failover-controller-0 pod/failover-controller-0"
    )
    wait_until_status_says(user, "failover runbook backups")


def test_install_offers_the_backup_instead_of_an_empty_store(tmp_path: Path) -> None:
    with empty_clusters(tmp_path) as user:
        user.init_and_join()
        user.laptop.write("values.yaml", "backups: {schedule: '* * * * *'}")
        user.type(
            f"failover install east --image {IMAGE} --values values.yaml {policies.REFERENCE_OPTIONS} {PATIENTLY} --yes"
        )
        head, before = anchor(user), user.status()["backups"][0]["succeeded_at"]
        user.until("a backup", lambda: user.status()["backups"][0]["succeeded_at"] != before)
        lose_the_volume(user)
        assert "`--restore east:latest`" in user.type("failover install --yes", exits.REFUSED)
        user.type(f"failover install --restore east:latest {PATIENTLY} --yes")
        assert "1 anchor" in user.type(f"failover audit verify --anchor {head}")

        lose_the_volume(user)
        user.type(f"failover install --no-backup {PATIENTLY} --yes")
        assert anchor(user) != head
        assert user.laptop.attempt(f"failover audit verify --anchor {head}").returncode != 0
