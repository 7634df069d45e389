//! Finds the service that got slower in a few minutes: first the components in which requests spend more time than
//! before, then the service with the most evidence against it.

use std::collections::BTreeMap;

use clew_rollup::ServiceIdentity;

use crate::component::{ANY_CLASS, ComponentEndpoints, LatencyComponent, MinuteCell};
use crate::growth::{DurationSample, GrowthEstimate, estimate_growth, to_f64};
use crate::sums::{SeriesTotals, Summand};
use crate::table::{DiagnosisTable, PeriodStats};
use crate::votes::VoteSubject;

/// Minimum samples, before and now, to compare a component within one request class. Classes with
/// fewer are pooled.
const COUNT_MIN: (u64, u64) = (10, 5);

/// Minimum samples, before and now, to compare a component over the pooled classes.
const COUNT_MIN_OF_ALL: (u64, u64) = (5, 2);

/// Growth counts if it is at least this share of an affected request, or of the average request.
const SHARE_MIN: (f64, f64) = (0.02, 0.01);

/// With a short baseline, a lower value requires a clearer change before a service is suspected.
/// Tuned on recorded traffic.
const CHANCE: f64 = 0.44;

/// Evidence above which a component counts as slower.
const CLEAR_EVIDENCE: f64 = 1.0;

/// One suspect replaces another if it explains at least this share of the added time.
const NEARLY_ALL: f64 = 0.8;

/// The growth of a component that has enough samples to compare.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ComponentGrowth {
    pub(crate) component: u32,
    pub(crate) evidence: f64,
    /// Mean number of milliseconds that it adds to a request.
    pub(crate) ms_per_request: f64,
    /// Milliseconds per visit or call, before and now.
    pub(crate) each: (f64, f64),
    /// The change in standard deviations, and its weight among others.
    moved: (f64, f64),
}

impl ComponentGrowth {
    pub(crate) fn new(component: u32, ms_per_request: f64, each: (f64, f64)) -> ComponentGrowth {
        ComponentGrowth { component, ms_per_request, each, ..ComponentGrowth::default() }
    }

    pub(crate) fn is_clear(&self) -> bool {
        self.evidence > CLEAR_EVIDENCE
    }
}

/// A service, and the evidence against it.
#[derive(Debug, Clone)]
pub(crate) struct SuspectService {
    pub(crate) service: ServiceIdentity,
    pub(crate) evidence: f64,
}

/// The sample counts of a component in both periods.
#[derive(Debug, Default)]
struct PeriodDurations {
    component: u32,
    class: u32,
    /// The classes pooled under [`ANY_CLASS`]. Only filled for candidate components.
    combined: Vec<u32>,
    counts: [u64; 2],
}

impl PeriodDurations {
    const fn has_data(&self, counts: (u64, u64)) -> bool {
        self.counts[0] >= counts.0 && self.counts[1] >= counts.1
    }

    fn cells<'a>(&self, table: &'a DiagnosisTable<'_>) -> impl Iterator<Item = &'a MinuteCell<'a>> {
        let classes = self.combined.iter().chain([&self.class]);
        classes.flat_map(|class| table.class_times(self.component, *class))
    }

    fn compare(
        &self,
        table: &DiagnosisTable<'_>,
        before: &PeriodStats,
        now: &PeriodStats,
        all: [SeriesTotals; 2],
        by_samples: bool,
    ) -> ComponentGrowth {
        let [(times_before, sample_before), (times_now, sample_now)] =
            [before, now].map(|period| {
                let totals = period.totals(self.cells(table));
                (
                    totals,
                    DurationSample::from_histogram(
                        &period.durations(self.cells(table)),
                        totals.independent,
                    ),
                )
            });
        let GrowthEstimate { evidence, ms, deviations, weight } =
            estimate_growth(&sample_before, &sample_now, !by_samples);
        let each_request = to_f64(times_now.count) / to_f64(all[1].count.max(1));
        let request_ms = before.requests.get(&self.class).unwrap_or(&all[0]).mean_ms();
        let matters =
            ms >= SHARE_MIN.0 * request_ms || ms * each_request >= SHARE_MIN.1 * request_ms;
        let each = (times_before.mean_ms(), times_now.mean_ms());
        ComponentGrowth {
            component: self.component,
            evidence: if evidence > 0.0 && matters { evidence } else { 0.0 },
            ms_per_request: (each.1 - each.0).max(0.0) * each_request,
            each,
            moved: (deviations, weight),
        }
    }
}

