"""In-memory fakes (`fakes`) of the controller's external interfaces (`ports`), for simulation and tests.

The fakes are deterministic, run on any clock, and pass the contract tests of the real adapters.
"""
