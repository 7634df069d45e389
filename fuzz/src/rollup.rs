//! Rollups in both formats, the span trees of split traces, and the stored counts of SLOs.

use std::sync::Arc;

use clew_rollup::{
    CardinalityLimits, Rollup, RollupBuilder, RollupDirectory, RollupOptions, RollupSelection,
    ServiceSet, SpanClock, SpanTrees, decode_chunks,
};

/// Every level of degradation applies even to a small input.
const TIGHT_LIMITS: CardinalityLimits = CardinalityLimits {
    names_per_service: 1,
    dimensions_per_service: 1,
    services: 1,
    edges: 1,
    series: 2,
    diagnosis_series: 2,
};

/// Uses every way to skip or add up series.
fn narrow_selection() -> RollupSelection {
    RollupSelection {
        step: 10,
        services: ServiceSet::partition(0, 2),
        servers: ServiceSet::Named(vec!["shop".into()]),
        names: false,
        dimensions: Some(vec!["service.version".into()]),
        clock: SpanClock::End,
        ..RollupSelection::ALL
    }
}

pub(crate) fn check(data: &[u8]) {
    for selection in [RollupSelection::STORED, narrow_selection()] {
        let directory = RollupDirectory::parse(data);
        let decoded = [
            Rollup::decode(data, &selection),
            decode_chunks(data, &selection),
            directory.and_then(|directory| directory.decode(data, &selection)),
        ];
        decoded.into_iter().flatten().for_each(check_operations);
    }
    check_request(data);
    if let Ok(trees) = SpanTrees::decode(data) {
        SpanTrees::decode(&trees.encode()).unwrap();
        let mut builder = RollupBuilder::new(RollupSelection::STORED);
        builder.add_span_trees(&[Arc::new(trees)], |_| true);
        builder.take();
    }
    if let Some(record) = clew_slo::RecordedHistory::decode(data) {
        assert_eq!(clew_slo::RecordedHistory::decode(&record.encode()), Some(record));
    }
}

/// Whatever can be decoded can also be encoded, added, limited and subtracted.
fn check_operations(rollup: Rollup) {
    Rollup::decode(&rollup.encode(), &RollupSelection::STORED).unwrap();
    let mut sum = rollup.clone();
    sum.merge(rollup.clone());
    sum.limit_cardinality_to(&TIGHT_LIMITS);
    sum.overflowing_services();
    sum.subtract(rollup);
}

/// The parts of a request to a leaf.
fn check_request(data: &[u8]) {
    let (mut selection, mut again) = (RollupSelection::ALL, RollupSelection::ALL);
    if selection.decode_detail(data).is_ok() {
        again.decode_detail(&selection.encode_detail()).unwrap();
        assert_eq!(again, selection);
    }
    if let Ok(options) = RollupOptions::decode(data) {
        assert_eq!(RollupOptions::decode(&encode_options(&options)).unwrap(), options);
    }
}

fn encode_options(options: &RollupOptions) -> Vec<u8> {
    let mut out = Vec::new();
    options.encode(&mut out);
    out
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let options = RollupOptions {
        dimensions: vec!["url".into()],
        weight_attribute: Some("SampleRate".into()),
        ..RollupOptions::DEFAULT
    };
    let mut seeds = crate::block::rollup_sections(RollupOptions::legacy(false));
    let current = crate::block::rollup_sections(options.clone());
    let (stored, all) = (&current[0], RollupSelection::STORED);
    let chunks = usize::try_from(RollupDirectory::length(stored).unwrap()).unwrap();
    let message = RollupDirectory::parse(stored).unwrap().decode(stored, &all).unwrap().encode();
    seeds.extend([stored[chunks..].to_vec(), message]);
    seeds.extend([encode_options(&options), narrow_selection().encode_detail()]);
    seeds.extend(current);
    seeds
}
