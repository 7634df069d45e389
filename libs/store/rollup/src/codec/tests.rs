//! Every rollup is decoded as it was encoded, and any other bytes are an error.

use std::sync::Arc;

use clew_traceql::{AttributeScope, Static};
use proptest::prelude::*;

use super::*;
use crate::{
    CallSide, ConnectionType, Dimensions, FamilySet, NamePrecision, RequestClass, RequestKind,
    RollupSeries, SeriesDetail, SeriesTiming, ServiceIdentity, ServiceSet, SpanClock,
};

fn text() -> impl Strategy<Value = Arc<str>> {
    prop::sample::select(vec!["", "a", "GET /", "ü"]).prop_map(Arc::from)
}

fn service() -> impl Strategy<Value = ServiceIdentity> {
    (text(), text(), text()).prop_map(|(name, namespace, environment)| ServiceIdentity {
        name,
        namespace,
        environment,
    })
}

fn class() -> impl Strategy<Value = (RequestClass, Dimensions)> {
    let kinds = prop::option::of(prop::sample::select(&RequestKind::CLASSIFIED));
    (service(), text(), kinds, 1u8..3).prop_map(|(service, operation, kind, weight)| match kind {
        Some(kind) => {
            (RequestClass { service, operation, kind }, Dimensions::new([], weight.into()))
        }
        None => {
            let (service, kind) = (ServiceIdentity::named(service.name), RequestKind::Unclassified);
            (RequestClass { service, operation, kind }, Dimensions::default())
        }
    })
}

fn detail() -> impl Strategy<Value = SeriesDetail> {
    (text(), 1u8..3, prop::sample::select(&SeriesTiming::ALL)).prop_map(
        |(version, weight, timing)| {
            let version = (AttributeScope::Resource, "service.version", Static::String(version));
            SeriesDetail {
                dimensions: Dimensions::new([version], weight.into()),
                timing,
                ..SeriesDetail::default()
            }
        },
    )
}

fn series() -> impl Strategy<Value = RollupSeries> {
    let connections = vec![
        ConnectionType::Direct,
        ConnectionType::Messaging,
        ConnectionType::Database,
        ConnectionType::Virtual,
    ];
    let how = (prop::sample::select(connections), prop::sample::select(&CallSide::ALL));
    let precision = prop::sample::select(&NamePrecision::ALL);
    prop_oneof![
        (service(), text(), 0u8..6, 0u8..3, detail(), precision).prop_map(
            |(service, name, kind, status, detail, precision)| {
                let detail = SeriesDetail { precision, ..detail };
                RollupSeries::Operation { service, name, kind, status, detail }
            }
        ),
        (service(), service(), how, detail()).prop_map(
            |(client, server, (connection, side), detail)| {
                RollupSeries::Call { client, server, connection, side, detail }
            }
        ),
        class().prop_map(|(class, dimensions)| RollupSeries::Request { class, dimensions }),
        (service(), service(), text()).prop_map(|(client, server, address)| RollupSeries::Peer {
            client,
            server,
            address
        }),
        (class(), service(), text()).prop_map(|((class, dimensions), service, operation)| {
            RollupSeries::Own { class, service, operation, dimensions }
        }),
        (class(), service(), service(), text()).prop_map(
            |((class, dimensions), client, server, operation)| {
                RollupSeries::Gap { class, client, server, operation, dimensions }
            }
        ),
        (service(), prop::sample::select(crate::UsageItem::ALL.to_vec()), text())
            .prop_map(|(service, item, key)| RollupSeries::Usage { service, item, key }),
        prop::sample::select(SeriesFamily::ALL.to_vec()).prop_map(RollupSeries::Other),
    ]
}

prop_compose! {
    pub(crate) fn rollups()(
        counted in prop::collection::vec(
            (series(), 0u32..200, any::<u64>(), 0u32..64, any::<bool>(), 0u64..1000), 0..40,
        ),
    ) -> Rollup {
        let mut rollup = Rollup::default();
        for (series, minute, nanos, shift, failed, bytes) in counted {
            let bytes = if series.family().has_bytes() { bytes } else { 0 };
            let has_traces = matches!(series.family(), SeriesFamily::OwnTimes | SeriesFamily::Gaps);
            let stats = rollup.stats_mut(minute, &series);
            stats.count(nanos >> shift, failed, bytes);
            stats.repeated += u64::from(has_traces && failed);
        }
        rollup
    }
}

fn service_sets() -> impl Strategy<Value = ServiceSet> {
    prop_oneof![
        Just(ServiceSet::All),
        prop::collection::vec(text(), 0..3).prop_map(ServiceSet::Named)
    ]
}

