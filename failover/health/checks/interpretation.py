"""Decides whether one answer to an inferred check is a pass, a failure, or no evidence. docs/guides/checks.md has the table.

An inferred check is a request that failover derives from an application's DNS name, without being told what a good answer is.
So it compares: a 404 from `shop` in `east` is a failure only if the same request passes in another cluster, or has passed there before.
"""

from failover.model.checks import Answer, Certificate
from failover.model.observation import Observation, Outcome, ProbeResult
from failover.model.service import FailureCause

CheckResult = Observation | ProbeResult
PASS_STRENGTHS = (Certificate.NOT_ASKED, Certificate.TRUSTED)
"""How a check can pass, the weakest first. `NOT_ASKED` stands for plain HTTP."""
_ANSWERS = {
    Outcome.OK: Answer.PASSED,
    Outcome.SERVER_ERROR: Answer.SERVER_ERROR,
    **dict.fromkeys((Outcome.TIMEOUT, Outcome.REFUSED, Outcome.RESET), Answer.NO_ANSWER),
}


def pass_strength(certificate: Certificate) -> Certificate:
    """The entry of `PASS_STRENGTHS` for a pass with this certificate."""
    return certificate if certificate.covers_name else Certificate.NOT_ASKED


def needs_comparison(answer: Answer, certificate: Certificate) -> bool:
    """Whether `interpret_answer` may depend on `elsewhere`, which takes a look at every cluster to find."""
    return answer is not Answer.PASSED or certificate is Certificate.WRONG


def interpret_answer(
    answer: Answer, certificate: Certificate, *, before: Certificate | None, elsewhere: Certificate | None
) -> bool | None:
    """True: clients are served. False: they fail. None: the answer proves nothing.

    `before`: the strongest way in which the check has passed in this cluster. `elsewhere`: the strongest way in which it
    passes in another cluster now. None for no pass.
    """
    had_tls = before is not None and before.covers_name
    others_have_tls = elsewhere is not None and elsewhere.covers_name
    if (had_tls or others_have_tls) and certificate is Certificate.WRONG:
        return False
    if had_tls and certificate in (Certificate.UNREACHED, Certificate.UNTRUSTED):
        return False
    if answer is Answer.PASSED:
        return True
    fails = {
        Answer.NOT_FOUND: elsewhere is not None or before is not None,
        Answer.SERVER_ERROR: elsewhere is not None or before is not None,
        Answer.NO_ANSWER: before is not None,
    }
    return False if fails.get(answer) else None


def answer_of(result: CheckResult) -> Answer:
    """Returns the result's `Answer`. A probe, or a vantage of an earlier release, sends only an outcome."""
    return result.answer or _ANSWERS.get(result.outcome, Answer.INCONCLUSIVE)


def cause_of(result: CheckResult) -> FailureCause:
    """Why a request counts as failed."""
    answer = answer_of(result)
    if answer is Answer.NOT_FOUND or result.status == 404:
        return FailureCause.NOT_FOUND
    if answer is Answer.SERVER_ERROR:
        return FailureCause.SERVER_ERROR
    if result.outcome is Outcome.TLS or result.certificate in (Certificate.WRONG, Certificate.UNTRUSTED):
        return FailureCause.CERTIFICATE
    if answer is Answer.NO_ANSWER or result.certificate is Certificate.UNREACHED:
        return FailureCause.NO_ANSWER
    return FailureCause.WRONG_ANSWER
