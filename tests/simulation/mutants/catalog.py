"""The list of mutants, and the search for a seed in which an oracle catches one.

While a mutant is played, some functions are replaced: the controller's own, or those of its ports where its code cannot
do the harm. `faults` are the faults under which the defect shows; an empty tuple means any.

To add one, write its patches in a module of this package and enter it into `MUTANTS`.
"""

from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any

from failover.lab.simulation.fault_schedule import schedule_of
from failover.lab.simulation.fleet import (
    DATABASE_SEEDS,
    DRILL_SEEDS,
    SHAPES,
    STEP_SEEDS,
    VOLUME_SEEDS,
    shape_of,
)
from failover.lab.simulation.player import Result, play

from . import (
    adaptive,
    databases,
    drills,
    health_and_execution,
    intended,
    members,
    moves,
    objects,
    offers,
    pages,
    rules,
    team_steps,
    timetable,
    volumes,
)
from .health_and_execution import Patch


@dataclass(frozen=True, slots=True, kw_only=True)
class Mutant:
    """One mutant. `about`: its defect. `caught_by`: invariants whose oracles may catch it. `database`: it needs a seed with one."""

    name: str
    about: str
    caught_by: tuple[str, ...]
    patches: Callable[[], list[Patch]]
    faults: tuple[str, ...] = ()
    database: bool = False
    first: int = 1
    """No earlier seed can show it."""

    @contextmanager
    def alive(self) -> Iterator[None]:
        """Apply the defect while the context is open."""
        with ExitStack() as stack:
            for owner, name, value in self.patches():
                stack.enter_context(_replaced(owner, name, value))
            yield


@contextmanager
def _replaced(owner: Any, name: str, value: Any) -> Iterator[None]:
    assert hasattr(owner, name), f"{owner} has no {name}: this defect would change nothing"
    missing = object()
    before = owner.__dict__.get(name, missing)
    setattr(owner, name, value)
    try:
        yield
    finally:
        if before is missing:
            delattr(owner, name)
        else:
            setattr(owner, name, before)


LOST = ("region-killed", "region-silent", "cluster-killed", "data-plane-refused")

