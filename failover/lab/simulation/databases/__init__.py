"""Simulations that include a database: the policy, the fake database's state, a controller's driver, faults and operators."""
