"""`failover assess`: a first look at clusters in which nothing is installed.

It sends only GET requests to the API servers, and writes no file. It finds applications as `init` does, and takes every answer
about a loss from the forecast. No rule about what survives belongs here.
"""
