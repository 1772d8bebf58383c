"""Mutants of the commands that `status` offers: each function returns the patches of one mutant."""

from failover.controller.decisions.offer_checks import OfferChecks

from .health_and_execution import Patch


def offers_untried() -> list[Patch]:
    return [(OfferChecks, "refused", lambda self, status, conditions: {})]
