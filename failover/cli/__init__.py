"""The command line: arguments, confirmations, exit codes and tables.

Decisions belong in the lower packages, so that a command and the controller always decide alike. Modules that `status` imports
must not import an SDK, pydantic or aiohttp.
"""
