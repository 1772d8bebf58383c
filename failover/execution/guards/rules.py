"""The table of all guards: code (for `--override RULE`), invariant, meaning, and who may override them."""

import difflib
import re
from collections.abc import Iterable
from enum import StrEnum

from failover.model.reasons import Refusal
from failover.model.values import value_type


class RuleStrictness(StrEnum):
    """Whom a guard binds: everybody, everybody except a person who overrides it by name, or automation alone."""

    FIRM = "firm"
    BY_NAME = "by-name"
    AUTOMATION = "automation"


@value_type
class Rule:
    """One guard. `invariant`: the invariant that it keeps; `about`: one sentence for docs/development/invariants.md."""

    code: str
    invariant: str
    about: str
    firmness: RuleStrictness

    @property
    def overridable(self) -> bool:
        return self.firmness is RuleStrictness.BY_NAME


FIRM, BY_NAME, AUTOMATION = RuleStrictness.FIRM, RuleStrictness.BY_NAME, RuleStrictness.AUTOMATION

_TABLE: tuple[tuple[str, str, RuleStrictness, str], ...] = (
    # leadership, journal and plan
    ("lease", "I22", FIRM, ("only the leading controller sends changes, and it stops a safety margin " "(`leaseMargin`) before its leader lease expires")),
    ("epoch", "I22", FIRM, "every change carries the current leader's term number (epoch), so that a former leader's changes can be rejected"),
    ("journal", "I20", FIRM, "nothing is changed while the journal cannot be written"),
    ("doubt", "I28", FIRM, "nothing is changed while the journal is unverified: missing, restored, or inconsistent with the fleet"),
    ("hypothetical", "I25", FIRM, "a what-if plan (`--assume-down`) is never carried out"),
    ("off-plan", "I25", FIRM, "a run sends only the changes of its plan"),
    ("stale-plan", "I15", FIRM, "a plan is carried out only while its assumptions still hold"),
    ("no-evidence", "I2", FIRM, "every change records the probe results that justify it, or the person who requested it"),
    # automation only
    ("paused", "I23", AUTOMATION, "`failover pause` stops automation"),
    ("frozen", "I6", AUTOMATION, "automation freezes when more than `correlatedLimit` regions start to fail at once"),
    ("warm-up", "I7", AUTOMATION, "after a controller starts, automation waits until there are enough probe results"),
    ("not-confirmed", "I3", AUTOMATION, "automation acts only on a confirmed verdict that justifies the run, such as `DOWN` for an evacuation"),
    ("quorum", "I3", AUTOMATION, ("a quorum of the configured vantages must see the outage, and no " "vantage outside the region may see the cluster up")),
    ("stale-evidence", "I2", AUTOMATION, "automation acts only on recent probe results"),
    ("rate", "I8", AUTOMATION, ("automation fails over at most `perHour` regions per hour and `perDay` " "per day; regions that have recovered do not count")),
    ("overloaded", "I8", AUTOMATION, ("after one region has failed over, a second failing region may just be overloaded, so " "automation moves its traffic only if its control plane is down too")),
    ("retry-later", "I8", AUTOMATION, "automation waits longer after each run that failed, or whose replicas were removed again"),
    ("mode", "modes", AUTOMATION, "automation acts only if the application's `mode` allows it"),
    # suspended addresses
    ("not-adaptive", "modes", AUTOMATION, "an address is suspended only with `traffic: adaptive`, and never for a single writer, a database or an application `beside` one"),
    ("name-changes", "I12", AUTOMATION, "suspensions and restores change one record set at most 12 times in an hour; a suspended address can always return"),
    ("older-controller", "I20", AUTOMATION, "no move is made that a running controller is too old to read in the journal"),
    ("by-hand", "I23", AUTOMATION, "no address is restored while a person's run leaves its cluster, or suspended for a failure during which a person restored it"),
    ("suspended", "I13", FIRM, "other runs do not publish a suspended address, and wait instead of removing the only other one"),
    # blast radius and rates
    ("regions-at-once", "I8", BY_NAME, "at most `regionsAtOnce` regions may be out of service (failed over and still unhealthy) at the same time"),
    ("halted", "I23", FIRM, "a run that is halted or waits for approval makes no changes"),
    ("aborted", "I21", FIRM, "a run that is being aborted begins no new step"),
    ("busy", "I21", BY_NAME, "an application has one run at a time; with an override, a manual run replaces the run in progress"),
    ("velocity", "I12", BY_NAME, "each cluster or DNS zone receives at most `changesPerSecond` changes per second"),
    ("share-per-step", "I12", BY_NAME, "one change moves at most `sharePerStep` of a workload's replicas"),
    # capacity and health
    ("still-serving", "I4", BY_NAME, "a cluster that still serves traffic is not evacuated"),
    ("not-serving", "I10", BY_NAME, "a drain or a rebalancing moves replicas between serving clusters only"),
    ("incident", "I6", BY_NAME, ("after an outage, replicas are not rebalanced until the failback; replacement replicas " "that were started for a failing cluster are kept while it fails")),
    ("others-alive", "I6", BY_NAME, "the regions that the plan relies on must have answered probes since the outage began"),
    ("capacity-floor", "I9", BY_NAME, "enough replicas must be ready elsewhere before clients move or replicas are removed"),
    ("shed", "I9", BY_NAME, ("to free capacity, only lower-priority applications are scaled down, and only if `onShortage: shed` " "allows it. An application with a DNS name keeps a replica in each cluster")),
    ("no-target", "I11", BY_NAME, "an application is moved only if another cluster can run it"),
    ("not-stable", "I26", BY_NAME, "a failback requires a cluster that has been healthy for the `stable` period, unless clients fail elsewhere"),
    ("held-down", "I26", BY_NAME, "after a cluster has flapped, a waiting period must pass before the cluster receives replicas or a failback"),
    ("moved-on", "I26", BY_NAME, "this rule has no effect, because failbacks work in any order; the name is still accepted for existing scripts"),
    ("version", "I26", BY_NAME, "traffic returns only to a cluster that runs the desired version"),
    ("failing-check", "I55", BY_NAME, "a planned move sends no additional clients to a cluster where the application fails its health check"),
    # what the planner may use
    ("not-healthy", "I11", BY_NAME, "replicas go only to clusters that are serving traffic"),
    ("cordoned", "people", BY_NAME, "a cordoned cluster takes no replicas"),
    ("inventory-too-old", "I9", BY_NAME, "replicas go only to clusters whose nodes and workloads were read recently; an override uses the last known data"),
    ("no-inventory", "I9", BY_NAME, ("replicas go only to clusters whose nodes and workloads have been read; even " "with an override, a change waits if it needs that data")),
    ("no-capacity", "I9", BY_NAME, "replicas go only to clusters of known capacity; an override assumes that the moved replicas fit"),
    ("foreign-record", "I11", BY_NAME, "while a DNS record points to no endpoint in the policy, its application is not drained and no address is added to it"),
    ("in-vain", "I11", BY_NAME, "a drain, rebalancing, failback or switchover leaves out an application whose move an obstacle certainly defeats, such as a tool that would revert it"),
    ("application-down", "I11", BY_NAME, "a move does not scale an application up in a cluster where clients cannot reach its running replicas"),
    ("source-unreachable", "I10", BY_NAME, "a drain stops replicas only in a cluster whose API server is reachable"),
    ("zone-unreadable", "I15", BY_NAME, "DNS records change only in readable zones; even with an override, changes to unreadable zones wait"),
    # single changes of replicas
    ("absolute", "I18", FIRM, "every change sets an absolute value and includes the resource version that it was computed from"),
    ("order", "I10", FIRM, "a step starts only after the steps that it depends on are done"),
    ("add-before-remove", "I10", BY_NAME, "replacement replicas must be ready before the original replicas are removed"),
    ("single-writer", "I10", BY_NAME, "automation never moves a single writer (a workload that must not run in two places)"),
    ("control-plane", "I4", BY_NAME, "nothing is changed in a cluster whose control plane is not up"),
    ("starts-empty", "I47", BY_NAME, ("a workload that writes to volume claims gets no replicas or clients in a cluster that lacks its data, " "where it would start with empty or outdated volumes")),
    ("deletes-claims", "I52", BY_NAME, "a StatefulSet with `whenScaled: Delete` is not scaled down, because Kubernetes would delete its volume claims"),
    # databases
    ("one-writer", "I48", FIRM, ("a standby database is promoted only while no other member can write, unless a person or " "the setting `promote: unfenced` accepts the risk of two primaries")),
    ("writer-answers", "I48", BY_NAME, "a reachable primary is not replaced by a promotion that may lose writes"),
    ("copy-behind", "I49", BY_NAME, "only the most up-to-date standby database is promoted, and only if its lag is within `maxLag`"),
    ("host-missing", "I51", BY_NAME, "a working primary is not demoted for a standby database whose `host` does not exist in DNS"),
    ("discard", "I52", FIRM, "only `--discard` erases the writes of an old primary, or data on a cluster's volumes that is old or was never seen"),
    # restored volumes
    ("restore-first", "I69", BY_NAME, "a workload with `volumes: restored` starts in another cluster only after a restore; with an override, it starts on that cluster's volumes as they are"),
    ("accept-loss", "I69", FIRM, "a backup that may lack writes is restored only with `evacuate --accept-loss`"),
    ("no-backup", "I69", FIRM, "after a loss, a workload with `volumes: restored` moves only to a cluster that reports a backup of its current data"),
    ("backup-unproven", "I69", BY_NAME, "a workload with `volumes: restored` is not stopped for a move unless the target can read backups"),
    ("restore-runs", "I69", FIRM, "no restore begins, and no workload starts, while an earlier restore may still write to its volumes"),
    ("old-data", "I70", FIRM, "no client is sent to a cluster whose volumes have old data"),
    # single changes of other objects
    ("not-ours", "I31", BY_NAME, "only objects that failover created or adopted are changed"),
    ("conflict", "I31", BY_NAME, "fields that belong to another field manager are not changed"),
    ("due-elsewhere", "I53", FIRM, ("a CronJob that must run in only one cluster (`once`) is not resumed " "while it is active in another reachable cluster")),
    ("steps-first", "I65", FIRM, "no client reaches a cluster before the application's own steps that must precede it, including those that are pending there"),
    ("step-unready", "I65", BY_NAME, "a drain or failback does not begin if the Job of one of the application's own steps could not be created, or if it changes the primary and has no promotion"),
    ("runs-twice", "I53", BY_NAME, "a `once` CronJob is not resumed while an unreachable cluster that may be alive still has it enabled"),
    ("absence", "I36", FIRM, ("only a person's command deletes objects: removing a manifest file or a " "policy entry does not stop or delete anything")),
    ("data", "I36", BY_NAME, "objects that hold data are deleted only with `--with-data`"),
    ("soak", "I38", BY_NAME, ("a new version must serve in one cluster for the `soak` period before " "it rolls out to the others, region by region")),
    ("job-unknown", "I19", BY_NAME, "a Job that must run only once (`once`) is not started again while its outcome is unknown"),
    ("job-unproven", "I19", BY_NAME, ("a deploy continues only after its run-once Job (`once`) is confirmed to have " "succeeded; an override treats the Job as succeeded")),
    ("needed", "I36", BY_NAME, "objects that another application needs are not deleted"),
    ("published", "I13", BY_NAME, "objects are not deleted while DNS names send clients to them"),
    # single changes of record sets
    ("never-empty", "I13", FIRM, "a record set is never left without an address"),
    ("own-names", "I14", FIRM, ("only the policy's DNS names are changed, and never NS, SOA or DS records. For a DNS name with " "`steer`, only the weights or health checks of the clusters' records are changed")),
    ("unknown-endpoint", "I14", FIRM, "only endpoints of the fleet's clusters are published in DNS"),
    ("dead-endpoint", "I13", BY_NAME, "a cluster that is down is not added to DNS"),
    ("serving-member", "I13", BY_NAME, "a cluster that serves clients stays in DNS, unless the run is meant to move traffic away from that cluster"),
    ("still-answered", "I15", BY_NAME, ("after a cluster's routing record is disabled (`steer`), the cluster keeps its " "replicas until name servers stop returning that record")),
)  # fmt: skip

