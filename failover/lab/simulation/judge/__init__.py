"""This package, the "judge", checks a simulated fleet from outside, as its clients and operators experience it.

It looks at which requests failed, which replicas ran, which pages fired and what `status` said. The module `witness` records
the fleet each second, and `rules` turns that record into findings. `record` and `rules` import nothing from the controller, and
no message, plan or refusal of the controller excuses a finding.
"""
