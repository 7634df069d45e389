//! Finds the service that got slower: first the places where requests spend more time than before,
//! then the service with most of the evidence.

use std::collections::{BTreeMap, BTreeSet};

use clew_rollup::{Durations, Figures, Service};

use crate::growth::{Growth, Sample, float, growth};
use crate::table::{ANY, Period, Place, Table};
use crate::votes::Subject;

const NANOS_PER_MS: f64 = 1e6;

/// With fewer times before or now, a place is compared over all classes of requests together.
const COUNT_MIN: (u64, u64) = (10, 5);

/// With fewer times than this over all classes, a place is not compared.
const COUNT_MIN_OF_ALL: (u64, u64) = (5, 2);

/// Growth counts if it is at least this share of the request in question, or of all requests.
const SHARE_MIN: (f64, f64) = (0.02, 0.01);

/// With few minutes to compare, a lower value requires a clearer change before a service is
/// suspected. Chosen with recordings.
const CHANCE: f64 = 0.44;

/// Above this evidence, a place certainly got slower.
const CLEAR: f64 = 1.0;

/// One suspect replaces another if it explains at least this share of the added time.
const NEARLY_ALL: f64 = 0.8;

/// A place with enough data to compare.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Grown {
    pub(crate) place: u32,
    pub(crate) evidence: f64,
    /// Mean number of milliseconds that it adds to a request.
    pub(crate) ms_per_request: f64,
    /// Milliseconds per visit or call, before and now.
    pub(crate) each: (f64, f64),
    /// The change in standard deviations, and its weight among others.
    moved: (f64, f64),
}

impl Grown {
    pub(crate) fn is_clear(&self) -> bool {
        self.evidence > CLEAR
    }
}

/// A service, and the evidence against it.
#[derive(Debug, Clone)]
pub(crate) struct Suspect {
    pub(crate) service: Service,
    pub(crate) evidence: f64,
}

pub(crate) fn mean_ms(figures: &Figures) -> f64 {
    float(figures.nanos) / float(figures.count.max(1)) / NANOS_PER_MS
}

/// Times at a place in one period.
#[derive(Debug, Clone, Default)]
struct Times {
    figures: Figures,
    /// Number of traces that they come from. A large trace can have hundreds of slow visits, which
    /// count as one.
    independent: u64,
}

impl Times {
    fn absorb(&mut self, other: &Times) {
        self.figures.absorb(&other.figures);
        self.independent += other.independent;
    }
}

/// The times of both periods, by class and place. If a class has too few, all classes are combined:
/// even rare requests, and operations with IDs in their names, provide evidence together.
/// Individual durations are only known for places in question.
fn pairs(
    before: &Period,
    now: &Period,
    is_in_question: impl Fn(u32) -> bool,
) -> BTreeMap<(u32, u32), (Times, Times)> {
    let mut pairs = BTreeMap::new();
    let mut rest: BTreeMap<(u32, u32), (Times, Times)> = BTreeMap::new();
    let keys: BTreeSet<_> = before.spent.keys().chain(now.spent.keys()).copied().collect();
    for (class, place) in keys {
        let times = |period: &Period| {
            let mut figures = period.spent.get(&(class, place)).cloned().unwrap_or_default();
            if is_in_question(place) {
                let parts: Vec<_> = period.histograms((class, place)).collect();
                figures.durations = Durations::sum(&parts);
            }
            Times { independent: figures.count - figures.repeated.min(figures.count), figures }
        };
        let times = (times(before), times(now));
        let counts = (times.0.figures.count, times.1.figures.count);
        if counts.0 >= COUNT_MIN.0 && counts.1 >= COUNT_MIN.1 {
            pairs.insert((class, place), times);
        } else {
            let sum = rest.entry((ANY, place)).or_default();
            sum.0.absorb(&times.0);
            sum.1.absorb(&times.1);
        }
    }
    rest.retain(|_, (before, now)| {
        before.figures.count >= COUNT_MIN_OF_ALL.0 && now.figures.count >= COUNT_MIN_OF_ALL.1
    });
    pairs.extend(rest);
    pairs
}

