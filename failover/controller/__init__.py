"""Clock, loop, leadership, deciding, running, commands and the calendar: wires core and adapters together.

Lives here: everything that happens over time. May not live here: an SDK, a rule (execution), a verdict (health) or a
placement (planner). `assembly.py` wires the parts, for `run`, for commands without a controller and for the simulation.
"""
