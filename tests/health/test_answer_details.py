"""A verdict says what was wrong with an answer."""

from dataclasses import replace
from typing import Any

from failover.model.observation import Outcome

from .world import D, Received, World, fleet_policy


class NotFoundWorld(World):
    def observation(self, *arguments: Any, **options: Any) -> Received:
        made = super().observation(*arguments, **options)
        return replace(made, observation=replace(made.observation, detail="HTTP 404"))


def test_a_wrong_answer_is_told_with_its_http_status() -> None:
    world = NotFoundWorld(fleet_policy(applications=("shop",))).warm()
    world.see(Outcome.WRONG_ANSWER, cluster="north-1", application="shop", signals=(D,))
    world.run(10)
    (verdict,) = (one for one in world.judgement.verdicts if str(one.subject) == "shop@north-1")
    assert verdict.sentence.count("HTTP 404") == 1