/// Visits each pair of component and class. Classes with too few samples are pooled, so that rare
/// requests and operations with IDs in their names still provide evidence.
fn visit_pairs(
    before: &PeriodStats,
    now: &PeriodStats,
    is_candidate: &[bool],
    mut visit: impl FnMut(&PeriodDurations),
) {
    let mut rest = Vec::<PeriodDurations>::new();
    for ((component, class), counts) in before.times.zip_by_key(&now.times) {
        let pair = PeriodDurations { component, class, combined: Vec::new(), counts };
        let listed = is_candidate[component as usize].then_some(class);
        if pair.has_data(COUNT_MIN) {
            visit(&pair);
        } else if let Some(sum) = rest.last_mut().filter(|sum| sum.component == component) {
            sum.combined.extend(listed);
            sum.counts = [sum.counts[0].plus(counts[0]), sum.counts[1].plus(counts[1])];
        } else {
            rest.push(PeriodDurations {
                class: ANY_CLASS,
                combined: Vec::from_iter(listed),
                ..pair
            });
        }
    }
    rest.iter().filter(|sum| sum.has_data(COUNT_MIN_OF_ALL)).for_each(visit);
}

/// Compares every component that has enough samples in both periods. Unless `everywhere` is set, a
/// component gets no evidence if the latency of its service or call did not rise by the votes of the minutes.
pub(crate) fn compare_components(
    table: &DiagnosisTable<'_>,
    before: &PeriodStats,
    now: &PeriodStats,
    by_samples: bool,
    everywhere: bool,
) -> Vec<ComponentGrowth> {
    let risen = now.votes.risen_since(&before.votes);
    let is_candidate_component = |&(service, caller, _): &ComponentEndpoints| {
        everywhere
            || risen.contains(&VoteSubject::Time(service, caller))
            || risen.contains(&VoteSubject::Slowest(service, caller))
    };
    let is_candidate: Vec<bool> = table.endpoints.iter().map(is_candidate_component).collect();
    let all = [before, now].map(PeriodStats::all_requests);
    let compare = |pair: &PeriodDurations| match is_candidate[pair.component as usize] {
        true => pair.compare(table, before, now, all, by_samples),
        false => ComponentGrowth { component: pair.component, ..ComponentGrowth::default() },
    };
    let mut grown = Vec::with_capacity(now.times.entries().len());
    visit_pairs(before, now, &is_candidate, |pair| grown.push(compare(pair)));
    grown
}

/// The evidence against a service.
#[derive(Debug, Default)]
struct ServiceEvidence {
    squares: f64,
    components: f64,
    clear: f64,
    /// Components in which the service works or is called.
    called: CombinedGrowth,
    /// Components in which it calls others.
    calling: CombinedGrowth,
}

/// The combined change of several components.
#[derive(Debug, Default)]
struct CombinedGrowth {
    sum: f64,
    squares: f64,
}

impl CombinedGrowth {
    fn add(&mut self, (deviations, weight): (f64, f64)) {
        self.sum += deviations * weight;
        self.squares += weight * weight;
    }

    fn deviations(&self) -> f64 {
        self.sum / self.squares.sqrt().max(f64::MIN_POSITIVE)
    }
}

