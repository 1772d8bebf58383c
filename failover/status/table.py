"""Lists every kind of condition (finding) that `failover status` can report, by its code.

A row gives the default severity, the rank (priority for the first line of the output), where the condition is shown, its
runbook, and a summary template. `counts_as` is its label in the metric `failover_pages_total`. With `present=False`, it does
not affect `status --exit-code`. `part` and `person` say how `causes.py` groups it, and when it asks for a decision.

To add a condition, add a row here and yield `Condition.of(code, subject, sentence=...)` from a function in `of_*.py`.
"""

from collections.abc import Mapping

from failover.status.kind import CausePart, ConditionKind, PersonNeeded, Rank, Severity, Shown

PAGE, WARN, INFO = Severity.PAGE, Severity.WARN, Severity.INFO
TASK, NOTE, ALERT, NOWHERE = Shown.TASK, Shown.NOTE, Shown.ALERT, Shown.NOWHERE
BLIND_SPOT = "blind"
"""The metric label (`counts_as`) of conditions that report a monitoring gap."""


def _blind_spot(severity: Severity, summary: str, *, part: CausePart = CausePart.ALONE) -> ConditionKind:
    return ConditionKind(
        severity, Rank.BLIND, TASK, "something-unseen", summary, counts_as=BLIND_SPOT, part=part
    )


def _notice(runbook: str, *, counts_as: str, part: CausePart = CausePart.ALONE) -> ConditionKind:
    return ConditionKind(
        WARN, Rank.NONE, NOTE, runbook, counts_as=counts_as, present=False, notice=True, part=part
    )


def _database(severity: Severity, rank: Rank, runbook: str) -> ConditionKind:
    person = PersonNeeded.SEPARATELY if rank is Rank.OUTAGE else PersonNeeded.AS_LEAD
    return ConditionKind(
        severity, rank, TASK, runbook, counts_as="database", part=CausePart.DATABASE, person=person
    )


_STEP = ConditionKind(
    PAGE, Rank.WAITS, TASK, "steps", counts_as="step", part=CausePart.RESPONSE, person=PersonNeeded.SEPARATELY
)
_RESTORE = ConditionKind(
    PAGE,
    Rank.WAITS,
    TASK,
    "volumes",
    counts_as="guard.refused",
    part=CausePart.RESPONSE,
    person=PersonNeeded.SEPARATELY,
)
_DRIFT = ConditionKind(WARN, Rank.DIFFERENCE, TASK, "differences", part=CausePart.DRIFT)

