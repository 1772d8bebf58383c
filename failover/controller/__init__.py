"""The controller connects the core logic to the adapters: clock, main loop, leadership, decisions, runs, commands and schedules.

Everything that happens over time belongs here. SDKs do not, nor do rules (`execution`), verdicts (`health`) or placement
(`planner`). `assembly.py` wires the parts for `run`, for commands without a controller and for the simulation.
"""
