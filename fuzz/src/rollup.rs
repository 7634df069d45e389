//! Rollups, the skeletons of split traces, and the stored counts of SLOs.

use std::sync::Arc;

use clew_rollup::{Counter, Rollup, Skeletons, Wanted};

pub(crate) fn check(data: &[u8]) {
    let _ = Rollup::overflow(data);
    let _ = Rollup::decode(data, &Wanted { step: 10, ..Wanted::ALL });
    if let Ok(mut rollup) = Rollup::decode(data, &Wanted::ALL) {
        Rollup::decode(&rollup.encode(&[1, 10]), &Wanted::ALL).unwrap();
        rollup.absorb(rollup.clone());
        rollup.bound(2);
    }
    if let Ok(skeletons) = Skeletons::decode(data) {
        Skeletons::decode(&skeletons.encode()).unwrap();
        let mut counter = Counter::new(Wanted::ALL);
        counter.skeletons(&[Arc::new(skeletons)], |_| true);
        counter.take();
    }
    if let Some(record) = clew_slo::Record::decode(data) {
        assert_eq!(clew_slo::Record::decode(&record.encode()), Some(record));
    }
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    crate::block::rollup_sections()
}