/// Compares every place that has enough data in both periods. There is no evidence at a place if
/// the time in the service, or on the way to it, changed no more than by chance, unless
/// `everywhere` is set.
pub(crate) fn grown(table: &Table, before: &Period, now: &Period, everywhere: bool) -> Vec<Grown> {
    let (all_before, all_now) = (before.all_requests(), now.all_requests());
    let requests = float(all_now.count.max(1));
    let risen = now.poll.risen_since(&before.poll);
    let is_in_question = |place: u32| {
        let (service, caller, _) = table.ends[place as usize];
        everywhere
            || risen.contains(&Subject::Time(service, caller))
            || risen.contains(&Subject::Slowest(service, caller))
    };
    let compare = |((class, place), (times_before, times_now)): ((u32, u32), (Times, Times))| {
        let Growth { evidence, ms, deviations, weight } = if is_in_question(place) {
            let sample = |times: &Times| Sample::of(&times.figures.durations, times.independent);
            growth(&sample(&times_before), &sample(&times_now), !table.has_few_minutes)
        } else {
            Growth::default()
        };
        let request_ms = mean_ms(before.requests.get(&class).unwrap_or(&all_before));
        let each_request = float(times_now.figures.count) / requests;
        let matters =
            ms >= SHARE_MIN.0 * request_ms || ms * each_request >= SHARE_MIN.1 * request_ms;
        let each = (mean_ms(&times_before.figures), mean_ms(&times_now.figures));
        Grown {
            place,
            evidence: if matters { evidence } else { 0.0 },
            ms_per_request: (each.1 - each.0).max(0.0) * each_request,
            each,
            moved: (deviations, weight),
        }
    };
    pairs(before, now, is_in_question).into_iter().map(compare).collect()
}

/// The evidence against a service.
#[derive(Debug, Default)]
struct Case {
    squares: f64,
    places: f64,
    clear: f64,
    /// Where it works or is called.
    called: Together,
    /// Where it calls others.
    calling: Together,
}

/// The combined change of several places.
#[derive(Debug, Default)]
struct Together {
    sum: f64,
    squares: f64,
}

impl Together {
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
/// This takes into account all places that a service may be to blame for: its own time, and both
/// ends of a slow call. The share of these places that got slower tells the two ends apart, and a
/// service that is slow in general from one with a single slow operation.
pub(crate) fn suspects<'a>(
    table: &'a Table,
    grown: impl IntoIterator<Item = &'a Grown>,
) -> Vec<Suspect> {
    let mut cases: BTreeMap<&Service, Case> = BTreeMap::new();
    let mut clear = Vec::new();
    for grown in grown {
        let place = &table.places[grown.place as usize];
        if grown.is_clear() {
            clear.push((place, grown.ms_per_request));
        }
        let Place { service, caller, .. } = place;
        let caller = caller.as_ref().filter(|caller| *caller != service);
        for (service, is_called) in
            std::iter::once((service, true)).chain(caller.map(|caller| (caller, false)))
        {
            let case = cases.entry(service).or_default();
            let side = if is_called { &mut case.called } else { &mut case.calling };
            side.add(grown.moved);
            case.squares += grown.evidence * grown.evidence;
            case.places += 1.0;
            case.clear += if grown.is_clear() { 1.0 } else { 0.0 };
        }
    }
    let evidence = |case: &Case| (case.squares * case.clear / case.places).sqrt();
    // The more services there are, the more likely one of them looks slow by chance.
    let needed = (2.0
        * (float(u64::try_from(cases.len()).unwrap_or(u64::MAX)) / CHANCE).ln().max(0.0))
    .sqrt();
    let is_plain = |case: &Case| {
        !table.has_few_minutes || case.called.deviations().max(case.calling.deviations()) >= needed
    };
    let mut suspects: Vec<Suspect> = cases
        .iter()
        .filter(|(_, case)| is_plain(case))
        .map(|(service, case)| Suspect { service: (*service).clone(), evidence: evidence(case) })
        .filter(|suspect| suspect.evidence > 0.0)
        .collect();
    suspects.sort_by(|a, b| b.evidence.total_cmp(&a.evidence));
    if let Some(better) = explains_more(&clear, &suspects) {
        suspects[..=better].rotate_right(1);
        // All evidence against the other suspect also speaks against this one.
        suspects[0].evidence = suspects[0].evidence.max(suspects[1].evidence);
    }
    suspects
}

/// Finds a suspect that explains nearly all that the first one does, and clearly more besides. If
/// all calls to a service are slow, none of its callers is to blame. If both explain the same, it
/// is the called service.
fn explains_more(clear: &[(&Place, f64)], suspects: &[Suspect]) -> Option<usize> {
    let added = |is_meant: &dyn Fn(&Place) -> bool| -> f64 {
        clear.iter().filter(|(place, _)| is_meant(place)).map(|(_, ms)| ms).sum()
    };
    let first = &suspects.first()?.service;
    let by_first = added(&|place| place.concerns(first));
    let is_better = |other: &Suspect| {
        let service = &other.service;
        let shared = added(&|place| place.concerns(first) && place.concerns(service));
        let called =
            added(&|place| place.service == *service && place.caller.as_ref() == Some(first));
        shared >= NEARLY_ALL * by_first
            && (called >= NEARLY_ALL * by_first
                || NEARLY_ALL * added(&|place| place.concerns(service)) > by_first)
    };
    suspects.iter().skip(1).position(is_better).map(|at| at + 1)
}
