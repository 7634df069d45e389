//! Limits only cost the detail of the service that exceeds them, and never a count.

use clew_traceql::{AttributeScope, Static};
use proptest::prelude::*;

use super::*;
use crate::{
    ConnectionType, Dimensions, RollupSelection, RollupSeries, SeriesDetail, ServiceIdentity,
};

const LIMITS: CardinalityLimits = CardinalityLimits {
    names_per_service: 3,
    dimensions_per_service: 2,
    ..CardinalityLimits::DEFAULT
};

fn detail(version: u8) -> SeriesDetail {
    let values = [
        (AttributeScope::Resource, "deployment.environment", Static::string("prod")),
        (AttributeScope::Resource, "service.version", Static::Int(version.into())),
    ];
    SeriesDetail { dimensions: Dimensions::new(values, 1.0), ..SeriesDetail::default() }
}

fn count(rollup: &mut Rollup, service: &str, name: &str, version: u8, spans: u64) {
    let (service, detail) = (ServiceIdentity::named(service), detail(version));
    let series = RollupSeries::Operation { service, name: name.into(), kind: 2, status: 0, detail };
    (0..spans).for_each(|_| rollup.stats_mut(5, &series).count(10 + u64::from(version), false, 0));
}

/// The count of each `service: name`.
fn names(rollup: &Rollup) -> Vec<(String, u64)> {
    let mut names: BTreeMap<String, u64> = BTreeMap::new();
    for (series, stats) in rollup.minutes().flat_map(|(_, cells)| cells) {
        let RollupSeries::Operation { service, name, .. } = series else { panic!("{series:?}") };
        *names.entry(format!("{}: {name}", service.name)).or_default() += stats.count;
    }
    names.into_iter().collect()
}

#[test]
fn a_service_with_too_many_names_loses_its_ids_and_then_its_rarest_names() {
    let mut rollup = Rollup::default();
    (0..50).for_each(|id| count(&mut rollup, "shop", &format!("GET /item/{id}"), 1, 1));
    for (name, spans) in [("a", 1), ("b", 9), ("c", 2), ("d", 7)] {
        count(&mut rollup, "shop", name, 1, spans);
    }
    count(&mut rollup, "cart", "GET /404", 1, 1);
    rollup.limit_cardinality_to(&LIMITS);
    let expected = [
        ("cart: GET /404", 1),
        ("shop: <other>", 3),
        ("shop: GET /item/*", 50),
        ("shop: b", 9),
        ("shop: d", 7),
    ];
    assert_eq!(names(&rollup), expected.map(|(name, spans)| (name.to_owned(), spans)));
    let overflow = ServiceOverflow { replaced: 50, dropped: 3 };
    assert_eq!(Vec::from_iter(rollup.overflowing_services()), [("shop".into(), overflow)]);

    // What is added later gets the same names, although it has few.
    count(&mut rollup, "shop", "GET /item/99", 1, 1);
    rollup.limit_cardinality_to(&LIMITS);
    assert_eq!(names(&rollup)[2], ("shop: GET /item/*".to_owned(), 51));
}

#[test]
fn the_environment_survives_too_many_versions() {
    let mut rollup = Rollup::default();
    (1..=9).for_each(|version| count(&mut rollup, "shop", "buy", version, version.into()));
    rollup.limit_cardinality_to(&CardinalityLimits { dimensions_per_service: 3, ..LIMITS });
    for series in rollup.series() {
        let RollupSeries::Operation { detail, .. } = series else { panic!("{series:?}") };
        assert_eq!(
            detail.dimensions.label_value("deployment.environment").as_deref(),
            Some("prod")
        );
    }
    assert_eq!((rollup.series().len(), rollup.count(Operations)), (4, 45));
}

#[test]
fn beyond_the_limit_on_services_the_rarest_are_summed_up() {
    let mut rollup = Rollup::default();
    (1..=5).for_each(|spans| count(&mut rollup, &format!("s{spans}"), "buy", 1, spans));
    rollup.limit_cardinality_to(&CardinalityLimits { services: 3, ..LIMITS });
    assert_eq!((rollup.unattributed(Operations), rollup.count(Operations)), (3, 15));
}

/// Calls on one edge, given by the server's version and whether they failed. All are in one bucket.
fn calls(calls: &[(u8, bool)]) -> Rollup {
    let mut rollup = Rollup::default();
    for &(version, failed) in calls {
        let [client, server] = ["user", "shop"].map(ServiceIdentity::named);
        let (connection, side) = (ConnectionType::Messaging, CallSide::Server);
        let series =
            RollupSeries::Call { client, server, connection, side, detail: detail(version) };
        rollup.stats_mut(5, &series).count(1_234_567 + u64::from(failed), failed, 0);
    }
    rollup
}

proptest! {
    #[test]
    fn failures_and_durations_of_an_edge_stay_exact_when_a_part_is_subtracted(
        kept in prop::collection::vec((0u8..5, any::<bool>()), 0..10),
        removed in prop::collection::vec((0u8..5, any::<bool>()), 0..10),
    ) {
        let totals = |rollup: &Rollup| {
            let mut total = crate::SeriesStats::default();
            rollup.family_cells(Calls).for_each(|(.., stats)| total.merge(stats));
            (total.count, total.errors, total.nanos)
        };
        let mut limited = calls(&removed);
        limited.limit_cardinality_to(&LIMITS);
        for (mut sum, part) in [(limited.clone(), calls(&removed)), (calls(&removed), limited)] {
            sum.merge(calls(&kept));
            sum.subtract_limited(part);
            prop_assert_eq!(totals(&sum), totals(&calls(&kept)));
        }
    }

    #[test]
    fn totals_stay_exact_when_limited_parts_are_added_and_subtracted(
        spans in prop::collection::vec((0usize..3, 0u8..3, 0u8..8, any::<bool>(), 0u8..5), 0..80),
    ) {
        let mut parts = vec![Rollup::default(); 3];
        for (part, service, name, has_id, version) in spans {
            let name = if has_id { format!("GET /{name}") } else { format!("op{name}") };
            count(&mut parts[part], &service.to_string(), &name, version, 1);
        }
        let mut sum = Rollup::default();
        for mut part in parts.clone() {
            part.limit_cardinality_to(&LIMITS);
            sum.merge(part);
            sum.limit_cardinality_to(&LIMITS);
        }
        let [first, mut rest, last] = <[Rollup; 3]>::try_from(parts).unwrap();
        let totals = |mut rollup: Rollup| {
            rollup.project(&RollupSelection { names: false, ..RollupSelection::ALL });
            names(&rollup)
        };
        rest.merge(last);
        let mut all = rest.clone();
        all.merge(first.clone());
        prop_assert_eq!(totals(sum.clone()), totals(all.clone()));
        let mut limited = first.clone();
        limited.limit_cardinality_to(&LIMITS);
        for mut whole in [sum, all.clone()] {
            whole.subtract_limited(limited.clone());
            prop_assert_eq!(totals(whole), totals(rest.clone()));
        }
        all.limit_cardinality_to(&LIMITS);
        all.subtract(first);
        prop_assert_eq!(totals(all), totals(rest));
    }
}
