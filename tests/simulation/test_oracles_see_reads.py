"""An oracle gets reads only if it asks for them. None that does not ask would have used one."""

import inspect

import pytest

from failover.lab.simulation import player, trace
from failover.lab.simulation.oracles import ORACLES
from failover.lab.simulation.oracles.base import Oracle, Panel


def memory_of(oracle: Oracle) -> str:
    return repr({name: value for name, value in vars(oracle).items() if name not in ("world", "runs")})


def test_an_oracle_that_names_reads_asks_for_them() -> None:
    naming = [
        kind
        for kind in ORACLES
        if any(
            "trace.TargetRead" in inspect.getsource(base) for base in kind.__mro__ if issubclass(base, Oracle)
        )
    ]
    assert naming
    assert [kind for kind in naming if not kind.sees_reads] == []


@pytest.mark.parametrize("seed", [1, 2])
def test_a_read_changes_no_oracle_that_does_not_ask_for_it(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    changed: set[str] = set()

    class TellsAll(Panel):
        """Passes the first read after each other event to all oracles."""

        told = False

        def see(self, event: trace.Event) -> None:
            super().see(event)
            read = isinstance(event, trace.TargetRead)
            for oracle in self.oracles if read and not self.told else ():
                if not oracle.sees_reads:
                    before = memory_of(oracle)
                    oracle.see(event)
                    if memory_of(oracle) != before:
                        changed.add(oracle.label())
            self.told = read

    monkeypatch.setattr(player, "Panel", TellsAll)
    player.play(seed)
    assert changed == set()
