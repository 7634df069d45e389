//! A stored rollup gives the same cells as one in memory, and a query reads little more than it needs.

use clew_model::semconv::CountingRules;
use proptest::prelude::*;

use crate::codec::tests::{rollups, selected, selections};
use crate::{
    FamilySet, Rollup, RollupDirectory, RollupOptions, RollupSelection, RollupSeries, RollupWriter,
    SeriesDetail, SeriesFamily, ServiceIdentity, ServiceSet,
};

fn write(rollup: &Rollup, partitions: u32, has_all_tables: bool) -> Vec<u8> {
    let options = RollupOptions::DEFAULT.with_rules(CountingRules::V3);
    let mut writer = RollupWriter::new(options, &[1, 5, 15, 60]).unwrap();
    if has_all_tables {
        writer = writer.with_all_tables();
    }
    for number in 0..partitions {
        let services = ServiceSet::partition(number, partitions);
        writer
            .add(&rollup.select(&RollupSelection { services, ..RollupSelection::STORED }))
            .unwrap();
    }
    writer.finish()
}

proptest! {
    #[test]
    fn every_table_gives_the_selected_cells(
        rollup in rollups(),
        selection in selections(),
        partitions in 1u32..4,
        has_all_tables: bool,
    ) {
        let stored = write(&rollup, partitions, has_all_tables);
        let directory = RollupDirectory::parse(&stored).unwrap();
        prop_assert_eq!(&directory.decode(&stored, &RollupSelection::STORED).unwrap(), &rollup);
        prop_assert_eq!(directory.decode(&stored, &selection).unwrap(), selected(&rollup, &selection));
    }

    #[test]
    fn damage_never_changes_the_result(rollup in rollups(), at: prop::sample::Index, bit in 0u8..8) {
        let mut stored = write(&rollup, 1, false);
        *at.get_mut(&mut stored) ^= 1 << bit;
        let read = RollupDirectory::parse(&stored).and_then(|directory| directory.decode(&stored, &RollupSelection::STORED));
        prop_assert!(read.is_err() || read == Ok(rollup));
    }
}

/// An hour of services with ten operations each.
fn fleet(services: u64) -> Rollup {
    let mut rollup = Rollup::default();
    for (number, operation) in (0..services).flat_map(|number| (0..10).map(move |at| (number, at)))
    {
        let service = ServiceIdentity::named(format!("service-{number}"));
        let (name, detail) = (format!("GET /{operation}").into(), SeriesDetail::default());
        let series = RollupSeries::Operation { service, name, kind: 2, status: 0, detail };
        for minute in 0..60 {
            let nanos =
                clew_model::hash::hash(number * 10 + operation, &u32::to_le_bytes(minute)) >> 36;
            rollup.stats_mut(minute, &series).count(nanos, false, 100);
        }
    }
    rollup
}

#[test]
fn a_query_reads_only_the_services_and_the_level_that_it_needs() {
    let bytes = |directory: &RollupDirectory, selection: &RollupSelection| -> u64 {
        directory.ranges(selection).iter().map(|range| range.end - range.start).sum()
    };
    let [few, many] = [20, 200]
        .map(|services| RollupDirectory::parse(&write(&fleet(services), 1, true)).unwrap());
    let families = FamilySet::from_slice(&[SeriesFamily::Operations]);
    let all = RollupSelection { families, ..RollupSelection::ALL };
    let one =
        RollupSelection { services: ServiceSet::Named(vec!["service-7".into()]), ..all.clone() };
    assert!(
        bytes(&many, &one) <= 2 * bytes(&few, &one) && bytes(&many, &one) * 20 < bytes(&many, &all)
    );
    let totals = RollupSelection { names: false, step: 60, ..all.clone() };
    assert!(bytes(&many, &totals) * 10 < bytes(&many, &all));
    assert_eq!(bytes(&many, &RollupSelection { minutes: 60..120, ..all }), 0);
}

#[test]
fn only_the_ends_of_a_range_are_read_by_the_minute() {
    let rollup = fleet(200);
    let stored = write(&rollup, 3, true);
    let directory = RollupDirectory::parse(&stored).unwrap();
    let counts = |minutes, step| RollupSelection {
        minutes,
        step,
        families: FamilySet::from_slice(&[SeriesFamily::Operations]),
        histograms: FamilySet::NONE,
        names: false,
        ..RollupSelection::ALL
    };
    for step in [1, 2, 5, 10, 15, 60, RollupSelection::WHOLE_RANGE] {
        for minutes in [0..60, 3..58, 14..16, 15..45, 16..29, 44..u32::MAX] {
            let selection = counts(minutes, step);
            let expected = rollup.select(&selection);
            assert_eq!(directory.decode(&stored, &selection).unwrap(), expected, "{selection:?}");
        }
    }
    let parts = directory.reads(&counts(3..58, RollupSelection::WHOLE_RANGE));
    let by_minute = parts.iter().filter(|(part, _)| !part.fits_step(5));
    assert_eq!(Vec::from_iter(by_minute.map(|(part, _)| part.minutes.clone())), [3..5, 55..58]);
}