RULES = {
    code: Rule(code=code, invariant=invariant, about=about, firmness=firmness)
    for code, invariant, firmness, about in _TABLE
}

_OVERRIDE = re.compile(r"--override ([a-z-]+)")


def refuse(code: str, sentence: str, *evidence: str, application: str = "") -> Refusal:
    """A refusal by a guard of the table. Raises KeyError for any other code."""
    return Refusal(
        code=code,
        sentence=sentence,
        evidence=evidence,
        application=application,
        overridable=RULES[code].overridable,
    )


def explain_override(code: str) -> str:
    """Says which rule `--override CODE` bypasses, for output that suggests the option."""
    return f"`--override {code}` bypasses this rule: {RULES[code].about}"


def unexplained_overrides(commands: Iterable[str], shown: str) -> list[str]:
    """Explains each `--override` in the suggested `commands`, unless the text already `shown` names that rule."""
    codes = dict.fromkeys(code for command in commands for code in _OVERRIDE.findall(command))
    told = _OVERRIDE.sub("", shown)
    return [
        explain_override(code)
        for code in codes
        if code in RULES and not re.search(rf"`{code}`|(?<![\w-]){code}: ", told)
    ]


def override_error(codes: Iterable[str]) -> str:
    """The error for the first code that is unknown or cannot be overridden; "" if there is none.

    Accepts rules that bind only automation: they never stop a person, so naming them is harmless.
    """
    allowed = sorted(code for code, rule in RULES.items() if rule.overridable)
    for code in codes:
        rule = RULES.get(code)
        if rule is None:
            close = difflib.get_close_matches(code[:120], allowed, n=1, cutoff=0.6)
            hint = f"; did you mean {close[0]}?" if close else "."
            return f"there is no rule {code!r}{hint} These rules can be overridden: {', '.join(allowed)}"
        if rule.firmness is RuleStrictness.FIRM:
            return (
                f"the rule {code} cannot be overridden by anybody: {rule.about}. These "
                f"rules can be overridden: {', '.join(allowed)}"
            )
    return ""
