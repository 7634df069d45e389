//! Each kind of fault in a small simulated shop, and traffic without a fault.

use std::ops::Range;

use clew_rollup::{
    CallSide, ConnectionType, Dimensions, Minute, RequestClass, RequestKind, Rollup,
    RollupSelection, RollupSeries, SeriesStats, ServiceIdentity,
};

use super::*;

mod drops;
mod failed_calls;
mod incidents;
mod lookalikes;
mod proxies;
mod recorder;
mod requests;
mod traffic;

const FIRST: Minute = 1_000;
const FAULT: Range<Minute> = 1_020..1_024;
const VISITS: u64 = 40;

fn service(name: &str) -> ServiceIdentity {
    ServiceIdentity::named(name)
}

fn endpoint(name: &str, operation: &str) -> RequestClass {
    RequestClass { service: service(name), operation: operation.into(), kind: RequestKind::User }
}

fn request_series(class: RequestClass) -> RollupSeries {
    RollupSeries::Request { class, dimensions: Dimensions::default() }
}

fn visit_series(class: &RequestClass, name: &str, operation: &str) -> RollupSeries {
    let (class, operation, dimensions) = (class.clone(), operation.into(), Dimensions::default());
    RollupSeries::Own { class, service: service(name), operation, dimensions }
}

fn gap_series(class: &RequestClass, ends: [&str; 2], operation: &str) -> RollupSeries {
    let [client, server] = ends.map(service);
    let (class, operation, dimensions) = (class.clone(), operation.into(), Dimensions::default());
    RollupSeries::Gap { class, client, server, operation, dimensions }
}

fn call_series(ends: [&str; 2], connection: ConnectionType, side: CallSide) -> RollupSeries {
    let [client, server] = ends.map(service);
    RollupSeries::Call { client, server, connection, side, detail: Default::default() }
}

fn by_minute(rollup: &Rollup) -> Vec<SegmentRollup> {
    vec![SegmentRollup {
        segment: TimeSegment { minutes: 0..Minute::MAX, step: 1 },
        rollup: rollup.clone(),
    }]
}

fn input_of(rollup: &Rollup, query: &DiagnosisQuery) -> DiagnosisInput {
    DiagnosisInput {
        totals: by_minute(rollup),
        now: Some(query.window.end),
        ..DiagnosisInput::default()
    }
}

fn diagnose_rollup(rollup: &Rollup, query: &DiagnosisQuery) -> Diagnosis {
    diagnose(&input_of(rollup, query), query, &ServiceSet::All)
}

