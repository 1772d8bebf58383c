"""A drill of a region whose application has a probe, which fails while the drill has stopped the pods there."""

from dataclasses import replace

from failover.lab.virtual import run_virtual
from failover.model.drills import DrillOutcome
from failover.model.observation import Outcome, ProbeDefinition
from failover.model.policy import DataProbe, Mode
from tests.controller.test_drills import drilled, end, held_away, is_home, records
from tests.support.database_fleet import NORTH, DatabaseFleet
from tests.support.fake_prober import FakeProber
from tests.support.policies import SLOW_PROBES, WEB


class ProbedFleet(DatabaseFleet):
    """North passes the application's probe only while it has a ready replica."""

    def _prober(self, vantage: str) -> FakeProber:
        prober = super()._prober(vantage)
        prober.on_probe = self._follow_replicas
        return prober

    def _follow_replicas(self, _: ProbeDefinition) -> None:
        self.paths.applications.pop(("shop", NORTH), None)
        if not self.replicas(WEB)[NORTH][1]:
            self.paths.applications["shop", NORTH] = Outcome.SERVER_ERROR


def test_its_failback_is_no_incident_although_the_verdict_dates_from_before_the_pods() -> None:
    async def story() -> None:
        policy = drilled(
            shop={"mode": Mode.RECOMMEND, "rto_s": 180.0, "data_probe": DataProbe(path="/healthz")}
        )
        fleet = ProbedFleet(replace(policy, fleet=replace(policy.fleet, timing=SLOW_PROBES)))
        codes = set[str]()

        def has_ended() -> bool:
            codes.update(fleet.conditions())
            return records(fleet)[-1].ended is not None

        await fleet.start()
        try:
            await held_away(fleet)
            await fleet.until(lambda: fleet.wanted()[0], seconds=120, step=0.25)
            # The pods start and DNS changes before the next probe results arrive.
            fleet.silent.update(vantage.name for vantage in policy.fleet.vantages)
            await fleet.until(lambda: NORTH in fleet.published(), seconds=30, step=0.25)
            for _ in range(6):
                await fleet.clock.sleep(1)
                assert not has_ended()
            fleet.silent.clear()
            await fleet.until(has_ended, seconds=300, step=0.25)
            assert (await end(fleet))[0] is DrillOutcome.PASSED
            assert is_home(fleet)
            assert not codes & {"dead-address", "clients-fail", "served-without-replicas"}
        finally:
            print("\n".join(line for line in fleet.log.lines[-40:] if " figures" not in line))
            await fleet.stop()

    run_virtual(story())
