"""Shared code for DNS providers with an HTTP API."""
