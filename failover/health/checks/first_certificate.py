"""Reads the results for a new DNS name, whose certificate may be issued only once the name exists (as with ACME's HTTP-01)."""

from failover.model.checks import Answer, Certificate
from failover.model.observation import Observation, Outcome, ProbeDefinition, ProbeKind, ProbeResult
from failover.model.values import replace


def lacks_certificate(result: Observation | ProbeResult) -> bool:
    """Whether the server showed an unacceptable certificate, or ended a probe's handshake, as Envoy does for an unknown name."""
    hung_up = result.outcome is Outcome.RESET and result.certificate is Certificate.UNREACHED
    return result.certificate is Certificate.WRONG or (hung_up and result.answer is None)


def fails_in_tls(result: Observation | ProbeResult) -> bool:
    """Like `lacks_certificate`, but for vantages of earlier releases too, which report only the outcome."""
    return result.outcome is Outcome.TLS or lacks_certificate(result)


def around_certificate(
    request: ProbeDefinition, cluster_probe: ProbeDefinition | None
) -> ProbeDefinition | None:
    """The same request by a way that needs no certificate for its name; None if there is none.

    It connects as the cluster's own probe does, by plain HTTP or under the cluster's verified name, and only its Host header
    names the application. It carries no secrets, which are meant for a server with the application's certificate.
    """
    if cluster_probe is None or cluster_probe.probe is ProbeKind.TCP:
        return None
    if request.probe is not ProbeKind.HTTPS or request.is_grpc:
        return None
    return replace(
        request,
        probe=cluster_probe.probe,
        port=request.port if cluster_probe.probe is ProbeKind.HTTPS else cluster_probe.port,
        server_name=cluster_probe.server_name,
        ca_pem=cluster_probe.ca_pem,
        host=request.host or request.server_name,
        options=None if request.has_secrets else request.options,
    )


def fails_behind_certificate(request: ProbeDefinition, result: ProbeResult) -> bool:
    """Judges the result of `around_certificate`. A redirect or a 404 proves nothing: the ingress may not route that detour."""
    wrong_body = bool(request.body_contains) and result.outcome is Outcome.WRONG_ANSWER and not result.status
    return result.outcome is Outcome.SERVER_ERROR or (wrong_body and not request.has_secrets)


def excused[Result: (Observation, ProbeResult)](result: Result) -> Result:
    """The result without its evidence against the certificate. It shows neither a failure nor a pass of HTTPS."""
    if result.answer and result.outcome is not Outcome.TLS:  # the check has fallen back to plain HTTP
        return replace(result, certificate=Certificate.NOT_ASKED)
    return replace(
        result,
        outcome=Outcome.LOCAL,
        answer=result.answer and Answer.INCONCLUSIVE,
        certificate=Certificate.NOT_ASKED,
        detail=f"the new DNS name awaits its certificate ({result.detail or result.outcome})",
    )
