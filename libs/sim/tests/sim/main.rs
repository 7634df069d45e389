//! A few seeds, and what makes a seed worth something: that it gives one course. Built with the
//! feature `simulation` only.

use std::time::Duration;

use clew_sim::{Layout, Options, run};

/// Every promise holds under a few seeds, with all layouts; `make sim` runs as many as you like.
#[test]
fn promises_hold() {
    // Two at a time: a run has one thread. Most shapes of trouble need no more than four shards.
    std::thread::scope(|threads| {
        for half in [101..=103, 104..=106] {
            threads.spawn(move || {
                for seed in half {
                    let shards = if seed % 4 == 0 { 16 } else { 4 };
                    let report = run(&Options { shards, ..Options::of(seed) }).unwrap();
                    assert!(report.violations.is_empty(), "{report:#?}");
                }
            });
        }
    });
}

/// With these seeds, a new node finds another bucket, or crashes after its clock has jumped.
#[test]
fn a_single_node_survives_early_faults() {
    for seed in 1..=2 {
        let (chaos, layout) = (Duration::from_secs(40), Layout::Single);
        let report = run(&Options { chaos, layout, shards: 4, ..Options::of(seed) }).unwrap();
        assert!(report.violations.is_empty(), "{report:#?}");
    }
}

/// One seed gives one order of events, one next random number and one end, however often it is run.
#[cfg_attr(not(tokio_unstable), ignore = "tokio's dice are seeded with --cfg tokio_unstable only")]
#[test]
fn a_seed_gives_one_course() {
    for seed in 2..=3 {
        let chaos = Duration::from_secs(60);
        let options = Options { chaos, shards: 4, ..Options::of(seed) };
        let first = run(&options).unwrap();
        assert!(first.events > 1_000, "{first:?}");
        assert_eq!(first, run(&options).unwrap());
    }
}
