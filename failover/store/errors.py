"""Defines the error raised when a command cannot read the controller's state store. Write errors are in `failover.model.errors`."""


class NoStore(Exception):
    """There is no store yet, or it cannot be read. The exception's text is the message for the user."""
