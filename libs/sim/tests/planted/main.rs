//! A test that cannot fail tests nothing: a defect that is planted in production code is noticed.

use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use clew_sim::{PLANTED, WITHIN};

/// Each in a process of its own, since what is planted is planted for all of it.
#[test]
fn planted_defects_are_noticed() {
    let next = AtomicUsize::new(0);
    let notice = || {
        while let Some((name, what)) = PLANTED.get(next.fetch_add(1, Ordering::Relaxed)) {
            let run = Command::new(env!("CARGO_BIN_EXE_clew-sim"))
                .args([
                    "--small",
                    "--layout=separate",
                    "--planted",
                    name,
                    "--seeds",
                    &WITHIN.to_string(),
                ])
                .output()
                .unwrap();
            assert!(run.status.success(), "{name} is not noticed: {what}\n{run:?}");
        }
    };
    let cores = std::thread::available_parallelism().unwrap().get();
    std::thread::scope(|threads| (0..cores).for_each(|_| drop(threads.spawn(notice))));
}
