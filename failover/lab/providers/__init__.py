"""Fakes of cloud DNS providers, such as Route 53 and Cloud DNS, that run on loopback for tests.

They implement the HTTP APIs with the documented limits, atomicity and delays, and the name servers behind them. They share no
code with the product's adapters (`failover.dnszones`); the vendors' own clients work with them.
"""
