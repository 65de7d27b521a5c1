//! Scenarios over a real Kubernetes: each file is about one kind of trouble, each function is one story, and all share one lab.
//!
//! `cargo test --test kubernetes -- frozen` plays those whose names contain a word. Outside of the lab this program only brings it up and
//! starts itself again within its network; there it plays, and prints what libtest would. Where the lab cannot run, every story is skipped
//! by name, with the reason.

mod access;
mod bucket;
mod certificates;
mod corrected;
mod damage;
mod drains;
mod examples;
mod faults;
mod install;
mod limit_range;
mod load;
mod lost_disks;
mod machines;
mod monitoring;
mod neighbours;
mod old_manifests;
mod operator;
mod plugin;
mod readiness;
mod recovery;
mod refused;
mod rollout;
mod scale;
mod schedules;
mod serving;
mod setbacks;
mod several_disks;
mod splits;
mod standby;
mod tables;
mod tenants;
mod tiering;
mod undo;
mod upgrade;
mod volumes;
mod world;

use std::{
    io::Write,
    process::ExitCode,
    time::{Duration, Instant},
};
use strata_e2e::{
    checker,
    failure::Failure,
    harness::{
        kubernetes::lab::{Lab, Lifetime},
        programs,
    },
    say::say,
    workload::LIFE_MAX,
};
use world::World;

/// The stories, in the order in which they are played: what a cluster needs first comes first.
const STORIES: &[&str] = &[
    "a_cluster_is_declared_and_becomes_ready",
    "what_makes_no_sense_is_refused_in_a_sentence",
    "documented_examples_are_valid",
    "old_examples_and_values_are_valid",
    "tenants_share_an_operator_and_no_identity",
    "objects_of_others_are_named_and_left_alone",
    "prepared_objects_are_used_and_orphans_adopted",
    "a_missing_default_storage_class_is_named_and_repaired",
    "an_idle_cluster_leaves_the_api_server_alone",
    "both_ports_serve_what_the_other_wrote",
    "the_leader_pod_is_killed_under_load",
    "a_machine_is_frozen_and_thawed",
    "a_disk_is_emptied_and_its_member_replaced",
    "a_changed_setting_rolls_through_without_a_failed_request",
    "a_lost_authority_cuts_nobody_off",
    "passwords_and_certificates_rotate_without_a_refused_connection",
    "machines_are_drained_in_turn_with_their_disks",
    "the_pods_of_a_machine_are_drained_together",
    "a_cluster_is_upgraded_under_load",
    "nodes_are_added_and_removed_under_load",
    "the_replication_factor_changes_under_load",
    "a_cluster_is_deleted_and_adopts_its_surviving_volumes",
    "a_pod_that_was_placed_without_its_volume_is_made_anew",
    "an_image_that_does_not_exist_is_corrected",
    "volumes_grow_while_clients_write",
    "the_operator_is_killed_in_mid_creation",
    "a_cluster_starts_within_a_limit_range",
    "everything_is_lost_but_the_bucket",
    "an_archive_is_added_under_load_and_restored",
    "a_new_archive_begins_under_load_and_is_restored",
    "a_second_cluster_goes_back_before_a_flushall",
    "a_cluster_begins_from_rows_that_a_job_loaded",
    "a_table_is_replaced_under_load_and_restored",
    "small_keys_move_to_the_bucket_and_the_status_counts_them",
    "shards_split_under_load_and_are_backed_up",
    "a_prefix_is_undone_while_the_cluster_serves",
    "two_of_three_disks_are_lost_and_the_third_recovers",
    "machines_are_deleted_and_replaced_in_turn",
    "disks_are_lost_in_turn_and_the_cluster_is_restored",
    "a_restore_outlasts_losses_in_each_phase",
    "damaged_volumes_are_repaired_under_load",
    "the_plugin_shows_a_cluster_and_backs_it_up",
    "a_standby_follows_from_afar_and_takes_over",
    "old_examples_become_ready_and_are_backed_up",
    "a_schedule_makes_a_backup_and_deletes_an_old_one",
    "a_rehearsal_passes_and_then_names_a_damaged_object",
    "wrong_credentials_are_named_and_right_ones_heal",
    "a_path_with_a_living_owner_is_refused",
    "every_panel_has_data_and_traces_arrive",
];

