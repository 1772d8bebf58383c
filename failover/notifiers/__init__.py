"""The only package that talks to receivers of notifications, by HTTP or through apprise.

The package makes no decisions. Its error messages never contain an address or a secret.
"""
