"""The intervals of the controller's periodic work. Simulations of long periods use longer intervals than the defaults."""

from failover.model.values import value_type


@value_type
class Pace:
    """The controller's intervals.

    `tick_s`: between iterations of the loop. `reconsider_s`: between attempts for the same outage. `status_every_s`,
    `save_every_s`: between writes of the status document and of other saved state. `meters_its_loop`: whether to measure event
    loop lag. `keeps_prepared_s`: how long pre-scaled replicas stay after a loss is no longer suspected.
    """

    tick_s: float = 0.1
    reconsider_s: float = 1.0
    status_every_s: float = 1.0
    save_every_s: float = 5.0
    facts_every_s: float = 1.0
    """The longest time without new facts. A changed verdict, check, inventory, zone or run brings them sooner."""
    conditions_every_s: float = 2.0
    """The longest time without a check of the conditions."""
    manifests_every_s: float = 1.0
    """Between checks for changed manifests. A deploy checks at once."""
    notes_every_s: float = 0.2
    """Between exchanges of notes with the other controllers on etcd."""
    meters_its_loop: bool = True
    keeps_prepared_s: float = 600.0
