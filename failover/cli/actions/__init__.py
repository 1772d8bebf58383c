"""Implements the commands that read the store, query a controller or run a simulation.

`commands` defines their options and help. `views` prints their results.
"""