async fn play(story: &str, world: &mut World) -> Result<(), Failure> {
    match story {
        "a_cluster_is_declared_and_becomes_ready" => install::a_cluster_is_declared_and_becomes_ready(world).await,
        "what_makes_no_sense_is_refused_in_a_sentence" => refused::what_makes_no_sense_is_refused_in_a_sentence(world).await,
        "documented_examples_are_valid" => examples::documented_examples_are_valid(world).await,
        "old_examples_and_values_are_valid" => old_manifests::old_examples_and_values_are_valid(world).await,
        "tenants_share_an_operator_and_no_identity" => tenants::tenants_share_an_operator_and_no_identity(world).await,
        "objects_of_others_are_named_and_left_alone" => neighbours::objects_of_others_are_named_and_left_alone(world).await,
        "prepared_objects_are_used_and_orphans_adopted" => neighbours::prepared_objects_are_used_and_orphans_adopted(world).await,
        "a_missing_default_storage_class_is_named_and_repaired" => {
            install::a_missing_default_storage_class_is_named_and_repaired(world).await
        }
        "an_idle_cluster_leaves_the_api_server_alone" => neighbours::an_idle_cluster_leaves_the_api_server_alone(world).await,
        "both_ports_serve_what_the_other_wrote" => serving::both_ports_serve_what_the_other_wrote(world).await,
        "the_leader_pod_is_killed_under_load" => faults::the_leader_pod_is_killed_under_load(world).await,
        "every_panel_has_data_and_traces_arrive" => monitoring::every_panel_has_data_and_traces_arrive(world).await,
        "a_machine_is_frozen_and_thawed" => faults::a_machine_is_frozen_and_thawed(world).await,
        "a_disk_is_emptied_and_its_member_replaced" => volumes::a_disk_is_emptied_and_its_member_replaced(world).await,
        "a_changed_setting_rolls_through_without_a_failed_request" => {
            rollout::a_changed_setting_rolls_through_without_a_failed_request(world).await
        }
        "a_lost_authority_cuts_nobody_off" => certificates::a_lost_authority_cuts_nobody_off(world).await,
        "passwords_and_certificates_rotate_without_a_refused_connection" => {
            access::passwords_and_certificates_rotate_without_a_refused_connection(world).await
        }
        "machines_are_drained_in_turn_with_their_disks" => drains::machines_are_drained_in_turn_with_their_disks(world).await,
        "the_pods_of_a_machine_are_drained_together" => several_disks::the_pods_of_a_machine_are_drained_together(world).await,
        "the_replication_factor_changes_under_load" => scale::the_replication_factor_changes_under_load(world).await,
        "nodes_are_added_and_removed_under_load" => scale::nodes_are_added_and_removed_under_load(world).await,
        "a_cluster_is_deleted_and_adopts_its_surviving_volumes" => {
            volumes::a_cluster_is_deleted_and_adopts_its_surviving_volumes(world).await
        }
        "a_pod_that_was_placed_without_its_volume_is_made_anew" => {
            volumes::a_pod_that_was_placed_without_its_volume_is_made_anew(world).await
        }
        "an_image_that_does_not_exist_is_corrected" => corrected::an_image_that_does_not_exist_is_corrected(world).await,
        "a_cluster_is_upgraded_under_load" => upgrade::a_cluster_is_upgraded_under_load(world).await,
        "the_plugin_shows_a_cluster_and_backs_it_up" => plugin::the_plugin_shows_a_cluster_and_backs_it_up(world).await,
        "volumes_grow_while_clients_write" => corrected::volumes_grow_while_clients_write(world).await,
        "the_operator_is_killed_in_mid_creation" => operator::the_operator_is_killed_in_mid_creation(world).await,
        "a_cluster_starts_within_a_limit_range" => limit_range::a_cluster_starts_within_a_limit_range(world).await,
        "everything_is_lost_but_the_bucket" => bucket::everything_is_lost_but_the_bucket(world).await,
        "a_new_archive_begins_under_load_and_is_restored" => bucket::a_new_archive_begins_under_load_and_is_restored(world).await,
        "an_archive_is_added_under_load_and_restored" => bucket::an_archive_is_added_under_load_and_restored(world).await,
        "a_second_cluster_goes_back_before_a_flushall" => bucket::a_second_cluster_goes_back_before_a_flushall(world).await,
        "a_cluster_begins_from_rows_that_a_job_loaded" => load::a_cluster_begins_from_rows_that_a_job_loaded(world).await,
        "a_prefix_is_undone_while_the_cluster_serves" => undo::a_prefix_is_undone_while_the_cluster_serves(world).await,
        "wrong_credentials_are_named_and_right_ones_heal" => bucket::wrong_credentials_are_named_and_right_ones_heal(world).await,
        "a_path_with_a_living_owner_is_refused" => bucket::a_path_with_a_living_owner_is_refused(world).await,
        "old_examples_become_ready_and_are_backed_up" => old_manifests::old_examples_become_ready_and_are_backed_up(world).await,
        "a_schedule_makes_a_backup_and_deletes_an_old_one" => schedules::a_schedule_makes_a_backup_and_deletes_an_old_one(world).await,
        "a_rehearsal_passes_and_then_names_a_damaged_object" => schedules::a_rehearsal_passes_and_then_names_a_damaged_object(world).await,
        "a_table_is_replaced_under_load_and_restored" => tables::a_table_is_replaced_under_load_and_restored(world).await,
        "small_keys_move_to_the_bucket_and_the_status_counts_them" => {
            tiering::small_keys_move_to_the_bucket_and_the_status_counts_them(world).await
        }
        "shards_split_under_load_and_are_backed_up" => splits::shards_split_under_load_and_are_backed_up(world).await,
        "two_of_three_disks_are_lost_and_the_third_recovers" => recovery::two_of_three_disks_are_lost_and_the_third_recovers(world).await,
        "a_standby_follows_from_afar_and_takes_over" => standby::a_standby_follows_from_afar_and_takes_over(world).await,
        "machines_are_deleted_and_replaced_in_turn" => machines::machines_are_deleted_and_replaced_in_turn(world).await,
        "disks_are_lost_in_turn_and_the_cluster_is_restored" => lost_disks::disks_are_lost_in_turn_and_the_cluster_is_restored(world).await,
        "damaged_volumes_are_repaired_under_load" => damage::damaged_volumes_are_repaired_under_load(world).await,
        "a_restore_outlasts_losses_in_each_phase" => setbacks::a_restore_outlasts_losses_in_each_phase(world).await,
        other => Err(Failure::broken(format!("no story is called {other}"))),
    }
}

