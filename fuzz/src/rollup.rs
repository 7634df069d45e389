//! Rollups, the skeletons of split traces, and the stored counts of SLOs.

use std::sync::Arc;

use clew_rollup::{Rollup, RollupBuilder, RollupSelection, SpanTrees};

pub(crate) fn check(data: &[u8]) {
    let _ = Rollup::overflow(data);
    let _ = Rollup::decode(data, &RollupSelection { step: 10, ..RollupSelection::ALL });
    if let Ok(mut rollup) = Rollup::decode(data, &RollupSelection::ALL) {
        Rollup::decode(&rollup.encode(&[1, 10]), &RollupSelection::ALL).unwrap();
        rollup.merge(rollup.clone());
        rollup.bound(2);
    }
    if let Ok(skeletons) = SpanTrees::decode(data) {
        SpanTrees::decode(&skeletons.encode()).unwrap();
        let mut counter = RollupBuilder::new(RollupSelection::ALL);
        counter.add_span_trees(&[Arc::new(skeletons)], |_| true);
        counter.take();
    }
    if let Some(record) = clew_slo::RecordedHistory::decode(data) {
        assert_eq!(clew_slo::RecordedHistory::decode(&record.encode()), Some(record));
    }
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    crate::block::rollup_sections()
}