/// Services by the evidence against them, the strongest first.
///
/// This considers every component that implicates a service: its own time, and both ends of a slow
/// call. The share of these components that got slower distinguishes the two ends, and a service
/// that is slow overall from one with a single slow operation.
pub(crate) fn rank_suspects<'a>(
    table: &'a DiagnosisTable<'_>,
    grown: impl IntoIterator<Item = &'a ComponentGrowth>,
    by_samples: bool,
) -> Vec<SuspectService> {
    let mut cases: Vec<(&ServiceIdentity, ServiceEvidence)> =
        table.services.iter().map(|service| (service, ServiceEvidence::default())).collect();
    let mut clear = Vec::new();
    for grown in grown {
        let component = &table.components[grown.component as usize];
        if grown.is_clear() {
            clear.push((component, grown.ms_per_request));
        }
        let (service, caller, _) = table.endpoints[grown.component as usize];
        let caller = caller.filter(|caller| *caller != service);
        for (service, is_called) in
            std::iter::once((service, true)).chain(caller.map(|caller| (caller, false)))
        {
            let (_, case) = &mut cases[service as usize];
            let side = if is_called { &mut case.called } else { &mut case.calling };
            side.add(grown.moved);
            case.squares += grown.evidence * grown.evidence;
            case.components += 1.0;
            case.clear += if grown.is_clear() { 1.0 } else { 0.0 };
        }
    }
    cases.retain(|(_, case)| case.components > 0.0);
    let evidence = |case: &ServiceEvidence| (case.squares * case.clear / case.components).sqrt();
    // The more services there are, the more likely one of them looks slow by chance.
    let needed = (2.0
        * (to_f64(u64::try_from(cases.len()).unwrap_or(u64::MAX)) / CHANCE).ln().max(0.0))
    .sqrt();
    let is_clear_change = |case: &ServiceEvidence| {
        !by_samples || case.called.deviations().max(case.calling.deviations()) >= needed
    };
    let mut suspects: Vec<SuspectService> = cases
        .iter()
        .filter(|(_, case)| is_clear_change(case))
        .map(|(service, case)| SuspectService {
            service: (*service).clone(),
            evidence: evidence(case),
        })
        .filter(|suspect| suspect.evidence > 0.0)
        .collect();
    suspects
        .sort_by(|a, b| b.evidence.total_cmp(&a.evidence).then_with(|| a.service.cmp(&b.service)));
    if let Some(better) = better_suspect(&clear, &suspects) {
        suspects[..=better].rotate_right(1);
        // All evidence against the other suspect also speaks against this one.
        suspects[0].evidence = suspects[0].evidence.max(suspects[1].evidence);
    }
    suspects
}

/// Finds a suspect that explains nearly all that the first one does, and clearly more besides. If
/// all calls to a service are slow, none of its callers is to blame. If both explain the same, it
/// is the called service.
fn better_suspect(
    clear: &[(&LatencyComponent, f64)],
    suspects: &[SuspectService],
) -> Option<usize> {
    /// The latency added in the components that implicate a service.
    #[derive(Default)]
    struct AddedLatency {
        all: f64,
        /// In components that also implicate the first suspect.
        shared: f64,
        /// In calls from the first suspect to the service.
        called: f64,
    }
    let first = &suspects.first()?.service;
    let mut by_service = BTreeMap::<&ServiceIdentity, AddedLatency>::new();
    for (component, ms) in clear {
        let caller = component.caller.as_ref().filter(|caller| **caller != component.service);
        for service in std::iter::once(&component.service).chain(caller) {
            let added = by_service.entry(service).or_default();
            added.all += ms;
            if component.implicates(first) {
                added.shared += ms;
            }
            if component.service == *service && component.caller.as_ref() == Some(first) {
                added.called += ms;
            }
        }
    }
    let none = AddedLatency::default();
    let by_first = by_service.get(first).unwrap_or(&none).all;
    let is_better = |other: &SuspectService| {
        let AddedLatency { all, shared, called } = *by_service.get(&other.service).unwrap_or(&none);
        shared >= NEARLY_ALL * by_first
            && (called >= NEARLY_ALL * by_first || NEARLY_ALL * all > by_first)
    };
    suspects.iter().skip(1).position(is_better).map(|at| at + 1)
}
