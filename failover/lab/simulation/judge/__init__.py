"""The judge of a simulated fleet: it looks at what clients got, what ran, what paged and what `status` said.

`witness` takes notes each second. `rules` turns the notes into findings. `record` and `rules` import nothing of the controller,
and no sentence, plan or refusal of the controller excuses a finding.
"""
