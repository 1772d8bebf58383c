"""Handles team pushes: with `failover app deploy`, a team sends one application from its own repository to the controller.

The push is merged into the policy of the "platform", the administrators of the fleet. A team sends plain Kubernetes objects.
The controller assembles and checks them itself, so it trusts nothing that a client has computed.
"""
