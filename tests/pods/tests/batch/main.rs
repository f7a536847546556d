//! `hatrack submit` on two real kubelets. The tests share one cluster, and each leaves it without a binding or a running pod.

#![allow(clippy::panic, clippy::unwrap_used, reason = "a helper of a test fails the test")]

mod access;
mod disk;
mod doctor;
mod failures;
mod jobs;
mod lab;
mod phones;
mod shares;
mod training;
mod usage;
mod web;

use std::process::ExitCode;

use hatrack_pods::{tests, trials};
use hatrack_testbed::Cluster;

fn main() -> ExitCode {
    let tests = tests![
        usage::array_takes_its_turns_without_the_laptop,
        usage::log_is_whole,
        usage::run_waits_for_the_success_of_another,
        usage::run_is_queued_again_after_its_term_and_after_a_drain,
        usage::older_local_copy_does_not_replace_the_files_of_from,
        usage::release_gives_all_processes_time_to_save,
        usage::container_has_what_its_hat_lists,
        web::page_follows_the_log_of_its_wearer,
        access::wearer_reads_only_its_own,
        access::cosigners_sign_each_part,
        failures::late_controller_finds_the_outcome,
        failures::revocation_memory_and_a_deleted_pod_keep_the_work,
        failures::dead_client_submits_nothing,
        failures::run_goes_on_without_the_store_and_fails_without_its_files,
        failures::follower_waits_for_a_log_that_moves,
        disk::size_share_and_a_full_disk_stop_runs_and_keep_results,
        disk::node_with_a_full_disk_gets_no_run,
        doctor::pods_show_what_the_network_does,
        doctor::a_run_computes_on_the_free_gpu,
        doctor::a_gpu_that_was_taken_since_the_start_gets_no_run,
        doctor::a_run_computes_again_after_a_reload,
        doctor::a_volume_is_written_read_and_given_up,
        doctor::ctrl_c_leaves_nothing,
        phones::runs_reach_their_own_phones_on_a_machine_outside_kubernetes,
        training::pytorch_resumes_on_the_other_node_with_the_same_weights,
        shares::two_containers_have_one_card_while_a_third_waits_for_all_of_it,
        jobs::ranks_start_and_end_together,
        jobs::torchrun_reaches_the_weights_of_one_process,
        web::followers_see_the_whole_attempt_after_a_crash,
        failures::reboot_keeps_the_work_and_a_lost_disk_the_outcome,
    ];

    trials::run::<lab::Lab>(&tests, Cluster::missing().unwrap().as_deref())
}
