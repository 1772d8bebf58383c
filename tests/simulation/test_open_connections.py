"""The wait for open connections and `--keep-running`, in the simulated world with every oracle watching."""

import pytest

from failover.lab.simulation.scenario_file import parse_script
from failover.lab.simulation.scenario_player import simulate_scenario

SCRIPTS = {
    "waits": """
timeline:
  - {at: 5, command: {verb: start, kind: drain, domain: region/north, connection_drain_s: 120}}
  - {at: 90, expect: {runs: [drain running], waits: open connections}}
  - {at: 250, expect: {runs: [drain done], duplicates: [], lost-max: 0}}
  - {at: 260, command: {verb: start, kind: failback, domain: region/north, connection_drain_s: 30}}
rest: 150
expect: {runs: [drain done, failback done], lost-max: 0}
""",
    "gives way": """
timeline:
  - {at: 5, command: {verb: start, kind: drain, domain: region/south, connection_drain_s: 600}}
  - {at: 90, expect: {runs: [drain running], waits: open connections}}
  - {at: 91, fault: region-killed, of: [west], lasts: 120}
expect: {said: [stops at its next safe point]}
""",
    "keeps running": """
timeline:
  - {at: 5, command: {verb: start, kind: drain, domain: region/south, keep_running: true}}
  - {at: 200, expect: {runs: [drain done], duplicates: [], lost-max: 0}}
  - {at: 210, command: {verb: start, kind: failback, domain: region/south}}
rest: 150
expect: {runs: [drain done, failback done], lost-max: 0}
""",
    "keeps a writer running, then stops": """
timeline:
  - {at: 5, command: {verb: start, kind: drain, domain: region/north, keep_running: true}}
  - {at: 200, expect: {runs: [drain done], duplicates: [], lost-max: 0}}
  - {at: 210, command: {verb: start, kind: drain, domain: region/north, connection_drain_s: 20}}
  - {at: 350, command: {verb: start, kind: failback, domain: region/north}}
rest: 150
expect: {runs: [drain done, drain done, failback done], lost-max: 0}
""",
}


@pytest.mark.parametrize("name", SCRIPTS)
def test_no_oracle_objects(name: str) -> None:
    result = simulate_scenario(parse_script(name, f"story: Maintenance.\ndoes: It {name}.\n{SCRIPTS[name]}"))
    assert (result.unmet, [str(one) for one in result.violations]) == ([], [])
    assert result.checks > 0
