//! `hatrack run` on a real kubelet. The tests share one cluster, and each leaves it without a binding, a running pod or a hold.

#![allow(clippy::panic, clippy::unwrap_used, reason = "a helper of a test fails the test")]
#![allow(clippy::print_stderr, reason = "a failed test shows its commands")]

mod devices;
mod ends;
mod faults;
mod lab;
mod results;
mod streams;
mod usage;

use std::process::ExitCode;

use hatrack_pods::{tests, trials};
use hatrack_testbed::Cluster;

fn main() -> ExitCode {
    let tests = tests![
        usage::files_go_there_and_results_come_back,
        usage::long_transfers_show_their_progress,
        usage::terminal_and_port_reach_the_command,
        usage::run_warns_of_a_certificate_that_ends_before_its_term,
        usage::detached_run_has_a_log_for_its_wearer_alone,
        usage::each_wearer_has_a_folder_of_the_volume,
        usage::cosigners_sign_the_command,
        usage::wearer_and_controller_get_no_more_than_the_hat_grants,
        results::local_files_are_kept_and_links_resolved,
        results::typo_and_ctrl_c_cost_nothing,
        results::sleeping_laptop_finds_its_results,
        results::closed_terminal_leaves_the_run_alone,
        results::stopped_command_has_not_succeeded_without_the_controller,
        results::node_without_a_store_serves_them_from_the_pod,
        devices::container_has_its_own_devices_and_no_others,
        devices::run_waits_for_the_node_of_its_hat,
        devices::run_is_told_when_it_starts_or_that_it_never_does,
        devices::next_wearer_waits_until_the_last_is_dead,
        devices::killed_plugin_keeps_its_hold_and_the_next_stops_what_is_due,
        devices::force_deleted_pod_keeps_its_devices_until_it_is_dead,
        devices::lost_device_ends_the_run,
        ends::ctrl_c_stops_the_command_and_a_second_returns_at_once,
        ends::term_revocation_and_probation_end_the_run,
        ends::drain_memory_and_a_missing_program_are_named,
        ends::missing_image_full_node_and_cut_upload_take_the_hat_off,
        ends::ended_job_is_kept_for_a_day,
        faults::dead_laptop_loses_its_hat,
        faults::connection_lost_for_a_minute_repeats_no_line,
        faults::one_refusal_does_not_end_the_run,
        faults::cut_copy_of_results_goes_on,
        faults::refused_role_does_not_keep_the_hat_on,
        faults::controller_can_be_killed_after_each_write,
        faults::slow_controller_names_the_pod_before_the_end,
        faults::deleted_job_does_not_start_again,
        faults::cut_off_machine_stops_the_run_and_it_starts_nowhere_else,
        faults::runs_end_without_the_api_server,
        streams::streams_outlast_a_person_but_not_the_api_server,
        faults::reboot_ends_the_run,
        usage::examples_run_with_the_controller_in_its_pod,
    ];
    trials::run::<lab::Lab>(&tests, Cluster::missing().unwrap().as_deref())
}