TABLE: Mapping[str, ConditionKind] = {
    # Controllers and their store
    "no-controller": ConditionKind(
        PAGE, Rank.NONE, NOWHERE, "controller-dead", counts_as="leader.lost", part=CausePart.STORE
    ),
    "doubt": ConditionKind(
        PAGE,
        Rank.HELD,
        TASK,
        "controller-dead",
        "automation has stopped and waits for an operator to check the journal",
        counts_as="doubt",
    ),
    "frozen": ConditionKind(
        PAGE,
        Rank.HELD,
        TASK,
        "automation-waits",
        "automation is frozen: too many regions appear to fail at once",
        counts_as="frozen",
        as_alert=None,
        part=CausePart.AFTERMATH,
        person=PersonNeeded.ALWAYS,
    ),
    "paused": ConditionKind(
        WARN, Rank.PAUSED, TASK, "automation-waits", "automation is paused until `failover resume`"
    ),
    "warm-up": ConditionKind(
        INFO,
        Rank.STARTING,
        NOWHERE,
        "automation-waits",
        "automation acts as soon as enough vantages report ({ready} of {quorum} vantages are ready)",
    ),
    "journal": ConditionKind(
        PAGE,
        Rank.JOURNAL,
        TASK,
        "controller-dead",
        "the journal cannot be written, so automation does nothing",
        counts_as="journal.trouble",
        part=CausePart.STORE,
    ),
    "disk-full": ConditionKind(
        PAGE,
        Rank.DIFFERENCE,
        TASK,
        "controller-dead",
        "the store's disk is full; the journal is using its emergency reserve",
        counts_as="journal.reserve",
        present=False,
    ),
    "policy-refused": ConditionKind(
        PAGE,
        Rank.DIFFERENCE,
        TASK,
        "something-unseen",
        "the policy files are invalid; the last valid policy stays in force",
        counts_as="policy.refused",
        as_alert=None,
    ),
    "read-later": ConditionKind(INFO, Rank.NONE, NOTE, "something-unseen", counts_as=BLIND_SPOT),
    "no-quorum": ConditionKind(
        PAGE,
        Rank.JOURNAL,
        TASK,
        "store-without-quorum",
        "the store cannot be written, so no changes can be made",
        counts_as="journal.trouble",
        part=CausePart.STORE,
    ),
    "detached": ConditionKind(WARN, Rank.NONE, TASK, "store-without-quorum"),
    "left-by-detach": ConditionKind(
        PAGE,
        Rank.HELD,
        TASK,
        "store-without-quorum",
        "this controller still uses etcd, but another controller's store was detached from etcd",
        part=CausePart.STORE,
    ),
    "volume-fills": ConditionKind(WARN, Rank.BLIND, TASK, "store-fills"),
    "quota-fills": ConditionKind(WARN, Rank.BLIND, TASK, "store-fills"),
    "backup-failed": ConditionKind(
        WARN, Rank.BLIND, TASK, "backups", "the backup of controller {subject} failed"
    ),
    "backup-overdue": ConditionKind(
        WARN, Rank.BLIND, TASK, "backups", "the backup of controller {subject} is overdue"
    ),
    "restore-unfinished": ConditionKind(WARN, Rank.BLIND, TASK, "backups", "a restore has not finished"),
    "store-member": ConditionKind(WARN, Rank.BLIND, TASK, "store-without-quorum", part=CausePart.MEMBER),
    "standby": ConditionKind(
        WARN, Rank.BLIND, TASK, "store-without-quorum", "controller {subject} {state}", part=CausePart.MEMBER
    ),
    "controller-unfit": ConditionKind(WARN, Rank.BLIND, TASK, "something-unseen", part=CausePart.ACCESS),
    "notifier": ConditionKind(
        WARN, Rank.BLIND, TASK, "notifier-fails", "messages do not reach notifier {subject}"
    ),
    "notifier-file": ConditionKind(INFO, Rank.NONE, NOTE, "notifier-fails"),
    # Outages, and the way back
    "loss": ConditionKind(
        PAGE,
        Rank.OUTAGE,
        NOWHERE,
        "region-lost",
        "{place} is {state}",
        counts_as="loss",
        part=CausePart.LOSS,
        person=PersonNeeded.NEVER,
    ),
    "down": ConditionKind(
        PAGE,
        Rank.NONE,
        NOWHERE,
        "something-unseen",
        counts_as=BLIND_SPOT,
        as_alert=None,
        part=CausePart.VERDICT,
        person=PersonNeeded.NEVER,
    ),
    "data-plane-down": ConditionKind(
        PAGE,
        Rank.NONE,
        NOWHERE,
        "something-unseen",
        counts_as=BLIND_SPOT,
        as_alert=None,
        part=CausePart.VERDICT,
        person=PersonNeeded.NEVER,
    ),
    "isolated": ConditionKind(
        PAGE,
        Rank.NONE,
        NOWHERE,
        "something-unseen",
        counts_as=BLIND_SPOT,
        as_alert=None,
        part=CausePart.VERDICT,
        person=PersonNeeded.NEVER,
    ),
    "not-moved": ConditionKind(
        PAGE,
        Rank.NONE,
        TASK,
        "two-things-broken",
        counts_as="guard.refused",
        part=CausePart.RESPONSE,
        person=PersonNeeded.ALWAYS,
    ),
    "refused": ConditionKind(
        PAGE,
        Rank.NONE,
        TASK,
        "two-things-broken",
        counts_as="guard.refused",
        part=CausePart.RESPONSE,
        person=PersonNeeded.ALWAYS,
    ),
    "recommended": ConditionKind(
        WARN, Rank.NONE, TASK, "region-lost", part=CausePart.RESPONSE, person=PersonNeeded.ALWAYS
    ),
    "drained": ConditionKind(INFO, Rank.MOVED, NOTE, "failback", "{move}"),
    "moved": ConditionKind(INFO, Rank.MOVED, NOTE, "failback", "{move}"),
    "returned": ConditionKind(INFO, Rank.MOVED, TASK, "failback", "{move} and waits for its failback"),
    "held-down": ConditionKind(INFO, Rank.NONE, NOWHERE, "failback", as_alert=NOWHERE),
    "risen": ConditionKind(INFO, Rank.NONE, NOTE, "clients-fail", as_alert=NOWHERE),
    # Suspended addresses
    "suspended": ConditionKind(
        WARN,
        Rank.FAILING,
        NOTE,
        "address-suspended",
        "{subject} {verb} DNS for {applications}",
        part=CausePart.CLIENTS,
    ),
    "suspension-waits": ConditionKind(INFO, Rank.NONE, NOTE, "address-suspended"),
    "suspension-lasts": ConditionKind(
        PAGE,
        Rank.FAILING,
        TASK,
        "address-suspended",
        "{place} has been suspended for over {duration}",
        part=CausePart.CLIENTS,
    ),
    "suspension-repeats": ConditionKind(
        PAGE,
        Rank.FAILING,
        TASK,
        "address-suspended",
        "{place} keeps failing, and has been suspended {count} times",
        part=CausePart.CLIENTS,
    ),
    "suspension-undone": ConditionKind(
        PAGE,
        Rank.WAITS,
        TASK,
        "address-suspended",
        "the suspension of {place} did not help, and was undone",
        part=CausePart.CLIENTS,
        person=PersonNeeded.ALWAYS,
    ),
    "suspension-limit": ConditionKind(
        PAGE,
        Rank.WAITS,
        TASK,
        "address-suspended",
        "{place} fails, and its DNS name has changed too often",
        part=CausePart.CLIENTS,
        person=PersonNeeded.ALWAYS,
    ),
    # Runs
    "approval": ConditionKind(
        PAGE,
        Rank.WAITS,
        TASK,
        "region-lost",
        "the {run} waits for approval",
        counts_as="run.opened",
        part=CausePart.RESPONSE,
        person=PersonNeeded.SEPARATELY,
    ),
    "run-halted": ConditionKind(
        PAGE,
        Rank.WAITS,
        TASK,
        "automation-waits",
        "the {run} is halted",
        counts_as="run.halted",
        part=CausePart.RESPONSE,
        person=PersonNeeded.SEPARATELY,
    ),
    "moving": ConditionKind(
        PAGE,
        Rank.RUNNING,
        NOWHERE,
        "region-lost",
        "{run}, {progress}",
        counts_as="run.opened",
        present=False,
        part=CausePart.RESPONSE,
        person=PersonNeeded.NEVER,
    ),
    "running": ConditionKind(INFO, Rank.RUNNING, NOWHERE, "planned-drain", "{run}, {progress}"),
    "run-stopped": ConditionKind(
        WARN, Rank.RUNNING, TASK, "controller-dead", "{run}, {progress}", part=CausePart.STORE
    ),
    "run-partial": ConditionKind(
        PAGE,
        Rank.NONE,
        NOTE,
        "not-enough-room",
        "the {run} ended incomplete",
        counts_as="run.closed",
        present=False,
        part=CausePart.RESPONSE,
        person=PersonNeeded.ALWAYS,
    ),
    "schedule": ConditionKind(
        PAGE,
        Rank.NONE,
        NOTE,
        "planned-drain",
        counts_as="schedule.finished",
        present=False,
        part=CausePart.AFTERMATH,
    ),
    # Applications' own steps. Each is a decision of its own, within the fault that its move answers.
    "step-asks": _STEP,
    "step-failed": _STEP,
    "move-half-made": _STEP,
    "cleanup-pending": _STEP,
    "step-offered": ConditionKind(WARN, Rank.WAITS, TASK, "steps", part=CausePart.RESPONSE),
    "step-pending": ConditionKind(INFO, Rank.NONE, TASK, "steps"),
    # Verdicts that are neither healthy nor an outage
    "intermittent": ConditionKind(
        PAGE,
        Rank.FAILING,
        NOWHERE,
        "two-things-broken",
        "{subject} fails again and again",
        counts_as="failing",
        part=CausePart.LOSS,
        person=PersonNeeded.NEVER,
    ),
    "control-plane-down": ConditionKind(
        WARN,
        Rank.VERDICT,
        NOWHERE,
        "control-plane-lost",
        "the API server of {place} is down",
        part=CausePart.API_SERVER,
    ),
    "control-plane-unknown": ConditionKind(
        WARN,
        Rank.VERDICT,
        NOWHERE,
        "control-plane-lost",
        "the health of the API server of {place} is unknown",
        part=CausePart.API_SERVER,
    ),
    "path-problem": ConditionKind(
        WARN,
        Rank.VERDICT,
        NOWHERE,
        "two-things-broken",
        "vantages disagree about the health of {place}, so automation waits",
        counts_as="failing",
        part=CausePart.VERDICT,
    ),
    "unknown": ConditionKind(
        WARN,
        Rank.VERDICT,
        NOWHERE,
        "something-unseen",
        "there are not yet enough probe results to determine the health of {place}",
        counts_as=BLIND_SPOT,
        part=CausePart.UNSEEN,
    ),
    "degraded": ConditionKind(
        WARN,
        Rank.VERDICT,
        NOWHERE,
        "planned-drain",
        "{place} is slow or returns errors, but is not down",
        part=CausePart.VERDICT,
    ),
    "not-judged": ConditionKind(
        PAGE, Rank.NONE, TASK, "something-unseen", counts_as=BLIND_SPOT, part=CausePart.UNSEEN
    ),
    "probes-blocked": ConditionKind(
        PAGE,
        Rank.VERDICT,
        TASK,
        "something-unseen",
        "probes of {clusters} get HTTP {statuses}",
        counts_as=BLIND_SPOT,
    ),
    "lone-dissenter": ConditionKind(
        PAGE, Rank.NONE, ALERT, "two-things-broken", counts_as="failing", part=CausePart.VERDICT
    ),
    "no-dissent": ConditionKind(
        INFO, Rank.NONE, ALERT, "something-unseen", counts_as=BLIND_SPOT, part=CausePart.AFTERMATH
    ),
    "badly-served": ConditionKind(INFO, Rank.NONE, TASK, "planned-drain"),
    # Blind spots: what the controller cannot see. `failover status` lists them in this order, so the worst is first.
    "loss-unseen": _blind_spot(
        WARN,
        "too few vantages are voting, so a future outage could not be confirmed",
        part=CausePart.AFTERMATH,
    ),
    "cluster-unreadable": _blind_spot(
        WARN, "cluster {subjects} cannot be read, so it receives no new replicas", part=CausePart.API_SERVER
    ),
    "application-unreadable": _blind_spot(
        WARN,
        "application {subjects} cannot be read from the API server, so its state in that cluster is unknown",
        part=CausePart.API_SERVER,
    ),
    "step-unready": _blind_spot(WARN, "a step of application {subjects} could not run in that cluster"),
    "fence-missing": _blind_spot(PAGE, "cluster {subjects} would not reject changes from a former leader"),
    "cluster-replaced": ConditionKind(
        PAGE,
        Rank.BLIND,
        TASK,
        "replace-cluster",
        "the kubeconfig of {subjects} points to a different cluster",
        counts_as="cluster.stranger",
    ),
    "kubeconfig-unreadable": _blind_spot(WARN, "the kubeconfig of {subjects} cannot be read any more"),
    "key-unreadable": _blind_spot(
        WARN, "the key of DNS zone {subjects} cannot be read any more", part=CausePart.ZONE
    ),
    "credentials-end": _blind_spot(WARN, "the credentials for {subjects} expire soon"),
    "zone-credentials-end": _blind_spot(WARN, "the credentials for DNS zone {subjects} expire soon"),
    "user-token-ends": ConditionKind(
        WARN,
        Rank.NONE,
        NOTE,
        "rotate-credentials",
        "the token of user {subjects} expires soon or has expired",
    ),
    "sign-on": ConditionKind(
        WARN,
        Rank.NONE,
        NOTE,
        "rotate-credentials",
        "people may be unable to sign in at {subjects}",
        present=False,
    ),
    "same-cluster": _blind_spot(WARN, "cluster {subjects} is in the policy twice"),
    "vantage-silent": _blind_spot(WARN, "vantage {subjects} is silent", part=CausePart.MEMBER),
    "self-suspect": _blind_spot(
        WARN, "vantage {subjects} fails its own network check and does not vote", part=CausePart.MEMBER
    ),
    "vantage-voteless": _blind_spot(
        WARN, "vantage {subjects} cannot vote on the health of any cluster", part=CausePart.MEMBER
    ),
    "reference-unasked": _blind_spot(
        WARN, "vantage {subjects} skips some addresses in its own network check"
    ),
    "certificate": _blind_spot(WARN, "a certificate must be renewed"),
    "application-certificate": _blind_spot(WARN, "the certificate of {subjects} expires soon"),
    "checks-challenged": _blind_spot(WARN, "a firewall challenges the checks of {subjects}"),
    "vantage-lacks-secret": _blind_spot(WARN, "vantage {subjects} lacks a valid secret for a probe"),
    "vantage-twice": _blind_spot(WARN, "two processes report as vantage {subjects}"),
    "cluster-twice": _blind_spot(WARN, "two processes send heartbeats under the same name, {subjects}"),
    "vantage-claims": _blind_spot(
        WARN, "vantage {subjects} reports a replaced journal, which no other vantage confirms"
    ),
    "vantage-clock": _blind_spot(WARN, "the clock of vantage {subjects} differs from the controller's"),
    "port-crowded": _blind_spot(
        WARN, "many unauthenticated connections from {subjects} occupy the port that vantages report to"
    ),
    "vantage-cordoned": ConditionKind(
        INFO, Rank.NONE, NOWHERE, "something-unseen", counts_as=BLIND_SPOT, as_alert=NOWHERE
    ),
    # DNS
    "dead-address": ConditionKind(
        PAGE,
        Rank.OUTAGE,
        TASK,
        "differences",
        counts_as="dead-address",
        part=CausePart.CLIENTS,
        person=PersonNeeded.ALWAYS,
    ),
    "address-down": ConditionKind(
        PAGE, Rank.OUTAGE, TASK, "differences", counts_as="dead-address", part=CausePart.CLIENTS
    ),
    "still-answered": ConditionKind(
        PAGE, Rank.OUTAGE, TASK, "dns-refuses", "{name} still resolves to {cluster}", part=CausePart.ZONE
    ),
    "withheld": ConditionKind(
        WARN,
        Rank.DIFFERENCE,
        TASK,
        "dns-refuses",
        "the DNS provider finds {clusters} unhealthy for {name}",
        part=CausePart.ZONE,
    ),
    "zone-refuses": ConditionKind(
        PAGE,
        Rank.WAITS,
        TASK,
        "dns-refuses",
        "DNS zone {subject} {verb} updates",
        counts_as="dns.server",
        part=CausePart.ZONE,
    ),
    "zone-unreadable": ConditionKind(
        WARN,
        Rank.VERDICT,
        NOTE,
        "something-unseen",
        "DNS zone {subject} cannot be read",
        counts_as=BLIND_SPOT,
        part=CausePart.ZONE,
    ),
    "name-server": ConditionKind(
        PAGE, Rank.NONE, NOTE, "dns-refuses", counts_as="dns.server", present=False, part=CausePart.ZONE
    ),
    "unprobed-address": ConditionKind(
        INFO,
        Rank.DIFFERENCE,
        NOWHERE,
        "differences",
        "{subject} sends clients to an address that no probe checks",
    ),
    "zone": ConditionKind(INFO, Rank.NONE, NOTE, "dns-refuses"),
    "no-names": ConditionKind(INFO, Rank.NONE, NOTE, "dns-refuses"),
    # Drift from the desired state. The summary is the first clause of the planner's sentence.
    "name-deleted": ConditionKind(PAGE, Rank.OUTAGE, TASK, "differences", part=CausePart.CLIENTS),
    "no-replicas": ConditionKind(
        PAGE, Rank.OUTAGE, TASK, "differences", counts_as="dead-address", part=CausePart.CLIENTS
    ),
    "served-without-replicas": _DRIFT,
    "workload-not-started": ConditionKind(PAGE, Rank.OUTAGE, TASK, "differences"),
    "writer-runs-twice": ConditionKind(PAGE, Rank.OUTAGE, TASK, "differences"),
    "member-on": ConditionKind(PAGE, Rank.DIFFERENCE, TASK, "differences", part=CausePart.DRIFT),
    "not-deployed": ConditionKind(INFO, Rank.DIFFERENCE, TASK, "differences"),
    "name-missing": _DRIFT,
    "name-dropped": ConditionKind(WARN, Rank.DIFFERENCE, TASK, "differences"),
    "left-behind": _DRIFT,
    "name-lacks": _DRIFT,
    "name-holds": _DRIFT,
    "name-unwritable": ConditionKind(WARN, Rank.DIFFERENCE, TASK, "differences"),
    "workload-missing": _DRIFT,
    "selection-incomplete": ConditionKind(WARN, Rank.DIFFERENCE, TASK, "differences"),
    "metrics-unknown": ConditionKind(INFO, Rank.NONE, NOTE, "something-unseen"),
    "other-release": ConditionKind(INFO, Rank.NONE, NOTE, "failback"),
    "workload-unlisted": ConditionKind(INFO, Rank.NONE, NOTE, "differences"),
    "replicas-held": ConditionKind(INFO, Rank.NONE, NOTE, "replicas-held"),
    "holds-orphaned": ConditionKind(
        WARN, Rank.DIFFERENCE, TASK, "replicas-held", "replica counts are held that no failback will release"
    ),
    "obstacle": ConditionKind(
        WARN, Rank.BLIND, TASK, "obstacles", "a failover of {applications} would be in vain", forecast=True
    ),
    "in-vain": ConditionKind(
        PAGE, Rank.WAITS, TASK, "obstacles", part=CausePart.RESPONSE, person=PersonNeeded.SEPARATELY
    ),
    "holds-broken": ConditionKind(
        WARN, Rank.BLIND, TASK, "replicas-held", "cluster {subject} cannot hold replica counts"
    ),
    "newer-version": _DRIFT,
    "old-version": _DRIFT,
    "unproven-version": _DRIFT,
    "rollout-stopped": _DRIFT,
    "too-few-replicas": _DRIFT,
    "surplus-replicas": _DRIFT,
    "misplaced-replicas": _DRIFT,
    "stuck-replicas": _DRIFT,
    "torn": _DRIFT,
    "cron-job": _DRIFT,
    "cron-job-stranded": ConditionKind(
        WARN, Rank.DIFFERENCE, TASK, "control-plane-lost", part=CausePart.RESPONSE
    ),
    "event-consumer": _DRIFT,
    # Replicas and capacity
    "clients-fail": ConditionKind(
        PAGE, Rank.OUTAGE, TASK, "clients-fail", "clients of {subject} fail{where}", part=CausePart.CLIENTS
    ),
    "not-ready": ConditionKind(
        WARN,
        Rank.REPLICAS,
        NOWHERE,
        "not-enough-room",
        "{subject} has {ready} of {wanted} replicas ready",
        present=False,
        part=CausePart.REPLICAS,
    ),
    "uneven": ConditionKind(
        WARN,
        Rank.REPLICAS,
        TASK,
        "not-enough-room",
        "{subject} has too few ready replicas for the traffic that DNS sends to {places}",
        present=False,
        part=CausePart.REPLICAS,
    ),
    "cannot-start": ConditionKind(INFO, Rank.NONE, NOTE, "not-enough-room", present=False),
    "unclear-replicas": ConditionKind(INFO, Rank.NONE, NOTE, "differences", present=False),
    "owed": ConditionKind(INFO, Rank.NONE, NOTE, "differences"),
    "set-back": ConditionKind(
        PAGE,
        Rank.NONE,
        NOTE,
        "not-enough-room",
        counts_as="workload.taken-back",
        present=False,
        part=CausePart.REPLICAS,
        person=PersonNeeded.ALWAYS,
    ),
    "promise": ConditionKind(
        PAGE,
        Rank.NONE,
        NOTE,
        "not-enough-room",
        counts_as="survivability",
        present=False,
        forecast=True,
        part=CausePart.AFTERMATH,
    ),
    # Databases. The planner writes the summary, and decides in each case whether it pages.
    "no-writer": _database(PAGE, Rank.OUTAGE, "database-waits"),
    "writer-stranded": _database(PAGE, Rank.OUTAGE, "database-waits"),
    "writer-unreachable": _database(PAGE, Rank.OUTAGE, "database-waits"),
    "two-writers": _database(PAGE, Rank.OUTAGE, "old-writer-is-back"),
    "writer-name": _database(PAGE, Rank.DIFFERENCE, "database-waits"),
    "unfenced": _database(PAGE, Rank.DIFFERENCE, "old-writer-is-back"),
    "copy-diverged": _database(WARN, Rank.DIFFERENCE, "old-writer-is-back"),
    "copy-behind": _database(WARN, Rank.DIFFERENCE, "database-waits"),
    "member-not-ready": _database(WARN, Rank.DIFFERENCE, "database-waits"),
    "host-missing": _database(WARN, Rank.DIFFERENCE, "database-waits"),
    "database-unseen": _database(WARN, Rank.DIFFERENCE, "database-waits"),
    # Workloads with `volumes: restored`
    "backup-late": ConditionKind(WARN, Rank.DIFFERENCE, TASK, "volumes"),
    "downtime-lasts": ConditionKind(
        PAGE, Rank.NONE, TASK, "volumes", "{subject} is down while its volumes move"
    ),
    "restore-waits": _RESTORE,
    "restore-blocked": _RESTORE,
    # Drills and recovery objectives
    "drill": ConditionKind(INFO, Rank.RUNNING, NOTE, "drill", "drill {subject} of {domain} is under way"),
    "drill-away": ConditionKind(
        PAGE, Rank.WAITS, TASK, "drill", "drill {drill} could not fail back to {subject}"
    ),
    "drill-failed": ConditionKind(WARN, Rank.NONE, NOTE, "drill", present=False),
    "drill-unplayed": ConditionKind(
        WARN, Rank.NONE, NOTE, "drill", "drill {subject} did not run the last {times} times", present=False
    ),
    "promise-missed": ConditionKind(
        WARN,
        Rank.NONE,
        NOTE,
        "drill",
        "A recovery objective was missed in the outage of {domain} on {day}",
        present=False,
    ),
    "rpo-missed": ConditionKind(
        PAGE,
        Rank.NONE,
        NOTE,
        "database-waits",
        "{name} misses its rpo",
        counts_as="rpo-missed",
        forecast=True,
    ),
    "promise-too-short": ConditionKind(
        WARN,
        Rank.NONE,
        NOTE,
        "drill",
        "A failover takes longer than a recovery time objective (`rto`) allows",
        present=False,
        forecast=True,
    ),
    # Notices: recent events in one controller. They describe the past, so they never page.
    "defect": _notice("controller-dead", counts_as="defect"),
    "leader.lost": _notice("controller-dead", counts_as="leader.lost", part=CausePart.AFTERMATH),
    "holds.failed": _notice("replicas-held", counts_as="holds.failed", part=CausePart.AFTERMATH),
    "change.fenced": _notice("controller-dead", counts_as="change.fenced", part=CausePart.AFTERMATH),
    "journal.trouble": _notice("controller-dead", counts_as="journal.trouble", part=CausePart.STORE),
    "user.emergency": _notice("rotate-credentials", counts_as="user.emergency"),
    "clock.jump": _notice("automation-waits", counts_as="clock.jump"),
    "dns.silent": _notice("dns-refuses", counts_as="dns.silent", part=CausePart.ZONE),
    "dns.stranded": _notice("dns-refuses", counts_as="dns.stranded", part=CausePart.ZONE),
    "run.gives-way": _notice("two-things-broken", counts_as="run.gives-way", part=CausePart.RESPONSE),
    "run.widened": _notice("planned-drain", counts_as="run.widened", part=CausePart.RESPONSE),
    "schedule.refused": _notice("planned-drain", counts_as="schedule.refused", part=CausePart.AFTERMATH),
    "window.failed": _notice("planned-drain", counts_as="window.failed", part=CausePart.AFTERMATH),
}

UNLISTED = ConditionKind(WARN, Rank.DIFFERENCE, TASK, "something-unseen", counts_as=BLIND_SPOT)
"""The row for a code that only a newer controller knows. Its condition is still shown, and still counts."""
UNLISTED_NOTICE = _notice(UNLISTED.runbook, counts_as=UNLISTED.counts_as)
"""The severity, rank and place of a notice that only a newer controller knows."""

NOTICES = frozenset(code for code, kind in TABLE.items() if kind.notice)
PAGE_NAMES = tuple(sorted({kind.counts_as for kind in (UNLISTED, *TABLE.values())}))
"""The values of `name` in `failover_pages_total`."""


def kind_of(code: str) -> ConditionKind:
    return TABLE.get(code, UNLISTED)
