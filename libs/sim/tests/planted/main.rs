//! A test that cannot fail tests nothing: a defect that is planted is noticed.

use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use clew_sim::{PLANTED, WITHIN};

/// The cheapest run that is known to notice a defect. A single node costs a fifth of a cluster.
fn shortcut(name: &str) -> &'static str {
    match name.trim_start_matches("bug::") {
        "ack_before_commit" | "any_bucket" | "forget_removed" | "purge_first" | "seal_too_far"
        | "trust_own_clock" | "uploads_in_queue" => "--layout single",
        "unknown_is_new" => "--layout single --from 2",
        "horizon_from_now" | "late_is_new" => "--layout single --seconds 5",
        "members_of_now" | "no_compare_and_set" => "--layout separate --from 2",
        // These need no faults, and are checked at the end.
        "rollup_of_deleted" => "--layout single --seconds 20",
        "skeletons_overlap" => "--layout single --seconds 20 --from 2",
        "slo_forgets" => "--layout single --seconds 20 --from 5",
        "sample_parts" | "parts_within_horizon" => "--layout single",
        "restore_without_pause" | "turns_in_order" => "--layout separate --seconds 5",
        _ => "--layout separate",
    }
}

/// In a process of its own, since what is planted is planted for all of it.
fn is_noticed(name: &str, options: &str) -> bool {
    let mut run = Command::new(env!("CARGO_BIN_EXE_clew-sim"));
    run.args(["--small", "--planted", name]).args(options.split(' '));
    run.output().is_ok_and(|output| output.status.success())
}

#[test]
fn planted_defects_are_noticed() {
    let next = AtomicUsize::new(0);
    let notice = || {
        while let Some((name, what)) = PLANTED.get(next.fetch_add(1, Ordering::Relaxed)) {
            if !is_noticed(name, &format!("--seeds 1 {}", shortcut(name))) {
                eprintln!("the shortcut for {name} is out of date");
                let seeds = format!("--layout separate --seeds {WITHIN}");
                assert!(is_noticed(name, &seeds), "{name} is not noticed: {what}");
            }
        }
    };
    let cores = std::thread::available_parallelism().unwrap().get();
    std::thread::scope(|threads| (0..cores).for_each(|_| drop(threads.spawn(notice))));
}
