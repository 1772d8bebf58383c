"""The judge checks a simulation from outside: which requests failed, which replicas ran, which pages fired and what `status` said.

`witness` records the fleet each second, and `rules` turns that record into findings. `record` and `rules` import nothing from
the controller, and no message, plan or refusal of the controller excuses a finding.
"""
