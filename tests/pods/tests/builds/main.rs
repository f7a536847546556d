//! `hatrack build` with BuildKit and zot on a real kubelet. The tests share one cluster, and each leaves it without a binding or a runner.

#![allow(clippy::panic, clippy::unwrap_used, reason = "a helper of a test fails the test")]

mod doctor;
mod ends;
mod lab;
mod registry;
mod sizes;
mod usage;

use std::process::ExitCode;

use hatrack_pods::{builds, tests, trials};

fn main() -> ExitCode {
    let tests = tests![
        usage::image_is_built_cached_and_run,
        usage::context_arguments_and_stage_reach_the_image,
        usage::habits_of_docker_are_accepted,
        usage::labels_reach_the_image_and_secrets_only_their_step,
        usage::mistakes_are_refused_before_anything_starts,
        usage::platform_without_a_node_is_named,
        usage::closed_output_does_not_fail_the_build,
        usage::failed_step_shows_its_output_and_is_not_repeated,
        usage::example_account_builds_with_the_controller_in_its_pod,
        sizes::size_comes_from_the_first_source_that_answers,
        sizes::lack_of_memory_is_tried_once_more,
        sizes::killed_runner_has_lacked_memory,
        sizes::step_is_told_its_cores,
        registry::runner_pushes_only_its_own_images_while_its_hat_is_worn,
        registry::step_cannot_read_the_credential,
        registry::runner_has_a_user_namespace_and_the_controller_no_more,
        registry::check_finds_an_old_runner_image,
        registry::registry_that_is_away_fails_the_build_and_the_check,
        registry::check_finds_broken_storage_and_an_open_registry,
        registry::old_images_and_caches_are_collected,
        doctor::a_registry_that_is_away_is_named_alone,
        doctor::a_build_fetches_and_the_node_pulls_it,
        doctor::containerd_says_whether_an_image_is_pinned,
        ends::ctrl_c_and_a_dead_client_end_the_runner,
        ends::crashed_client_of_buildkit_is_started_once_more,
        ends::killed_controller_leaves_a_runner_only_until_it_is_back,
        ends::runner_of_a_lost_machine_is_removed,
        ends::reboot_ends_the_runner,
    ];
    trials::run::<lab::Lab>(&tests, builds::tools().err().as_deref())
}
