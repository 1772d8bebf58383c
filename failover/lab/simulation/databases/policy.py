"""Adds a randomly configured database, `orders`, to the policy of a simulation.

The random seed chooses the driver, the members, when a standby may be promoted, and how the simulated applications `shop` and
`ledger` use the database.
"""

from dataclasses import replace
from random import Random

from failover.lab.simulation.fleet import APEX, TTL_S, WRITER_CLUSTERS, ZONE
from failover.model.databases import Database, DatabaseMember, DatabaseUse, Driver, Promote, WriterName
from failover.model.ids import ClusterName, DatabaseName
from failover.model.policy import Policy

ORDERS = DatabaseName("orders")
AFTER_S = 30.0


def with_database(policy: Policy, seed: int) -> Policy:
    """Return the policy with a database that `shop` uses, and for some seeds `ledger` too.

    `shop` usually gets `beside`, which means that it is served only in the region of the database's primary.
    """
    dice = Random(f"database/{seed}")  # noqa: S311 - reproducible, not secret
    driver = dice.choices((Driver.CLOUDNATIVE_PG, Driver.PATRONI), (3, 1))[0]
    promote = dice.choices(tuple(Promote), (2, 3, 4))[0]
    stoppable = dice.random() < 0.5 or promote is Promote.WHEN_FENCED
    members = tuple(
        DatabaseMember(
            cluster=ClusterName(name), host=f"db.{name}.example.net", stateful_set="orders" * stoppable
        )
        for name in WRITER_CLUSTERS[: dice.choice((2, 3))]
    )
    database = Database(
        name=ORDERS,
        driver=driver,
        members=members,
        promote=promote,
        after_s=AFTER_S if promote is Promote.UNFENCED else 0.0,
        dns=WriterName(name=f"orders.{APEX}", zone=ZONE, ttl=TTL_S) if dice.random() < 0.7 else None,
    )
    shop, ledger = policy.applications
    use = DatabaseUse(database=ORDERS, beside=dice.random() < 0.65, restart=dice.random() < 0.4)
    shared = (DatabaseUse(database=ORDERS),) if dice.random() < 0.4 else ()
    applications = (replace(shop, databases=(use,)), replace(ledger, databases=shared))
    return replace(policy, applications=applications, databases=(database,))
