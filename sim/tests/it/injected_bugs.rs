//! Checks that the simulation detects every injected bug.

use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use clew_sim::{DETECTION_SEEDS_MAX, INJECTED_BUGS};

/// The cheapest run that is known to detect a bug. A single node costs a fifth of a cluster.
fn cheapest_options(name: &str) -> &'static str {
    match name.trim_start_matches("bug::") {
        "ack_before_commit" | "forget_removed" | "index_covers_all" | "purge_first"
        | "seal_too_far" | "trust_own_clock" | "uploads_in_queue" => "--layout single",
        "seal_in_type_epoch" | "accept_ended_type_epoch" => "--layout single --from 2",
        "early_payload_cleanup" => "--layout single",
        "late_payload_reference" | "skip_payload" | "erasure_spares_payloads" => {
            "--layout single --seconds 5"
        }
        "any_bucket" => "--layout single --from 13",
        "cut_without_flushed" => "--layout single --from 3",
        "list_drained_first" | "unknown_is_new" => "--layout single --from 2",
        "horizon_from_now"
        | "erasure_spares_log"
        | "late_is_new"
        | "sums_without_sampled"
        | "fragments_count_alone"
        | "value_has_whole_trace"
        | "span_parts_replace" => "--layout single --seconds 5",
        "no_drain"
        | "checkpoint_without_retractions"
        | "joined_for_ever"
        | "changes_without_retractions"
        | "head_sums_of_deleted"
        | "traces_stay_home"
        | "replay_skips_traces"
        | "moved_is_split"
        | "probe_without_head"
        | "merge_without_probe" => "--layout single --seconds 5 --from 2",
        "incomplete_retraction" => "--layout single --seconds 5 --from 6",
        "no_lease"
        | "former_home_unmarked"
        | "head_sums_without_shard"
        | "head_sums_of_any_age" => "--layout separate --seconds 5 --from 2",
        "members_of_now" | "no_compare_and_set" => "--layout separate --from 2",
        // These need no faults, and are checked at the end.
        "merged_rollup_without_heads" => "--layout single --seconds 20",
        "checkpoint_of_deleted"
        | "merged_rollup_of_deleted"
        | "rollup_of_deleted"
        | "skeletons_overlap" => "--layout single --seconds 20 --from 2",
        "detached_is_orphan" | "logs_outlive_deletion" => "--layout single",
        "deletion_spares_evidence" | "leaves_take_all_memory" => "--layout single --seconds 5",
        "watcher_forgets" | "mute_covers_incident" | "wait_for_bucket" => {
            "--layout single --seconds 5 --from 3"
        }
        "document_forgets_versions" | "partial_result_resolves" => "--layout single --seconds 5",
        "slo_forgets" => "--layout single --seconds 20 --from 5",
        "thinned_is_whole" | "sample_parts" | "parts_within_horizon" => "--layout single",
        "proposal_outlives_term" | "restore_without_pause" | "turns_in_order" => {
            "--layout separate --seconds 5"
        }
        _ => "--layout separate",
    }
}

/// Runs in its own process, because failpoints are global.
fn is_detected(name: &str, options: &str) -> bool {
    let mut run = Command::new(env!("CARGO_BIN_EXE_clew-sim"));
    run.args(["--small", "--inject-bug", name]).args(options.split(' '));
    run.output().is_ok_and(|output| output.status.success())
}

fn assert_detected(name: &str) {
    if !is_detected(name, &format!("--seeds 1 {}", cheapest_options(name))) {
        eprintln!("the shortcut for {name} is out of date");
        let seeds = format!("--layout separate --seeds {DETECTION_SEEDS_MAX}");
        assert!(is_detected(name, &seeds), "{name} is not noticed");
    }
}

/// One bug each of the log, of split traces and of rollups.
#[test]
fn a_sample_is_detected() {
    for name in ["bug::ack_before_commit", "bug::late_is_new", "bug::rollup_of_deleted"] {
        assert_detected(name);
    }
}

mod long {
    use super::*;

    /// The halves are separate parts of `make test-long`.
    #[test]
    #[ignore = "takes long: make test-long"]
    fn first_half_is_detected() {
        assert_all_detected(&INJECTED_BUGS[..INJECTED_BUGS.len() / 2]);
    }

    #[test]
    #[ignore = "takes long: make test-long"]
    fn second_half_is_detected() {
        assert_all_detected(&INJECTED_BUGS[INJECTED_BUGS.len() / 2..]);
    }

    fn assert_all_detected(bugs: &[(&str, &str)]) {
        let next = AtomicUsize::new(0);
        let detect = || {
            while let Some((name, _)) = bugs.get(next.fetch_add(1, Ordering::Relaxed)) {
                assert_detected(name);
            }
        };
        let cores = std::thread::available_parallelism().unwrap().get();
        std::thread::scope(|threads| (0..cores).for_each(|_| drop(threads.spawn(detect))));
    }
}
