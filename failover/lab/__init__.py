"""A lab that runs the real controller against simulated regions, name servers and DNS providers.

The top level runs real processes on loopback (`failover lab`). `simulation/` runs everything in one process on virtual time
(`failover simulate`). `fakes/` has in-memory fakes of the external systems.

No rule, verdict or placement belongs here: the controller does not know that it is in a lab.
"""