/// How long a story may take.
const STORY_DEADLINE: Duration = LIFE_MAX;

/// How many trials a story of trials has, where that is chosen; each may take as long as a story.
fn trials() -> Option<u32> {
    std::env::var("STRATA_TRIALS").ok()?.parse().ok()
}

/// The argument that says: we are within the lab of this name.
const INSIDE: &str = "--inside";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let inside = arguments.iter().position(|argument| argument == INSIDE).and_then(|at| arguments.get(at + 1)).cloned();
    let stories = selected(&arguments);
    if arguments.iter().any(|argument| argument == "--list") {
        let listed = stories.iter().try_for_each(|story| writeln!(std::io::stdout(), "{story}: test"));
        return if listed.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    if stories.is_empty() {
        summary(0, 0);
        return ExitCode::SUCCESS;
    }
    let runtime = match tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&format!("cannot start a runtime: {error}")),
    };
    runtime.block_on(async {
        match inside {
            Some(lab) => play_all(&stories, Lab::of(&lab)).await,
            None => raise(&stories, &arguments).await,
        }
    })
}

/// The scenarios that libtest would run with these arguments.
fn selected(arguments: &[String]) -> Vec<&'static str> {
    let (mut wanted, mut skipped, mut is_exact) = (Vec::new(), Vec::new(), false);
    let mut words = arguments.iter().flat_map(|argument| argument.splitn(2, '='));
    while let Some(word) = words.next() {
        match word {
            "--ignored" => return Vec::new(),
            "--exact" => is_exact = true,
            "--skip" => skipped.extend(words.next()),
            INSIDE | "--test-threads" | "--color" | "--format" | "--logfile" | "-Z" => drop(words.next()),
            flag if flag.starts_with('-') => {}
            filter => wanted.push(filter),
        }
    }
    let matches =
        |story: &str, filters: &[&str]| filters.iter().any(|filter| if is_exact { story == *filter } else { story.contains(filter) });
    STORIES.iter().copied().filter(|story| (wanted.is_empty() || matches(story, &wanted)) && !matches(story, &skipped)).collect()
}

