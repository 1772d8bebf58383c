"""In-memory fakes of the external systems that the controller talks to, such as clusters and DNS zones, for simulation and tests.

The fakes are deterministic, run on any clock, and pass the contract tests of the real adapters.
"""
