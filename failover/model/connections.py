"""Says in plain words why a request got no answer."""

import os
import ssl


def why_connection_failed(error: BaseException) -> str:
    """The system's reason for a failed connection, with host and port, instead of the HTTP library's."""
    system = getattr(error, "os_error", None) or getattr(error, "certificate_error", None) or error
    host, port = getattr(error, "host", None), getattr(error, "port", None)
    place = f"{host}:{port}: " if host and port else ""
    if isinstance(system, TimeoutError):
        return f"{place}no answer in time"
    if isinstance(system, ssl.SSLError):
        return f"{place}{why_tls_failed(system)}"
    if type(system).__name__ == "gaierror":  # the model imports no sockets
        return f"{place}the host name does not resolve"
    number = getattr(system, "errno", None)
    if isinstance(number, int) and number > 0:
        return f"{place}{os.strerror(number).lower()}"
    return f"{place}{system}" if str(system) else f"{place}the connection broke"


def why_tls_failed(error: BaseException) -> str:
    """OpenSSL's reason without its codes: `the certificate is not accepted: certificate has expired`."""
    if said := getattr(error, "verify_message", None):
        return f"the certificate is not accepted: {said[:1].lower()}{said[1:].rstrip('.')}"
    reason = str(getattr(error, "reason", None) or "").lower().replace("_", " ")
    return f"TLS failed: {reason}" if reason else "TLS failed"
