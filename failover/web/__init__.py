"""The controller's HTTP API and its clients: over TLS for vantages and clusters, and over a Unix socket for commands.

This package makes no decisions. It passes every request to the controller.
"""