/// Outside: brings a lab up, which goes with this process, and plays within it.
async fn raise(stories: &[&str], arguments: &[String]) -> ExitCode {
    let name = format!("test-{}", std::process::id());
    let ground = async {
        programs::up_to_date()?;
        checker::prepare()?;
        examples::kubeconform().await?;
        let (lab, seconds) = Lab::up(&name, Lifetime::OfThisProcess).await?;
        say(format!("lab_start_to_nodes_ready: {seconds:.1}s (bar 15 s)"));
        let mut inside = vec![INSIDE.to_owned(), name.clone()];
        inside.extend(arguments.iter().cloned());
        lab.enter(&inside)
    };
    match ground.await {
        Ok(status) if status.success() => ExitCode::SUCCESS,
        Ok(_) => ExitCode::FAILURE,
        Err(Failure::Lacking(reason)) => {
            stories.iter().for_each(|story| say(format!("skipped: {story}: {reason}")));
            summary(stories.len(), 0);
            ExitCode::SUCCESS
        }
        Err(failure) => fail(&failure.to_string()),
    }
}

/// Inside: plays one story after the other. After one that failed, the next begins with a cluster of its own.
async fn play_all(stories: &[&str], lab: Lab) -> ExitCode {
    let mut world = match World::found(lab).await {
        Ok(world) => world,
        Err(failure) => return fail(&failure.to_string()),
    };
    let mut failed = 0;
    for story in stories {
        let start = Instant::now();
        world.begin(story);
        let deadline = STORY_DEADLINE * trials().unwrap_or(1) + 2 * standby::outage();
        let mut watcher = readiness::Watcher::new(&world.kube);
        let played = tokio::select! {
            played = tokio::time::timeout(deadline, play(story, &mut world)) => played,
            failure = watcher.run() => Ok(Err(failure)),
        };
        say(format!("{story}: {watcher}"));
        let late = || Failure::broken(format!("the story did not end within {} s", deadline.as_secs()));
        let played = played.unwrap_or_else(|_| Err(late()));
        let verdict = if played.is_ok() { "ok" } else { "FAILED" };
        say(format!("test {story} ... {verdict}, {:.1} s", start.elapsed().as_secs_f64()));
        if let Err(failure) = played {
            failed += 1;
            say(format!("{story}: {failure}\n{}", world.kube.autopsy().await));
            world.start_over().await;
        }
    }
    summary(stories.len() - failed, failed);
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The line that the suite counts.
fn summary(passed: usize, failed: usize) {
    let verdict = if failed == 0 { "ok" } else { "FAILED" };
    say(format!("test result: {verdict}. {passed} passed; {failed} failed; 0 ignored; 0 measured; 0 filtered out"));
}

fn fail(sentence: &str) -> ExitCode {
    say(sentence);
    summary(0, 1);
    ExitCode::FAILURE
}