/// One minute of traffic, for tests to change.
struct ShopTraffic {
    minute: Minute,
    /// Own time of a visit in milliseconds, by service.
    own: Vec<(&'static str, u64)>,
    /// Caller, service, the time that a call takes beyond the visit, and the number of calls per
    /// visit of the caller.
    gaps: Vec<(&'static str, &'static str, u64, u64)>,
    /// Failed visits, by service.
    errors: Vec<(&'static str, u64)>,
    searches: u64,
}

impl ShopTraffic {
    fn at(minute: Minute) -> ShopTraffic {
        ShopTraffic {
            minute,
            own: vec![("web", 8), ("cart", 12), ("stock", 20), ("mail", 5)],
            gaps: vec![("web", "cart", 3, 1), ("cart", "stock", 3, 1), ("web", "mail", 3, 1)],
            errors: Vec::new(),
            searches: 4,
        }
    }

    fn is_in_fault(&self) -> bool {
        FAULT.contains(&self.minute)
    }

    fn own_ms_mut(&mut self, service: &str) -> &mut u64 {
        &mut self.own.iter_mut().find(|(name, _)| *name == service).unwrap().1
    }

    fn count(&self, rollup: &mut Rollup) {
        let class = endpoint("web", "buy");
        let mut count = |series: RollupSeries, ms: u64, times: u64, errors: u64| {
            let stats: &mut SeriesStats = rollup.stats_mut(self.minute, &series);
            for at in 0..times {
                // Every minute is a little different, and so is every visit.
                let noise = (at * 7 + u64::from(self.minute) * 3) % 11;
                stats.count(ms * 1_000_000 * (95 + noise) / 100, at < errors, 0);
            }
        };
        let visits = |service: &str| {
            let calls = self.gaps.iter().find(|(_, to, ..)| *to == service);
            calls.map_or(1, |(_, _, _, times)| *times)
        };
        let mut request = 0;
        for (name, ms) in &self.own {
            let errors = self.errors.iter().find(|(failing, _)| failing == name).map_or(0, |f| f.1);
            let series = visit_series(&class, name, &format!("do {name}"));
            count(series, *ms, VISITS * visits(name), errors);
            request += ms * visits(name);
        }
        for (from, to, ms, times) in &self.gaps {
            let series = gap_series(&class, [from, to], &format!("do {to}"));
            count(series, *ms, VISITS * times, 0);
            request += ms * times;
            for side in [CallSide::Client, CallSide::Server] {
                let series = call_series([from, to], ConnectionType::Direct, side);
                let own = self.own.iter().find(|(name, _)| name == to).unwrap().1;
                count(series, *ms + own, VISITS * times, 0);
            }
        }
        let errors = self.errors.iter().map(|(_, errors)| errors).sum();
        count(request_series(class), request, VISITS, errors);
        let search = endpoint("web", "search");
        count(request_series(search), 900, self.searches, 0);
    }
}

fn diagnose_window(window: Range<Minute>, change: impl Fn(&mut ShopTraffic)) -> Diagnosis {
    diagnose_rollup(&count_shop(change), &DiagnosisQuery::new(window))
}

fn count_shop(change: impl Fn(&mut ShopTraffic)) -> Rollup {
    let mut rollup = Rollup::default();
    for minute in FIRST..FAULT.end {
        let mut shop = ShopTraffic::at(minute);
        change(&mut shop);
        shop.count(&mut rollup);
    }
    rollup
}

/// Diagnoses a shop that is changed in the minutes of the fault.
fn diagnose_fault(window: Range<Minute>, fault: impl Fn(&mut ShopTraffic)) -> Diagnosis {
    diagnose_window(window, |shop| {
        if shop.is_in_fault() {
            fault(shop);
        }
    })
}

#[track_caller]
fn assert_first_cause(found: &Diagnosis, kind: CauseKind, service: &str, caller: &str) {
    let first = found.causes.first().unwrap_or_else(|| panic!("no cause: {}", found.verdict()));
    assert_eq!(
        (first.kind, &*first.service, &*first.caller),
        (kind, service, caller),
        "{found:#?}"
    );
    assert_eq!(found.changed.minutes, FAULT, "{found:#?}");
}

#[test]
fn no_service_is_blamed_without_a_fault() {
    let found = diagnose_window(FAULT, |_| {});
    assert!(found.causes.is_empty(), "{found:#?}");
    assert!(found.verdict().starts_with("nothing got worse: p99 "), "{}", found.verdict());
}

#[test]
fn a_slow_service_is_found_and_not_its_callers() {
    let found = diagnose_fault(FAULT, |shop| *shop.own_ms_mut("stock") = 60);
    assert_first_cause(&found, CauseKind::OwnTime, "stock", "");
    assert!((30.0..45.0).contains(&found.causes[0].ms_per_request), "{found:#?}");
    assert!(found.explained > 0.9, "{found:#?}");
    assert_eq!(found.verdict(), "stock itself got slower");
}

#[test]
fn a_slow_call_is_distinguished_from_a_slow_service() {
    let found = diagnose_fault(FAULT, |shop| shop.gaps[2].2 = 50);
    assert_first_cause(&found, CauseKind::Call, "mail", "web");
}

#[test]
fn repeated_calls_are_found() {
    let found = diagnose_fault(FAULT, |shop| shop.gaps[2].3 = 6);
    assert_first_cause(&found, CauseKind::MoreCalls, "mail", "web");
    let calls = found.causes[0].each;
    assert!((0.9..1.1).contains(&calls.0) && (5.9..6.1).contains(&calls.1), "{calls:?}");
}

#[test]
fn more_expensive_requests_are_no_fault_of_a_service() {
    let found = diagnose_fault(FAULT, |shop| shop.searches = 40);
    assert_first_cause(&found, CauseKind::Mix, "web", "");
    assert_eq!(&*found.causes[0].operation, "search");
}

#[test]
fn failures_are_found_where_they_begin() {
    let found = diagnose_fault(FAULT, |shop| shop.errors = vec![("stock", 12)]);
    assert_eq!(found.changed.about, Symptom::Errors);
    assert_first_cause(&found, CauseKind::Error, "stock", "");
    assert_eq!(found.verdict(), "stock fails in do stock");
}

#[test]
fn the_window_need_not_be_exact() {
    for window in [1_022..1_024, 1_016..1_024, 1_005..1_024] {
        let found = diagnose_fault(window.clone(), |shop| *shop.own_ms_mut("stock") = 60);
        let first = found.causes.first().unwrap_or_else(|| panic!("{window:?}: {found:#?}"));
        assert_eq!((&*first.service, first.kind), ("stock", CauseKind::OwnTime), "{window:?}");
        assert!(found.changed.minutes.start >= FAULT.start, "{window:?}: {found:#?}");
    }
}

#[test]
fn the_verdict_reports_missing_data() {
    let verdict = |window| diagnose_window(window, |_| {}).verdict();
    assert!(verdict(2_000..2_010).starts_with("all traffic stopped"));
    assert_eq!(verdict(1_000..1_001), "there were no earlier requests to compare with");
}

#[test]
fn a_service_filter_includes_downstream_services() {
    let rollup =
        count_shop(|shop| *shop.own_ms_mut("mail") = if shop.is_in_fault() { 50 } else { 5 });
    let diagnose_case = |service: &str| {
        let service = Some(service.to_owned());
        let query = DiagnosisQuery { service, ..DiagnosisQuery::new(FAULT) };
        diagnose_rollup(&rollup, &query)
    };
    assert!(diagnose_case("cart").causes.is_empty());
    assert_eq!(&*diagnose_case("web").causes[0].service, "mail");
    assert_eq!(&*diagnose_case("mail").causes[0].service, "mail");
    assert_eq!(diagnose_case("nobody").verdict(), "there were no requests in this time");
}

#[test]
fn requests_that_queue_up_before_a_waiting_service_are_no_cause() {
    let found =
        diagnose_fault(FAULT, |shop| (*shop.own_ms_mut("stock"), shop.gaps[0].2) = (900, 2_000));
    assert_first_cause(&found, CauseKind::OwnTime, "stock", "");
    assert_eq!(found.causes.len(), 1);
}

#[test]
fn repeated_calls_take_time_to_make() {
    let found =
        diagnose_fault(FAULT, |shop| (shop.gaps[1].3, *shop.own_ms_mut("cart")) = (20, 500));
    assert_first_cause(&found, CauseKind::MoreCalls, "stock", "cart");
    assert_eq!(found.causes.len(), 1);
}

#[test]
fn a_few_milliseconds_are_no_cause() {
    let found = diagnose_fault(FAULT, |shop| *shop.own_ms_mut("mail") = 10);
    assert_eq!(found.causes, []);
}

#[test]
fn totals_name_the_suspect_of_a_busy_system_and_details_its_operation() {
    let mut details =
        count_shop(|shop| *shop.own_ms_mut("stock") = if shop.is_in_fault() { 60 } else { 20 });
    (0..7).for_each(|_| details.merge(details.clone()));
    let mut totals = details.clone();
    totals.project(&RollupSelection { names: false, ..RollupSelection::ALL });
    let query = DiagnosisQuery { baseline: Some(FIRST..FAULT.start), ..DiagnosisQuery::new(FAULT) };
    let mut input = input_of(&totals, &query);
    let services = find_suspects(&input, &query).services;
    assert_eq!(services, ServiceSet::Named(vec!["stock".into()]));
    let rough = diagnose(&input, &query, &ServiceSet::All);
    assert_first_cause(&rough, CauseKind::OwnTime, "stock", "");
    details.project(&RollupSelection { services: services.clone(), ..RollupSelection::ALL });
    input.details = by_minute(&details);
    let found = diagnose(&input, &query, &services);
    assert_eq!(
        (&*found.causes[0].operation, found.causes[0].each),
        ("do stock", rough.causes[0].each)
    );
}