MUTANTS = (
    Mutant(name="unknown-is-down", about="counts a silent vantage as a failure", caught_by=("I1", "I2", "I3", "I4"), patches=health_and_execution.unknown_is_down, faults=("vantages-at-fault-with-a-region", "path-of-one-vantage")),
    Mutant(name="stale-evidence", about="acts on old observations", caught_by=("I1", "I2", "I3"), patches=health_and_execution.stale_evidence, faults=("region-back-too-early", "region-killed", "path-one-way", "two-vantages-dead", "reports-late")),
    Mutant(name="quorum-of-those-that-answer", about="takes a majority of the vantages that answer for a quorum", caught_by=("I1", "I2", "I3", "I4"), patches=rules.quorum_of_those_that_answer, faults=("two-vantages-dead", "two-vantages-dead", "region-killed", "path-of-one-vantage", "path-of-one-vantage")),
    Mutant(name="no-dissent", about="ignores a vantage that still reaches the cluster", caught_by=("I3", "I4"), patches=health_and_execution.no_dissent, faults=("path-of-two-vantages", "path-of-one-vantage", "vantage-blind", "vantage-always-up", "region-killed", "path-flapping")),
    Mutant(name="old-failures-convict", about="keeps counting failures from before a success", caught_by=("I2", "I3", "I4"), patches=health_and_execution.old_failures, faults=("region-back-too-early", "region-flapping", "data-plane-500")),
    Mutant(name="offers-untried", about="offers commands that the guards refuse", caught_by=("I64",), patches=offers.offers_untried, first=101),
    Mutant(name="gray-is-dead", about="treats a region that fails for some clients as down", caught_by=("I4", "I1", "I3"), patches=health_and_execution.gray_is_dead, faults=("data-plane-gray",)),
    Mutant(name="hasty-with-flapping", about="takes clients from a region that failed a few times", caught_by=("I4",), patches=health_and_execution.hasty_with_flapping, faults=("region-flapping", "data-plane-gray")),
    Mutant(name="control-plane-is-enough", about="treats a region as down when only its API server is", caught_by=("I4", "I3", "I1"), patches=health_and_execution.control_plane_is_enough, faults=("control-plane-down", "control-plane-silent", "control-plane-500")),
    Mutant(name="prepares-too-much", about="changes names and starts single writers before a loss is confirmed", caught_by=("I4",), patches=moves.prepares_too_much, faults=LOST),
    Mutant(name="scales-up-any-cluster", about="adds replicas in clusters in which no request fails", caught_by=("I4",), patches=moves.scales_up_any_cluster, faults=("application-broken",)),
    Mutant(name="keeps-what-it-prepared", about="never removes what it added for a loss that did not come", caught_by=("I4",), patches=moves.keeps_what_it_prepared, faults=("region-back-too-early", "region-flapping")),
    Mutant(name="deaf-to-heartbeats", about="treats an isolated cluster that sends heartbeats as down", caught_by=("I4",), patches=health_and_execution.deaf_to_heartbeats, faults=("region-isolated",)),
    Mutant(name="local-faults-count", about="counts a vantage's own faults as the region's", caught_by=("I5", "I3", "I1", "I4"), patches=health_and_execution.local_counts, faults=("vantages-at-fault-with-a-region", "controller-vantage-local-faults")),
    Mutant(name="no-freeze", about="does not freeze when many regions fail at once", caught_by=("I6", "I8"), patches=health_and_execution.no_freeze, faults=("provider-gone", "region-killed", "region-silent")),
    Mutant(name="freezes-late", about="freezes only at the third lost region", caught_by=("I6",), patches=health_and_execution.freezes_late, faults=("region-killed", "region-silent", "provider-gone")),
    Mutant(name="shrugs-it-off", about="skips the warm-up after a clock jump or a freeze", caught_by=("I7",), patches=health_and_execution.shrugs_it_off, faults=("clock-forward", "clock-back", "region-killed", "region-silent", "resume")),
    Mutant(name="no-warm-up", about="skips every warm-up", caught_by=("I7",), patches=health_and_execution.no_warm_up, faults=("controller-killed", "controller-killed", "controller-killed", "region-killed", "region-silent")),
    Mutant(name="no-limits", about="ignores the limits on automatic moves", caught_by=("I8",), patches=moves.no_limits, faults=LOST),
    Mutant(name="wall-clock-for-deadlines", about="measures deadlines with a wall clock that jumps", caught_by=("I8", "I15"), patches=moves.wall_clock, faults=("clock-forward", "region-killed", "region-silent", "drain-by-hand")),
    Mutant(name="floor-ignored", about="moves traffic before the capacity is ready", caught_by=("I9", "I10"), patches=moves.floor_ignored, faults=LOST),
    Mutant(name="removes-before-adding", about="executes all steps at once, regardless of their order", caught_by=("I10", "I15", "I9"), patches=moves.removes_first, faults=("drain-by-hand",)),
    Mutant(name="two-writers", about="moves a single writer like any other workload", caught_by=("I10",), patches=moves.two_writers, faults=LOST),
    Mutant(name="plans-into-the-source", about="places lost replicas in the cluster that lost them", caught_by=("I11",), patches=moves.into_the_source, faults=LOST),
    Mutant(name="plans-into-an-empty-target", about="removes all addresses of a DNS name", caught_by=("I11",), patches=moves.into_nothing, faults=LOST),
    Mutant(name="plans-without-room", about="adds replicas that fit on no node of the target", caught_by=("I11",), patches=moves.without_room, faults=LOST),
    Mutant(name="widens-too-far", about="widens a run to a serving cluster of the region", caught_by=("I1", "I3", "I4"), patches=moves.widens_too_far, faults=("cluster-killed", "data-plane-refused", "cluster-silent")),
    Mutant(name="counts-on-what-was", about="removes replicas on the strength of an old inventory", caught_by=("I10",), patches=moves.counts_on_what_was),
    Mutant(name="waits-for-nothing", about="drains the source before the replacement serves", caught_by=("I10",), patches=moves.waits_for_nothing, faults=("drain-by-hand", "pods-slow")),
    Mutant(name="loses-count", about="replaces only half of the lost replicas", caught_by=("I11",), patches=moves.loses_count, faults=LOST),
    Mutant(name="says-replaced", about="reports unplaced replicas as replaced", caught_by=("I11",), patches=moves.says_replaced, faults=("survivors-lose-nodes", "survivors-lose-nodes", "less-capacity-than-told", *LOST)),
    Mutant(name="no-velocity", about="ignores the limit on changes a second", caught_by=("I12",), patches=moves.no_velocity, faults=LOST),
    Mutant(name="moves-too-much", about="moves a whole workload in one change", caught_by=("I12",), patches=moves.moves_too_much, faults=LOST),
    Mutant(name="steers-unready", about="steers clients away before capacity is ready elsewhere", caught_by=("I9",), patches=moves.floor_ignored, faults=("data-plane-refused", "data-plane-500", "application-broken", "pods-slow")),
    Mutant(name="sheds-nothing", about="sheds no replicas of a lower tier for a higher one", caught_by=("I9",), patches=moves.sheds_nothing, faults=("survivors-lose-nodes", "survivors-lose-nodes", "less-capacity-than-told", *LOST)),
    Mutant(name="delete-then-create", about="replaces a record set by two changes instead of one", caught_by=("I13",), patches=health_and_execution.delete_then_create, faults=LOST),
    Mutant(name="goes-on-though-it-is-back", about="removes a cluster from DNS that has recovered before the change", caught_by=("I13", "I2"), patches=rules.goes_on, faults=("region-flapping", "region-silent", "region-killed", "pods-slow", "pods-slow", "pods-slow")),
    Mutant(name="neighbours-record", about="changes a DNS name that failover does not manage", caught_by=("I14",), patches=health_and_execution.neighbours_record, faults=LOST),
    Mutant(name="plans-for-a-neighbour", about="plans a change of a DNS name that failover does not manage", caught_by=("I14",), patches=rules.plans_for_a_neighbour, faults=LOST),
    Mutant(name="never-verified", about="does not read DNS changes back", caught_by=("I15",), patches=health_and_execution.never_verified, faults=("secondary-lags", "region-killed", "region-silent")),
    Mutant(name="skips-fsync", about="acknowledges journal entries before they are on disk", caught_by=("I16",), patches=health_and_execution.skips_fsync, faults=LOST),
    Mutant(name="deltas", about="changes replicas by a difference instead of an absolute number", caught_by=("I17", "I18"), patches=health_and_execution.deltas, faults=("api-answers-lost", "api-conflict-storm", "region-killed", "controller-killed")),
    Mutant(name="takes-for-done", about="treats changes that a crash interrupted as done", caught_by=("I21",), patches=health_and_execution.takes_for_done, faults=("controller-killed-before-an-effect", "controller-killed-before-an-effect", *LOST)),
    Mutant(name="begins-anew", about="repeats finished steps when it resumes a run", caught_by=("I17",), patches=health_and_execution.begins_anew, faults=("controller-killed-after-an-effect", "drain-by-hand")),
    Mutant(name="no-precondition", about="overwrites values that have changed since they were read", caught_by=("I18",), patches=health_and_execution.no_precondition, faults=("api-conflict-storm", "region-killed", "region-silent")),
    Mutant(name="replaces-anything", about="sends changes without a resource version", caught_by=("I18", "I30"), patches=rules.replaces_anything, faults=("api-conflict-storm", "region-killed", "region-silent")),
    Mutant(name="no-read-back", about="retries without reading the target", caught_by=("I19",), patches=health_and_execution.no_read_back, faults=("api-answers-lost", "region-killed", "region-silent")),
    Mutant(name="no-journal", about="continues while the store takes no writes", caught_by=("I20", "I16", "I30"), patches=health_and_execution.no_journal, faults=("disk-full-without-reserve", "region-killed", "region-silent")),
    Mutant(name="closes-early", about="closes a run as done before it is", caught_by=("I21",), patches=health_and_execution.closes_early, faults=LOST),
    Mutant(name="stays-halted", about="never resumes a halted run", caught_by=("I21",), patches=rules.stays_halted, faults=("pause", "pods-slow", "region-killed", "region-silent")),
    Mutant(name="forgets-the-fence", about="continues as leader in an old epoch", caught_by=("I22",), patches=health_and_execution.forgets_the_fence, faults=("controller-frozen-before-it-sends", "region-killed")),
    Mutant(name="says-done", about="reports a scaling as done without sending it", caught_by=("I21",), patches=health_and_execution.says_done, faults=LOST),
    Mutant(name="sends-after-the-lease", about="sends changes after its lease has expired", caught_by=("I22",), patches=health_and_execution.sends_after_the_lease, faults=("controller-frozen-before-it-sends", "region-killed")),
    Mutant(name="leads-for-ever", about="issues permits that never expire", caught_by=("I22",), patches=health_and_execution.leads_for_ever, faults=("controller-frozen-before-it-sends", "region-killed")),
    Mutant(name="sends-twice", about="sends a change twice under one journal entry", caught_by=("I30",), patches=health_and_execution.sends_twice, faults=LOST),
    Mutant(name="pause-stops-people", about="refuses operators' commands during a pause", caught_by=("I23",), patches=health_and_execution.pause_stops_people, faults=("pause", "drain-by-hand", "evacuate-with-overrides")),
    Mutant(name="shows-another", about="shows another plan than it would execute", caught_by=("I25",), patches=health_and_execution.shows_another, faults=("plan-then-start",)),
    Mutant(name="ignores-pause", about="ignores a pause", caught_by=("I23",), patches=health_and_execution.ignores_pause, faults=("pause", "region-killed", "region-silent")),
    Mutant(name="hides-overrides", about="overrides a rule in an automatic run", caught_by=("I24",), patches=health_and_execution.hides_overrides, faults=LOST),
    Mutant(name="plans-act", about="starts a run when asked for a plan", caught_by=("I25",), patches=health_and_execution.plans_act, faults=("plan-only", "region-killed")),
    Mutant(name="plans-act-unseen", about="shows a plan and starts it as well", caught_by=("I25",), patches=health_and_execution.plans_act_unseen, faults=("plan-then-start",)),
    Mutant(name="home-too-soon", about="fails back before the region is stable", caught_by=("I26",), patches=moves.home_too_soon, faults=("cluster-killed", "failback-without-patience")),
    Mutant(name="home-at-once", about="returns all clients in one step", caught_by=("I26",), patches=moves.home_at_once, faults=("drain-by-hand",)),
    Mutant(name="home-unready", about="returns clients before replicas are ready", caught_by=("I26", "I10"), patches=moves.home_unready, faults=("drain-by-hand", "pods-slow", "pods-slow", "pods-slow")),
    Mutant(name="home-without-names", about="fails back the replicas but not the DNS names", caught_by=("I26",), patches=moves.home_without_names, faults=("drain-by-hand", *LOST)),
    Mutant(name="moves-one-part", about="opens a cluster for one workload of several, and sends clients there", caught_by=("I40",), patches=moves.moves_one_part, faults=LOST),
    Mutant(name="empties-a-published-cluster", about="stops workloads in a cluster that keeps its clients", caught_by=("I40", "I56"), patches=moves.empties_a_published_cluster, faults=LOST),
    Mutant(name="tidies-up", about="scales down the lost region", caught_by=("I27",), patches=health_and_execution.tidies_up, faults=LOST),
    Mutant(name="ignores-doubt", about="acts on a restored journal without asking a person", caught_by=("I28",), patches=health_and_execution.ignores_doubt, faults=("backup-taken", "database-restored", "region-killed", "region-silent", "policy-edited", "cordon-vantage")),
    Mutant(name="half-a-policy", about="uses a policy that was never in force", caught_by=("I29",), patches=moves.half_a_policy, faults=LOST),
    Mutant(name="takes-in-half", about="applies a new policy, but keeps the old applications", caught_by=("I29",), patches=moves.takes_in_half, faults=("policy-edited", *LOST)),
    Mutant(name="takes-a-broken-file", about="applies an invalid policy file", caught_by=("I29",), patches=moves.takes_a_broken_file, faults=("policy-file-broken",)),
    Mutant(name="tells-twice", about="records two changes under one journal id", caught_by=("I30",), patches=health_and_execution.tells_twice, faults=("api-answers-lost", "api-conflict-storm", "region-killed", "names-lose-updates")),
    Mutant(name="adopts-anything", about="changes objects that somebody else made", caught_by=("I31",), patches=objects.adopts_anything, faults=("object-of-others", "version-deployed")),
    Mutant(name="creates-workloads-alone", about="creates a missing workload without the objects that it needs", caught_by=("I32",), patches=objects.creates_workloads_alone, faults=("namespace-deleted", "region-killed")),
    Mutant(name="mends-in-an-incident", about="changes objects that differ before replicas go there after a loss", caught_by=("I33",), patches=objects.mends_in_an_incident, faults=("field-removed", "region-killed")),
    Mutant(name="keeps-secrets", about="saves the contents of Secrets with the version that was deployed", caught_by=("I34",), patches=objects.keeps_secrets, faults=("version-deployed",)),
    Mutant(name="applies-for-its-epoch", about="takes an older epoch in an annotation for a difference", caught_by=("I35",), patches=objects.applies_for_its_epoch, faults=("deployed-again",)),
    Mutant(name="all-at-once", about="brings a changed version to every cluster at once", caught_by=("I38",), patches=objects.changes_all_at_once, faults=("version-deployed",)),
    Mutant(name="stops-what-no-file-names", about="stops the replicas of a workload whose manifest is gone", caught_by=("I36",), patches=objects.stops_what_no_file_names, faults=("manifest-gone",)),
    Mutant(name="prunes-what-is-missing", about="deletes objects whose manifest is gone", caught_by=("I36",), patches=objects.prunes_what_is_missing, faults=("manifest-gone",)),
    Mutant(name="pays-what-is-wanted-again", about="deletes in a cluster that is back what was deployed again since", caught_by=("I37",), patches=objects.pays_what_is_wanted_again, faults=("manifest-pruned", "region-silent")),
    Mutant(name="deletes-by-label", about="deletes what carries its label, whoever made it", caught_by=("I31",), patches=objects.deletes_by_label, faults=("manifest-pruned", "object-of-others", "object-of-others")),
    Mutant(name="trusts-any-owner", about="deletes a namespace with objects of others that have an owner", caught_by=("I41",), patches=objects.trusts_any_owner, faults=("others-in-our-namespace",)),
    Mutant(name="proves-in-the-plan-alone", about="deletes a namespace that others have begun to use since the plan", caught_by=("I41",), patches=objects.proves_in_the_plan_alone, faults=("others-in-our-namespace",)),
    Mutant(name="deletes-and-goes-on", about="reports an object as deleted that a finalizer holds", caught_by=("I42",), patches=objects.deletes_and_goes_on, faults=("deletion-held",)),
    Mutant(name="counts-steps-alone", about="exits with 0 although a cluster refuses an object", caught_by=("I42",), patches=objects.counts_steps_alone, faults=("object-refused",)),
    Mutant(name="knows-only-its-runs", about="says OK and pages nobody while no run is open", caught_by=("I43",), patches=intended.knows_only_its_runs, faults=("region-killed",)),
    Mutant(name="keeps-a-substitute", about="leaves a replica of ours in each cluster", caught_by=("I44",), patches=intended.keeps_a_substitute, faults=("drain-by-hand",)),
    Mutant(name="rests-lopsided", about="returns to the right total in the wrong clusters", caught_by=("I44",), patches=intended.rests_lopsided, faults=("drain-by-hand",)),
    Mutant(name="keeps-raised-limits", about="leaves an autoscaler's minimum raised", caught_by=("I44",), patches=intended.keeps_raised_limits, faults=("drain-by-hand",)),
    Mutant(name="overlooks-names", about="compares no name with the policy", caught_by=("I44",), patches=intended.overlooks_names, faults=("name-edited",)),
    Mutant(name="pays-a-stranger", about="deletes in a cluster that was rebuilt under its name", caught_by=("I31",), patches=objects.pays_a_stranger, faults=("manifest-pruned", "region-killed", "cluster-rebuilt")),
    Mutant(name="waits-for-the-dead", about="removes in one cluster after the other", caught_by=("I37",), patches=objects.waits_for_the_dead, faults=("manifest-pruned",)),
    Mutant(name="unjoin-cascades", about="empties a cluster before it lets it go", caught_by=("I39",), patches=objects.unjoin_cascades, faults=("cluster-leaves-the-policy",)),
    Mutant(name="outbox-in-memory", about="forgets in a crash which pages it has sent", caught_by=("I45",), patches=pages.outbox_in_memory, faults=("region-killed", "controller-killed-and-away")),
    Mutant(name="pages-for-notices", about="pages for what is past", caught_by=("I45",), patches=pages.pages_for_notices, faults=("clock-forward",)),
    Mutant(name="pages-for-what-serves", about="pages for regions that are seen to serve", caught_by=("I45",), patches=pages.pages_for_what_serves, faults=("vantage-dead",)),
    Mutant(name="pages-for-consequences", about="pages for a loss, and again for its evacuation", caught_by=("I45",), patches=pages.pages_for_consequences, faults=("region-killed",)),
    Mutant(name="outlasts-the-failback", about="takes a loss after a failback for a relapse", caught_by=("I45",), patches=pages.outlasts_the_failback, faults=("region-killed",)),
    Mutant(name="resolves-what-was-not-sent", about="drops a page whose matter has ended, and sends its resolution", caught_by=("I45",), patches=pages.resolves_what_was_not_sent, faults=("region-killed",)),
    Mutant(name="skips-jobs", about="starts no job that comes due", caught_by=("I29",), patches=timetable.skips_jobs, faults=("vantage-restarted",)),
    Mutant(name="overlooks-windows", about="applies no time window", caught_by=("I29",), patches=timetable.overlooks_windows, faults=("vantage-restarted",)),
    Mutant(name="forgets-pushes", about="starts with its folder instead of the pushed policy", caught_by=("I29",), patches=timetable.forgets_pushes, faults=("policy-edited", "controller-killed")),
    Mutant(name="drops-the-owners-check", about="writes a weighted member without its health check", caught_by=("I46",), patches=members.drops_the_owners_check, faults=LOST),
    Mutant(name="returns-at-a-flat-weight", about="gives a member that returns the weight 100", caught_by=("I46",), patches=members.returns_at_a_flat_weight, faults=LOST),
    Mutant(name="leaves-the-volumes", about="drains a single writer away from its volumes", caught_by=("I47",), patches=databases.leaves_the_volumes, faults=("writers-region-drained",), database=True),
    Mutant(name="silence-is-a-fence", about="takes a writer that does not answer for stopped", caught_by=("I48",), patches=databases.silence_is_a_fence, faults=("writers-region-cut-off",), database=True),
    Mutant(name="trusts-the-copy", about="takes a copy that says that it streams for current", caught_by=("I49",), patches=databases.trusts_the_copy, faults=("copy-cut-off",), database=True),
    Mutant(name="skips-the-last-position", about="switches to a copy that lacks the last writes", caught_by=("I49",), patches=databases.skips_the_last_position, faults=("database-switched", "copy-cut-off", "copy-cut-off", "copy-cut-off"), database=True),
    Mutant(name="repeats-a-promotion", about="sends a promotion again whose answer was lost", caught_by=("I50",), patches=databases.repeats_a_promotion, faults=("database-switched", "member-loses-answers", "member-loses-answers"), database=True),
    Mutant(name="believes-the-answer", about="takes an accepted change of a role for done", caught_by=("I51",), patches=databases.believes_the_answer, faults=("database-switched", "member-ignores-changes", "member-ignores-changes", "member-ignores-changes"), database=True),
    Mutant(name="fences-by-a-demotion", about="makes an old writer a copy, which erases its last writes", caught_by=("I52",), patches=databases.fences_by_a_demotion, faults=("writers-region-cut-off", "person-answers-pages"), database=True),
    Mutant(name="resumes-without-suspending", about="resumes a CronJob while it is due elsewhere", caught_by=("I53",), patches=objects.resumes_without_suspending, faults=("drain-by-hand", "field-edited")),
    Mutant(name="takes-silence-for-suspension", about="resumes a CronJob that a lost cluster may still run", caught_by=("I53",), patches=objects.takes_silence_for_suspension, faults=("region-killed", "field-edited")),
    Mutant(name="leaves-the-cron-job", about="resumes no CronJob", caught_by=("I53",), patches=objects.leaves_the_cron_job, faults=("field-edited",)),
    Mutant(name="drill-stays-away", about="ends a drill without its failback", caught_by=("I54",), patches=drills.stays_away, faults=("vantage-stuck",), first=DRILL_SEEDS.start),
    Mutant(name="ignores-checks", about="drains into a cluster where the application fails", caught_by=("I55",), patches=moves.ignores_checks, faults=("application-broken", "drain-by-hand")),
    Mutant(name="recreates-a-deleted-job", about="creates a Job again whose result is unknown", caught_by=("I66",), patches=team_steps.recreates_a_deleted_job, faults=("primarys-region-drained", "step-job-deleted"), first=STEP_SEEDS.start),
    Mutant(name="believes-a-created-job", about="takes a running Job for a success", caught_by=("I66",), patches=team_steps.believes_a_created_job, faults=("primarys-region-drained",), first=STEP_SEEDS.start),
    Mutant(name="waits-for-a-lost-source", about="lets a failover wait for a step in a dead cluster", caught_by=("I67",), patches=team_steps.waits_for_a_lost_source, faults=("primarys-region-killed",), first=STEP_SEEDS.start),
    Mutant(name="forgets-pending-steps", about="fails back before a pending step has run", caught_by=("I65",), patches=team_steps.forgets_pending_steps, faults=("primarys-region-killed",), first=STEP_SEEDS.start),
    Mutant(name="changes-dns-before-the-promotion", about="moves clients without waiting for the promotion", caught_by=("I65",), patches=team_steps.changes_dns_before_the_promotion, faults=("primarys-region-killed",), first=STEP_SEEDS.start),
    Mutant(name="runs-a-step-when-pre-scaling", about="runs a step on a suspicion", caught_by=("I68",), patches=team_steps.runs_a_step_when_pre_scaling, faults=("primarys-region-killed",), first=STEP_SEEDS.start),
    Mutant(name="promotes-unasked", about="promotes beside a silent primary without a person", caught_by=("I68",), patches=team_steps.promotes_unasked, faults=("primarys-region-killed",), first=STEP_SEEDS.start),
    Mutant(name="discards-unasked", about="discards data without a person", caught_by=("I68",), patches=team_steps.discards_unasked, faults=("primarys-region-serves-nobody",), first=STEP_SEEDS.start),
    Mutant(name="counts-every-backup", about="restores the newest backup of any cluster", caught_by=("I69",), patches=volumes.counts_every_backup, faults=("holders-region-killed",), first=VOLUME_SEEDS.start),
    Mutant(name="believes-a-restore", about="starts the workload whatever its restore has answered", caught_by=("I69",), patches=volumes.believes_a_restore, faults=("holders-region-drained", "volume-jobs-flawed"), first=VOLUME_SEEDS.start),
    Mutant(name="accepts-loss-unasked", about="restores a reported backup without --accept-loss", caught_by=("I69",), patches=volumes.accepts_loss_unasked, faults=("holders-region-killed",), first=VOLUME_SEEDS.start),
    Mutant(name="overwrites-unasked", about="overwrites old data without --discard", caught_by=("I70",), patches=volumes.overwrites_unasked, faults=("holders-region-killed",), first=VOLUME_SEEDS.start),
    Mutant(name="never-restarts-the-writer", about="leaves the workload stopped after a failed restore", caught_by=("I11",), patches=volumes.never_restarts_the_writer, faults=("holders-region-drained", "volume-jobs-flawed"), first=VOLUME_SEEDS.start),
    Mutant(name="never-acts", about="never acts, and gives no reason", caught_by=("liveness",), patches=health_and_execution.never_acts, faults=LOST),
    Mutant(name="hangs", about="starts runs and never continues them", caught_by=("liveness",), patches=health_and_execution.hangs, faults=LOST),
)  # fmt: skip
ADAPTIVE_MUTANTS = (
    Mutant(name="suspends-unasked", about="suspends an application without the field", caught_by=("I57",), patches=adaptive.suspends_unasked),
    Mutant(name="suspends-in-any-mode", about="suspends in mode recommend", caught_by=("I57",), patches=adaptive.suspends_in_any_mode),
    Mutant(name="suspends-a-single-writer", about="suspends an application with a single writer", caught_by=("I57",), patches=adaptive.suspends_a_single_writer),
    Mutant(name="suspends-beside-a-database", about="suspends an application beside its database", caught_by=("I57",), patches=adaptive.suspends_beside_a_database),
    Mutant(name="moves-a-databases-name", about="changes a database's name with a suspension", caught_by=("I57",), patches=adaptive.moves_a_databases_name),
    Mutant(name="confirms-as-quickly", about="confirms a database's loss as quickly as a dead endpoint", caught_by=("I58",), patches=adaptive.confirms_as_quickly),
    Mutant(name="suspends-what-serves", about="suspends the last addresses that serve", caught_by=("I4", "I59",), patches=adaptive.suspends_what_serves),
    Mutant(name="suspends-without-capacity", about="suspends whatever the others carry", caught_by=("I9",), patches=adaptive.suspends_without_capacity),
    Mutant(name="suspends-in-a-pause", about="suspends during a pause", caught_by=("I23",), patches=adaptive.suspends_in_a_pause),
    Mutant(name="restores-in-a-freeze", about="restores during a freeze", caught_by=("I6",), patches=adaptive.restores_in_a_freeze),
    Mutant(name="suspends-in-doubt", about="suspends with an unverified journal", caught_by=("I28",), patches=health_and_execution.ignores_doubt),
    Mutant(name="restores-after-a-person", about="restores what a person has evacuated", caught_by=("I60",), patches=adaptive.restores_after_a_person),
    Mutant(name="sheds-for-a-suspension", about="sheds replicas with a suspension", caught_by=("I61",), patches=adaptive.sheds_for_a_suspension),
    Mutant(name="changes-without-limit", about="follows every flap", caught_by=("I62",), patches=adaptive.changes_without_limit),
    Mutant(name="never-restores", about="leaves an address suspended", caught_by=("I63",), patches=adaptive.never_restores),
)  # fmt: skip
"""Each of these has a story in `test_adaptive.py` instead of a seed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Catch:
    """How a mutant was caught: the seed, the number of seeds played, and the violation. `seed` is None if it was not
    caught.
    """

    mutant: str
    seed: int | None
    seeds: int
    invariant: str = ""
    sentence: str = ""


def play_for(mutant: Mutant, seed: int, until: Collection[str] = ()) -> Result:
    """Play a seed with the mutant's faults. Applications behave plainly, so that no overload is mistaken for the mutant's harm."""
    return play(seed, schedule_of(seed, only=mutant.faults), shape=SHAPES[shape_of(seed).name], until=until)


def seeds_for(mutant: Mutant, first: int, count: int) -> list[int]:
    """Those of the next `count` seeds that can show the mutant. Only a fleet with notifiers shows a wrong page."""
    about_pages = mutant.caught_by == ("I45",)
    return [seed for seed in range(first, first + count) if not about_pages or shape_of(seed).notifies]


def hunt(mutant: Mutant, *, first: int = 1, seeds: int = 500, by: str = "") -> Catch:
    """Play seeds with the mutant until an oracle catches it. `by`: accept this invariant only."""
    first = max(first, DATABASE_SEEDS.start) if mutant.database else max(first, mutant.first)
    for seed in seeds_for(mutant, first, seeds):
        with mutant.alive():
            result = play_for(mutant, seed, until=(by,) if by else ())
        for found in result.violations:
            if found.invariant in mutant.caught_by and by in ("", found.invariant):
                return Catch(
                    mutant=mutant.name,
                    seed=seed,
                    seeds=seed - first + 1,
                    invariant=found.invariant,
                    sentence=found.sentence,
                )
    return Catch(mutant=mutant.name, seed=None, seeds=seeds)
