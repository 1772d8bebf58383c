"""Stand-ins for Route 53 and Cloud DNS on loopback, for providers that a test cannot rent.

They implement the HTTP APIs with the documented limits, atomicity and delays, and the name servers behind them. They
share no code with the product's adapters (`failover.dnszones`); the vendors' own clients work with them.
"""
