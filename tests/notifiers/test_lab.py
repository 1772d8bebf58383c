"""A lab's region is lost in mode `recommend`: a real Alertmanager and the stand-ins are the witnesses."""

import json
from pathlib import Path

import pytest
import yaml

from failover.cli import exit_codes as exits
from failover.lab.faults import switch
from tests.notifiers.standins import ROUTING_KEY, SLACK_PATH, StandIns
from tests.notifiers.test_sender import private
from tests.servers.alertmanager import active_alerts, running_alertmanager
from tests.support.shop import Shop

KEY = "failover/lab/incident/north"


def write_notifiers(policies: Path, **specs: dict[str, object]) -> None:
    documents = (
        {"apiVersion": "failover/v1alpha1", "kind": "Notifier", "metadata": {"name": name}, "spec": spec}
        for name, spec in specs.items()
    )
    (policies / "notifiers.yaml").write_text(yaml.safe_dump_all(documents))


@pytest.mark.usefixtures("alertmanager_tier")
def test_a_loss_fires_and_resolves_across_a_killed_controller(standins: StandIns, tmp_path: Path) -> None:
    def passed_on() -> list[str]:
        alerts = [alert for one in standins.at("/from-alertmanager") for alert in one.body["alerts"]]
        return [one["status"] for one in alerts if one["labels"]["key"] == KEY]

    shop = Shop(tmp_path / "lab", applications=[["shop", 1, 6, "recommend"]])
    try:
        with running_alertmanager(
            tmp_path / "alertmanager", webhook_configs=[{"url": f"{standins.url}/from-alertmanager"}]
        ) as alertmanager:
            key, url = (
                private(tmp_path / "key", ROUTING_KEY),
                private(tmp_path / "url", standins.url + SLACK_PATH),
            )
            write_notifiers(
                shop.lab.policies,
                alerts={"type": "alertmanager", "url": alertmanager, "heartbeat": "2s"},
                pager={"type": "pagerduty", "url": f"{standins.url}/v2/enqueue", "secretFile": key},
                archived={"type": "slack", "url": f"{standins.url}/services/T0/B0/old", "otherwise": "chat"},
                chat={"type": "slack", "urlFile": url, "severity": "none"},
            )
            alone = shop.failover("notify", "test", "--hold", "0", "-o", "json")
            assert alone.returncode == exits.ERROR, alone.stderr
            assert [one["notifier"] for one in json.loads(alone.stdout) if not one["resolved"]] == [
                "archived"
            ]
            shop.open()
            assert shop.failover("notify", "test", "pager", "--hold", "0").returncode == exits.DONE
            assert (len(standins.pages), standins.incidents) == (2, set())
            standins.pages.clear()

            switch(shop.lab, "region", "north", on=True)
            shop.until(
                lambda _: passed_on() == ["firing"] and len(standins.at(SLACK_PATH)) == 3 and standins.pages
            )
            shop.until(
                lambda seen: not any(one["waiting"] for one in seen["notifiers"] if one["name"] != "archived")
            )
            alerts = {one["labels"]["alertname"]: one for one in active_alerts(alertmanager)}
            assert "failover evacuate region/north" in alerts["Failover"]["annotations"]["description"]
            assert "FailoverHeartbeat" in alerts
            shop.until(lambda seen: any(one["trouble"] for one in seen["notifiers"]))
            shown = shop.failover("status", "-o", "wide").stdout
            assert "Notifier archived fails" in shown

            shop.lab.kill("controller")
            shop.until(lambda _: len(active_alerts(alertmanager)) == 1, seconds=30)
            shop.lab.start_controller()
            switch(shop.lab, "region", "north", on=False)
            shop.until(lambda _: passed_on() == ["firing", "resolved"] and not standins.incidents)
            assert standins.pages == [KEY]
            stored = b"".join(file.read_bytes() for file in shop.lab.state.iterdir() if file.is_file())
            for text in (stored.decode("latin-1"), shown, (shop.lab.folder / "controller.log").read_text()):
                assert ROUTING_KEY not in text
                assert "s3cr3t" not in text
    finally:
        shop.lab.stop()
