"""Sends commands to a controller: over its socket, or over TLS with a client file. It renders no results."""
