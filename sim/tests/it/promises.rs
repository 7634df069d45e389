//! Runs a seed for each layout, and checks determinism. Needs the feature `simulation`.

use std::time::Duration;

use clew_sim::{ClusterLayout, SimOptions, SimReport, run};

/// One seed for each layout; `make sim` runs as many as you like. Most kinds of trouble need no
/// more than four shards.
fn promises_hold(seed: u64, layout: ClusterLayout) {
    let report = run(&SimOptions { shards: 4, layout, ..SimOptions::for_seed(seed) });
    assert!(report.as_ref().is_ok_and(|report| report.violations.is_empty()), "{report:#?}");
}

#[test]
fn promises_hold_on_a_single_node() {
    promises_hold(101, ClusterLayout::Single);
}

#[test]
fn promises_hold_when_requests_are_combined() {
    let (chaos, layout) = (Duration::from_secs(60), ClusterLayout::Combined);
    let options = SimOptions { chaos, layout, shards: 4, bursts: true, ..SimOptions::for_seed(6) };
    let report = run(&options).unwrap();
    assert!(report.violations.is_empty() && report.combined_requests > 20, "{report:#?}");
}

/// With these seeds, a new node finds another bucket, or crashes after its clock has jumped.
#[test]
fn a_single_node_survives_early_faults() {
    for seed in 1..=2 {
        let (chaos, layout) = (Duration::from_secs(40), ClusterLayout::Single);
        let report =
            run(&SimOptions { chaos, layout, shards: 4, ..SimOptions::for_seed(seed) }).unwrap();
        assert!(report.violations.is_empty(), "{report:#?}");
    }
}

/// One seed gives one order of events, one next random number and one end, however often it is run.
fn run_twice(layout: ClusterLayout) -> [SimReport; 2] {
    let chaos = Duration::from_secs(60);
    let options = SimOptions { chaos, layout, shards: 4, ..SimOptions::for_seed(3) };
    [(); 2].map(|()| run(&options).unwrap())
}

#[cfg_attr(not(tokio_unstable), ignore = "tokio's RNG is seeded with --cfg tokio_unstable only")]
#[test]
fn a_single_node_repeats_its_events() {
    let [first, second] = run_twice(ClusterLayout::Single);
    assert!(first.events > 500, "{first:?}");
    assert_eq!(first, second);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "takes long: make test-long"]
    fn a_cluster_is_deterministic() {
        let [first, second] = run_twice(ClusterLayout::for_seed(3));
        assert!(first.events > 1_000, "{first:?}");
        assert_eq!(first, second);
    }

    /// This seed has an SLO and a restore, too.
    #[test]
    #[ignore = "takes long: make test-long"]
    fn promises_hold_with_separate_roles() {
        promises_hold(105, ClusterLayout::Separate);
    }

    #[test]
    #[ignore = "takes long: make test-long"]
    fn promises_hold_with_combined_roles() {
        promises_hold(103, ClusterLayout::Combined);
    }
}
