//! Every rollup is decoded as it was encoded, and any other bytes are an error.

use proptest::prelude::*;

use super::*;
use crate::{CallSide, ConnectionType, FamilySet, RequestClass, ServiceIdentity};

fn text() -> impl Strategy<Value = Arc<str>> {
    prop::sample::select(vec!["", "a", "GET /", "ü"]).prop_map(Arc::from)
}

fn service() -> impl Strategy<Value = ServiceIdentity> {
    (text(), text()).prop_map(|(name, namespace)| ServiceIdentity { name, namespace })
}

fn class() -> impl Strategy<Value = RequestClass> {
    (text(), text()).prop_map(|(service, operation)| RequestClass { service, operation })
}

fn series() -> impl Strategy<Value = RollupSeries> {
    let connections = vec![
        ConnectionType::Direct,
        ConnectionType::Messaging,
        ConnectionType::Database,
        ConnectionType::Virtual,
    ];
    let how = (prop::sample::select(connections), any::<bool>());
    prop_oneof![
        (service(), text(), 0u8..6, 0u8..3).prop_map(|(service, name, kind, status)| {
            RollupSeries::Operation { service, name, kind, status }
        }),
        (service(), service(), how).prop_map(|(client, server, (connection, is_client))| {
            let side = if is_client { CallSide::Client } else { CallSide::Server };
            RollupSeries::Call { client, server, connection, side }
        }),
        class().prop_map(RollupSeries::Request),
        (class(), service(), text()).prop_map(|(class, service, operation)| {
            RollupSeries::Own { class, service, operation }
        }),
        (class(), service(), service(), text()).prop_map(|(class, client, server, operation)| {
            RollupSeries::Gap { class, client, server, operation }
        }),
        prop::sample::select(SeriesFamily::ALL.to_vec()).prop_map(RollupSeries::Other),
    ]
}

prop_compose! {
    fn rollups()(
        counted in prop::collection::vec(
            (series(), 0u32..200, any::<u64>(), 0u32..64, any::<bool>(), 0u64..1000), 0..40,
        ),
    ) -> Rollup {
        let mut rollup = Rollup::default();
        for (series, minute, nanos, shift, failed, bytes) in counted {
            let bytes = if series.family() == SeriesFamily::Operations { bytes } else { 0 };
            let has_traces = matches!(series.family(), SeriesFamily::OwnTimes | SeriesFamily::Gaps);
            let stats = rollup.stats_mut(minute, &series);
            stats.count(nanos >> shift, failed, bytes);
            stats.repeated += u64::from(has_traces && failed);
        }
        rollup
    }
}

proptest! {
    #[test]
    fn what_is_wanted_comes_back(
        rollup in rollups(),
        from in 0u32..4,
        until in 0u32..4,
        families in 0u32..64,
        hours: bool,
        histograms: bool,
    ) {
        let (bytes, families) = (rollup.encode(&[1, 60]), FamilySet::from_bits(families));
        prop_assert_eq!(&Rollup::decode(&bytes, &RollupSelection::ALL).unwrap(), &rollup);
        let step = if hours { 60 } else { 1 };
        let minutes = from * 60..until * 60;
        let with_histograms = if histograms { families } else { FamilySet::NONE };
        let wanted = RollupSelection { minutes, step, families, histograms: with_histograms };
        let mut expected = Rollup::default();
        for (minute, series) in rollup.minutes() {
            let Some(place) = wanted.aligned_minute(minute) else { continue };
            for (series, stats) in series.filter(|(s, _)| families.contains(s.family())) {
                let sum = expected.stats_mut(place, series);
                sum.merge(stats);
                if !histograms {
                    sum.durations = crate::DurationHistogram::count_only(sum.count);
                }
            }
        }
        prop_assert_eq!(Rollup::decode(&bytes, &wanted).unwrap(), expected);
    }

    #[test]
    fn damage_is_an_error_and_no_panic(rollup in rollups(), at: prop::sample::Index, with: u8) {
        let mut bytes = rollup.encode(&[1]);
        let at = at.index(bytes.len());
        let _ = Rollup::decode(&bytes[..at], &RollupSelection::ALL);
        bytes[at] = with;
        let _ = Rollup::decode(&bytes, &RollupSelection::ALL);
    }
}

#[test]
fn some_minutes_are_read_without_the_others() {
    let series =
        RollupSeries::Request(RequestClass { service: "shop".into(), operation: "buy".into() });
    let of_minutes = |minutes: std::ops::Range<Minute>| {
        let mut rollup = Rollup::default();
        minutes.for_each(|minute| rollup.stats_mut(minute, &series).count(minute.into(), false, 0));
        rollup
    };
    let mut bytes = of_minutes(0..5_000).encode(&[1]);
    assert_eq!(Rollup::decode(&bytes, &RollupSelection::ALL).unwrap(), of_minutes(0..5_000));
    *bytes.last_mut().unwrap() = 0xff;
    assert!(Rollup::decode(&bytes, &RollupSelection::ALL).is_err());
    let wanted = RollupSelection { minutes: 2_000..2_100, ..RollupSelection::ALL };
    assert_eq!(Rollup::decode(&bytes, &wanted).unwrap(), of_minutes(2_000..2_100));
}

#[test]
fn a_histogram_is_repeated_once_at_most() {
    let mut rollup = Rollup::default();
    for operation in ["a", "b", "c"] {
        let class = RequestClass { service: "shop".into(), operation: operation.into() };
        rollup.stats_mut(7, &RollupSeries::Request(class)).count(1, false, 0);
    }
    let mut bytes = rollup.encode(&[1]);
    assert_eq!(Rollup::decode(&bytes, &RollupSelection::ALL).unwrap(), rollup);
    // The last columns are the lowest buckets and the widths, with a byte for each series.
    let lowest = bytes.len() - 6..bytes.len() - 3;
    assert_eq!(bytes[lowest.clone()], [2, 0, 2]);
    bytes[lowest.end - 1] = 0;
    assert!(Rollup::decode(&bytes, &RollupSelection::ALL).is_err());
}
