"""Handles team pushes: a team sends one application from its own repository, which is merged into the platform's policy.

A team sends plain objects. The controller assembles and checks them itself, so it trusts nothing that a client has computed.
"""
