"""The work of commands that look something up or try something: read the store, ask a controller, play a simulation.

`commands` has their options and help. `views` prints what they find.
"""
