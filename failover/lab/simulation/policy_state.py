"""The policy of a simulated fleet: the version in force, earlier versions, and the clusters that edits have removed.

It is part of the fleet's `TrueState`. Injected faults edit the policy, as people would.
"""

import random

from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import Policy

from .databases.policy import with_database
from .fleet import Shape, add_timetable, build_policy, with_drill
from .steered_name import draw_steered_name
from .team_steps import with_steps
from .volumes import with_volumes


class PolicyState:
    """Draws the first policy with the random generator `dice`, and tracks its edits. `shape` selects the kind of fleet."""

    def __init__(self, seed: int, shape: Shape, dice: random.Random) -> None:
        policy = build_policy(dice, shape)
        self.policy: Policy = with_database(policy, seed) if shape.database else policy
        self.policy = with_drill(self.policy, seed) if shape.drilled else self.policy
        self.policy = with_steps(self.policy, seed) if shape.steps else self.policy
        self.policy = with_volumes(self.policy, seed) if shape.volumes else self.policy
        self.steered = draw_steered_name(seed, shape, self.policy) if shape.steered else None
        """The DNS name whose routing records another tool owns; None if the fleet has none."""
        if self.steered is not None:
            self.policy = self.steered.apply_to_policy(self.policy)
        self.to_push: Policy | None = None
        """The policy that people want in the store; None in a fleet whose controllers get their policy directly."""
        if shape.scheduled:
            self.to_push = self.policy = add_timetable(self.policy, random.Random(f"jobs/{seed}"))  # noqa: S311 - reproducible, not secret
        self.policies = 0
        self.full_policy = self.policy
        """The policy with all clusters. `policy` lacks those in `left_out`."""
        self.left_out: list[ClusterName] = []
        self.ever_left_out: set[ClusterName] = set()
        """Clusters that any policy in force has lacked. Runs do not account for their replicas while they are missing.
        """
        self.unnamed: list[tuple[ApplicationName, ClusterName]] = []
        """Clusters that `policy` does not list for an application's DNS name."""
        self.unplaced: list[tuple[ApplicationName, ClusterName]] = []
        """Clusters that `policy` lists in neither an application's DNS name nor its placement."""
        self.ever_edited: set[tuple[ApplicationName, ClusterName]] = set()
        self.in_force = {self.policy.generation: self.policy}
        """Every policy that has been in force, by generation."""

    def enforce_policy(self, policy: Policy) -> None:
        """Make this the policy that every controller must follow."""
        self.policy = self.in_force[policy.generation] = policy