prop_compose! {
    pub(crate) fn selections()(
        (from, until) in (0u32..4, 0u32..4),
        step in prop::sample::select(&[1, 60, RollupSelection::WHOLE_RANGE]),
        families in (0u32..64).prop_map(FamilySet::from_bits),
        (services, servers) in (service_sets(), service_sets()),
        [histograms, names, dimensions, weights, environments]: [bool; 5],
        clock in prop::sample::select(&[SpanClock::Start, SpanClock::End, SpanClock::Both]),
    ) -> RollupSelection {
        let histograms = if histograms { families } else { FamilySet::NONE };
        let (minutes, dimensions) = (from * 60..until * 60, dimensions.then(Vec::new));
        RollupSelection {
            minutes, step, families, histograms, services, servers, names, dimensions, weights, clock,
            environments, scope: None,
        }
    }
}

/// What decoding must return.
pub(crate) fn selected(rollup: &Rollup, selection: &RollupSelection) -> Rollup {
    let (mut projected, mut expected) = (rollup.clone(), Rollup::default());
    projected.project(selection);
    for (minute, cells) in projected.minutes() {
        let Some(step) = selection.aligned_minute(minute) else { continue };
        for (series, stats) in cells {
            let sum = expected.stats_mut(step, series);
            sum.merge(stats);
            if !selection.histograms.contains(series.family()) {
                sum.durations = crate::DurationHistogram::count_only(sum.count);
            }
        }
    }
    expected
}

proptest! {
    #[test]
    fn the_selected_cells_are_decoded(rollup in rollups(), selection in selections()) {
        let bytes = rollup.encode();
        prop_assert_eq!(&Rollup::decode(&bytes, &RollupSelection::STORED).unwrap(), &rollup);
        prop_assert_eq!(Rollup::decode(&bytes, &selection).unwrap(), selected(&rollup, &selection));
    }

    #[test]
    fn selections_round_trip(selection in selections()) {
        let RollupSelection { minutes, step, families, histograms, .. } = selection.clone();
        let mut decoded = RollupSelection { minutes, step, families, histograms, ..RollupSelection::ALL };
        decoded.decode_detail(&selection.encode_detail()).unwrap();
        prop_assert_eq!(decoded, selection);
    }

    #[test]
    fn the_legacy_format_keeps_the_totals_of_spans(rollup in rollups(), hours: bool) {
        let selection = RollupSelection { step: if hours { 60 } else { 1 }, ..RollupSelection::ALL };
        let decoded = Rollup::decode(&rollup.encode_legacy(&[1, 60]), &selection).unwrap();
        let totals = |rollup: &Rollup| {
            let cells = rollup.family_cells(SeriesFamily::Operations);
            cells.fold((0, 0), |(spans, errors), (.., stats)| (spans + stats.count, errors + stats.errors))
        };
        prop_assert_eq!(totals(&decoded), totals(&selected(&rollup, &selection)));
    }

    #[test]
    fn damage_is_an_error_and_no_panic(rollup in rollups(), at: prop::sample::Index, with: u8) {
        let mut bytes = rollup.encode();
        let at = at.index(bytes.len());
        let _ = Rollup::decode(&bytes[..at], &RollupSelection::ALL);
        bytes[at] = with;
        let _ = Rollup::decode(&bytes, &RollupSelection::ALL);
    }
}

fn request(operation: &str) -> RollupSeries {
    let class = RequestClass { operation: operation.into(), ..RequestClass::default() };
    RollupSeries::Request { class, dimensions: Dimensions::default() }
}

#[test]
fn some_minutes_are_read_without_the_others() {
    let series = request("buy");
    let of_minutes = |minutes: std::ops::Range<Minute>| {
        let mut rollup = Rollup::default();
        minutes.for_each(|minute| rollup.stats_mut(minute, &series).count(minute.into(), false, 0));
        rollup
    };
    let mut bytes = of_minutes(0..5_000).encode();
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
        rollup.stats_mut(7, &request(operation)).count(1, false, 0);
    }
    let mut bytes = rollup.encode();
    assert_eq!(Rollup::decode(&bytes, &RollupSelection::ALL).unwrap(), rollup);
    // The last columns are the lowest buckets and the widths, with a byte for each series.
    let lowest = bytes.len() - 6..bytes.len() - 3;
    assert_eq!(bytes[lowest.clone()], [2, 0, 2]);
    bytes[lowest.end - 1] = 0;
    assert!(Rollup::decode(&bytes, &RollupSelection::ALL).is_err());
}
