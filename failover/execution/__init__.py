"""Pure logic that decides what a run may do: no clock, I/O or waiting. `controller/runs` carries out the decisions.

`guards/`: safety rules. `admission` checks plans, and `permits` checks each change.
`runs/`: run history. `fold` builds runs from the journal, `step_gate` decides whether a step may start, and `step_machine`
chooses the next action.
"""
