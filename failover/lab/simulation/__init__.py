"""Runs the real controller in a simulated fleet, injects random faults, and checks every invariant.

A `seed` determines every random number of one simulation. An `oracle` checks an invariant.

* `player` runs one seed, `sweep` many seeds, `scenario_player` a scripted scenario.
* `true_state` holds the fleet's actual state, `world` runs controllers and vantages in that fleet.
* `faults/` injects faults, `oracles/` checks invariants against the actual state, never against the controller's view.
* `trace` defines the events that oracles see.
"""
