"""Divides the tests into four suites. Each test is in exactly one; `pytest --suite NAME` runs it.

* `quick`, by `make test`: needs no server and no root, and has minutes. A new test goes here, unless an entry below covers it.
* `slow`, by `make test-all` and CI: real servers, labs, and tests that compute for long.
* `long`, by `make test-long`: what does not fit into CI's 50 minutes.
* `nodes`, by `make e2e` and `make test-long`: what runs on the real nodes of tests/e2e. Real clients and real time judge
  these tests, so they run one after the other, with nothing beside them.

An entry below is the beginning of a test's id, without `tests/`. The longest entry that fits decides.
"""

from enum import StrEnum


class Suite(StrEnum):
    QUICK = "quick"
    SLOW = "slow"
    LONG = "long"
    NODES = "nodes"


_SCENARIO = "lab/test_scenarios.py::test_a_scenario_ends_as_expected_and_prints_one_report"
_CHURN = "kube/test_following.py::test_after_churn_and_every_fault_the_table_equals_a_list"

LONG = (
    "cli/test_dns_selftest.py::test_ctrl_c_removes",
    "cli/test_drills.py",
    "cli/test_following.py",
    "cli/test_without_a_controller.py",
    "controller/test_archives_and_commits.py",
    "controller/test_background_parts.py::test_the_watchdog_has_the_controller_restarted",
    "controller/test_database_losses.py::test_an_incomplete_rejoin_pages_until_the_member_replicates",
    "controller/test_interrupted_runs.py::test_the_run_ends_in_the_same_world",
    "controller/test_moves_by_the_estimate.py",
    "controller/test_overloaded_clusters.py",
    "controller/test_writers_with_volumes.py::test_a_stop_that_stale_reads_hid_until_after_the_failback_is_reported",
    "crashpoints/test_one_point_of_every_kind.py",
    "dashboard/test_browser.py::test_a_database_loses_its_writer",
    "dashboard/test_browser.py::test_a_region_dies_and_recovers",
    "dashboard/test_browser.py::test_no_text_breaks_the_layout",
    "databases/test_aurora_under_the_controller.py",
    "databases/test_cloudnative_pg.py",
    "databases/test_cloudnative_pg_with_witness.py",
    "databases/test_patroni.py::test_a_real_api_server",
    "databases/test_real_patroni.py",
    "differential/",
    "disasters/test_disasters.py",
    "dnszones/test_runs_at_cloudflare_and_azure.py",
    "dnszones/test_runs_with_both_families.py",
    "dnszones/test_selftest.py",
    "docs/",
    "docs/test_pages.py::test_what_is_looked_up[docs/development/simulation.md]",
    "etcd/test_fitness.py",
    "etcd/test_pages_with_three_controllers.py",
    "etcd/test_segments.py",
    "etcd/test_two_teams.py",
    "federation/test_clouds.py::test_clusters_of_clouds",
    "federation/test_deleting.py",
    "federation/test_jobs.py",
    "federation/test_members.py",
    "federation/test_results.py",
    "federation/test_rights.py",
    "federation/test_second_administrator.py",
    "federation/test_session.py::test_a_fleet_begins_",
    "federation/test_session.py::test_on_three_real",
    "gitops/",
    "install/test_parts.py",
    *(f"{_CHURN}[{server}]" for server in ("lab", "older")),
    "kube/test_etcd_ports.py",
    "kube/test_holds.py",
    "kube/test_uninstall.py",
    "lab/test_database.py::test_a_switch",
    "lab/test_faults.py",
    "lab/test_policies_followed.py::test_no_file_ends_a_controller",
    _SCENARIO,
    "lab/test_steered_lab.py",
    "lab/test_trouble.py",
    "model/test_codec.py::test_everything_survives_the_journey_through_json[Plan]",
    "outages/test_fleets.py",
    "paging/test_incidents.py::test_a_region_that_flaps",
    "paging/test_repeated_suspensions.py::test_it_pages_once_within_fifteen_minutes",
    "paging/test_replicas.py",
    "planner/placement/test_preferences.py",
    "planner/placement/test_properties.py::test_the_same_problem_in_another_order",
    "planner/placement/test_repack.py::test_what_comes_before_the_number_placed",
    "project/test_lowest_versions.py",
    "quality/",
    "real/test_first_look.py",
    "real/test_installation.py",
    "real/test_keda.py",
    "real/test_keda_idling.py",
    "real/test_monitoring.py::test_each_page_of_the_rules",
    "real/test_nginx_rate_limit.py",
    "real/test_region_loss.py::test_a_region_is_lost_and_its_replicas_and_records_move[SIGSTOP]",
    "real/test_rollouts_and_cron_jobs.py",
    "remote/test_consequences.py::test_a_rename_is_refused",
    "remote/test_exactly_once.py",
    "remote/test_pushing.py",
    "remote/test_reinstalling.py",
    "remote/test_reviewed_policy.py",
    "remote/test_suggestions.py",
    "remote/test_switch_commands.py",
    "remote/test_zone_commands.py::test_a_viewer_discovers_a_name",
    "rendering/test_in_a_lab.py",
    "servers/argo_rollouts/",
    "sign_on/test_commands.py",
    "sign_on/test_keycloak.py",
    "sign_on/test_pushes.py",
    "simulation/replicated/",
    "simulation/test_adaptive.py",
    "simulation/test_databases.py::test_a_crash_at_any_point",
    "simulation/test_faults_of_places_bite.py",
    "simulation/test_oracles_bite.py",
    "simulation/test_plans.py",
    "simulation/test_scenarios.py",
    "simulation/test_seeds.py::test_a_failing_seed_shrinks",
    "simulation/test_seeds.py::test_a_story_is_played_as_it_was_kept",
    "simulation/test_seeds.py::test_a_world_that_lasts_longer",
    "simulation/test_seeds.py::test_what_once_failed_holds",
    "simulation/test_waits_for_a_person.py",
    "soak/",
    "steering/test_losses.py",
    "switches/test_runs.py",
    "team_steps/test_no_write_is_lost.py::test_drawn_policies",
    "team_steps/test_scenarios.py",
    "teams/test_limited_token.py",
    "telemetry/test_alert_rules.py",
    "telemetry/test_grafana.py",
)
NODES = (
    "databases/test_on_nodes.py",
    "e2e/",
    "install/",
    "recipes/test_on_nodes.py",
    "recipes/test_velero_on_nodes.py",
    "recipes/test_volumes_on_nodes.py",
)
LABS = (
    "team_steps/test_commands.py",
    "cli/test_long_running.py",
    "crashpoints/",
    "dashboard/test_browser.py",
    "docs/test_pages.py::test_first_look",
    "docs/test_pages.py::test_region_lost_and_failback",
    "docs/test_pages.py::test_tutorial_and_readme",
    "docs/test_pages.py::test_what_is_looked_up",
    "etcd/",
    "federation/",
    "lab/test_launcher.py",
    "lab/test_named_folder.py::test_a",
    "lab/test_policies_followed.py",
    "lab/test_run_names.py",
    "lab/test_scenarios.py",
    f"{_SCENARIO}[controller-killed]",
    "lab/test_stale_writer.py",
    "lab/test_two_regions.py::test_a_running_lab",
    "notifiers/test_lab.py",
    "promises/test_live.py",
    "real/",
    "remote/",
    "servers/",
    "steering/",
)
"""These start labs or servers of their own, and wait for real time."""
COMPUTE_FOR_LONG = (
    "team_steps/test_no_write_is_lost.py",
    *(
        f"volumes/test_{name}.py"
        for name in ("drills", "faults", "forecast", "moves", "planned_downtime", "screens")
    ),
    *(f"volumes/test_{name}.py" for name in ("claim_retention", "first_restore", "local_data")),
    "controller/",
    "dnszones/test_changes_split_to_limits.py",
    "kube/test_following.py",
    "forecast/test_trials.py",
    "model/test_codec.py::test_everything_survives",
    "planner/placement/test_properties.py",
    "planner/placement/test_repack.py",
    "planner/whole/test_properties.py",
)
SLOWEST = (
    "cli/test_command_line.py",
    "cli/test_damaged_store.py",
    "cli/test_dns_discover.py",
    "cli/test_incident_report.py",
    "cli/test_simulate.py",
    "cli/test_store_backups.py",
    "dnszones/test_cloudflare_and_azure.py",
    "dnszones/test_commands_at_cloudflare_and_azure.py",
    "dnszones/test_contract.py",
    "dnszones/test_name_server_faults.py",
    "dnszones/test_provider_api_faults.py",
    "dnszones/test_readback_timeouts.py",
    "dnszones/test_unlisted_name_servers.py",
    "execution/test_crash_properties.py",
    "health/test_detection_time.py",
    "health/test_intermittent.py",
    "image/test_check.py",
    "outages/test_lossy_regions.py",
    "outages/test_outages.py",
    "outages/test_rises.py",
    "paging/test_drills.py",
    "paging/test_incidents.py",
    "paging/test_open_pages.py",
    "paging/test_screens.py",
    "paging/test_three_vantages.py",
    "paging/test_upgrade.py",
    "planner/test_names.py",
    "planner/test_properties.py",
    "planner/whole/test_stories.py",
    "policy/manifests/test_as_shipped.py",
    "policy/test_fuzz.py",
    "promises/test_moves.py",
    "promises/test_release.py",
    "promises/test_suspension.py",
    "promises/test_wire.py",
    "simulation/test_faults_bite.py",
    "simulation/test_hot_seeds.py",
    "simulation/test_open_connections.py",
    "simulation/test_oracles_see_reads.py",
    "simulation/test_requests_by_name.py",
    "simulation/test_saved_and_harmed.py",
    "simulation/test_seeds.py",
    "simulation/test_status_changes_nothing.py",
    "simulation/test_team_steps.py::test_a_leader_that_dies",
    "store/test_full_disk_under_a_controller.py",
    "switches/test_commands.py",
    "switches/test_dials.py",
    "switches/test_members.py",
    "switches/test_vendors.py",
)
"""The slowest of the other files. `make test` has five minutes for all packages."""
QUICK = (
    "controller/test_attempts.py",
    "controller/test_change_rate.py",
    "controller/test_region_loss_in_virtual_time.py",
    "controller/test_verdict_to_dns.py",
    "controller/test_widening.py",
    "docs/test_pages.py::test_every_",
    "docs/test_pages_about_the_example.py",
    "install/test_backup_volume.py",
    "install/test_choices.py",
    "install/test_etcd_access.py",
    f"{_SCENARIO}[region-loss]",
    "simulation/test_oracles_bite.py::test_a_mutant_takes_the_arguments",
    "simulation/test_oracles_bite.py::test_every_invariant_is_seen_to_bite",
)
"""Exceptions from the entries above."""
ENTRIES = {
    **dict.fromkeys(NODES, Suite.NODES),
    **dict.fromkeys(LONG, Suite.LONG),
    **dict.fromkeys((*LABS, *COMPUTE_FOR_LONG, *SLOWEST), Suite.SLOW),
    **dict.fromkeys(QUICK, Suite.QUICK),
}


def suite_of(nodeid: str, *, needs_server: bool) -> Suite:
    """A test that needs a real server is never quick."""
    name = nodeid.removeprefix("tests/")
    entry = max((entry for entry in ENTRIES if name.startswith(entry)), key=len, default="")
    suite = ENTRIES.get(entry, Suite.QUICK)
    return Suite.SLOW if needs_server and suite is Suite.QUICK else suite
