//! Decides from the totals what else is worth reading. Details cost about as much as the spans that
//! they count, so only a small system has all of them read.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{Minute, ServiceIdentity, ServiceSet};

use crate::detect::backlog::find_queue_edges;
use crate::detect::failures::{doubtful_score, lasting_failures, lasting_totals};
use crate::detect::{CauseCandidate, detect};
use crate::diagnosis::Symptom;
use crate::input::{DiagnosisInput, DiagnosisQuery, QueueEdge, SegmentRollup};
use crate::parallel::join;
use crate::rank::urgency;
use crate::segments::TimeSegment;
use crate::stats::{Proportion, largest, top};
use crate::table::{DiagnosisTable, FaultSite, SeriesTotals};
use crate::thresholds::{DOUBTFUL_SCORE, TRACES_MIN};

/// An earlier step was healthy if it has less than this share of the present failure rate.
const HEALTHY_RATE_SHARE_MAX: f64 = 0.25;

/// Below this many visits and calls, the details of all services are read.
const SMALL_SYSTEM_SAMPLES: f64 = 500_000.0;

/// Maximum number of services whose details are read otherwise, and of queues whose lags are.
const SUSPECTS_MAX: usize = 16;

/// Maximum number of changes whose minutes are looked up.
const VAGUE_CHANGES_MAX: usize = 3;
const VAGUE_BASELINE_MINUTES: u32 = 30;

/// Maximum number of sites whose error groups are read, and of those whose history is.
const FAILING_SITES_MAX: usize = 3;

/// More failures than this decide the matter by their number.
const DOUBTFUL_FAILURES_MAX: f64 = 300.0;

/// What to add to a [`DiagnosisInput`].
#[derive(Debug, Clone, Default)]
pub struct DiagnosisSuspects {
    /// The services whose visits and calls are needed by operation and class.
    pub services: ServiceSet,
    /// The services whose whole calls and messages are needed with their histograms.
    pub clients: Vec<Arc<str>>,
    pub queues: Vec<QueueEdge>,
    /// The services whose failures rose too little to be sure without their error groups.
    pub doubtful: Vec<Arc<str>>,
    pub lasting: Vec<LastingFailure>,
    /// The most urgent changes that began or ended in a step of several minutes.
    pub vague: Vec<UndatedChange>,
}

/// A change whose first or last minute is not known.
#[derive(Debug, Clone)]
pub struct UndatedChange {
    /// The service at which it shows, and the caller if it is in calls.
    pub services: Vec<Arc<str>>,
    /// Its steps, and the one on either side.
    minutes: Range<Minute>,
}

impl UndatedChange {
    /// Its minutes and a baseline, in up to `steps_max` steps.
    pub fn segment(&self, steps_max: u32) -> TimeSegment {
        let Range { start, end } = self.minutes;
        TimeSegment::covering(start.saturating_sub(VAGUE_BASELINE_MINUTES)..end, steps_max)
    }

    /// The minutes at which it began and ended, by the totals of its services in short steps.
    pub fn locate(&self, input: &DiagnosisInput, query: &DiagnosisQuery) -> Vec<Minute> {
        let query = DiagnosisQuery {
            about: query.about,
            quantile: query.quantile,
            ..DiagnosisQuery::new(self.minutes.clone())
        };
        let table = &DiagnosisTable::new(input, &query);
        let is_own = |site: FaultSite| {
            let ends = [site.service, site.observer()];
            ends.iter().all(|end| self.services.contains(&table.identity(*end).name))
        };
        let found = detect(table, input, is_own).into_iter().filter(|of| is_own(of.site));
        let Some(worst) = largest(found, |candidate| candidate.harm) else { return Vec::new() };
        let Range { start, end } = table.timeline.minutes_of(&worst.period.steps);
        [start].into_iter().chain(table.timeline.is_over(&worst.period).then_some(end)).collect()
    }

    fn of(table: &DiagnosisTable<'_>, candidate: &CauseCandidate) -> Option<UndatedChange> {
        let (timeline, Range { start, end }) = (&table.timeline, candidate.period.steps.clone());
        let steps = start.saturating_sub(1)..timeline.len().min(end + 1);
        let ends = [candidate.site.service, candidate.site.observer()];
        timeline.steps[steps.clone()].iter().any(|step| step.len() > 1).then(|| UndatedChange {
            services: Vec::from(ends.map(|end| Arc::clone(&table.identity(end).name))),
            minutes: timeline.minutes_of(&steps),
        })
    }
}

/// A site that was already failing when the baseline began.
#[derive(Debug, Clone)]
pub struct LastingFailure {
    service: ServiceIdentity,
    caller: Option<ServiceIdentity>,
    is_call: bool,
    failures: Proportion,
}

impl LastingFailure {
    /// The service whose spans fail.
    pub fn observer(&self) -> &Arc<str> {
        &self.caller.as_ref().unwrap_or(&self.service).name
    }

    /// The last step in which the site was healthy, or its first if it may have been for a part.
    pub fn last_healthy_step(&self, totals: &[SegmentRollup]) -> Option<Range<Minute>> {
        let input = DiagnosisInput { totals: totals.to_vec(), ..DiagnosisInput::default() };
        let query = DiagnosisQuery::new(0..Minute::MAX);
        let table = DiagnosisTable::new(&input, &query);
        let caller = self.caller.as_ref().and_then(|caller| table.find(caller));
        let site = FaultSite { service: table.find(&self.service)?, caller, is_call: self.is_call };
        let (steps, rate) = (lasting_totals(&table, site), self.failures.rate());
        let healthy = steps.iter().rposition(|of| {
            rate * of.samples >= TRACES_MIN && of.failures().rate() < HEALTHY_RATE_SHARE_MAX * rate
        });
        let first = steps.iter().position(|of| of.count > 0.0)?;
        let is_short = table.timeline.steps[first].start > totals.first()?.segment.minutes.start;
        let was_better = self.failures.score_over(steps[first].failures(), 0.0) >= DOUBTFUL_SCORE;
        let step = healthy.or((is_short || was_better).then_some(first))?;
        Some(table.timeline.steps[step].clone())
    }
}

pub fn find_suspects(input: &DiagnosisInput, query: &DiagnosisQuery) -> DiagnosisSuspects {
    let table = &DiagnosisTable::new(input, query);
    let name = |service: usize| Arc::clone(&table.identity(service).name);
    let mut suspects = DiagnosisSuspects::default();
    if table.timeline.window().steps.is_empty() {
        return DiagnosisSuspects { services: ServiceSet::Named(Vec::new()), ..suspects };
    }
    let is_large = table.has_samples(table.sites.keys().copied(), SMALL_SYSTEM_SAMPLES);
    let find_changes = || match is_large || input.is_coarse {
        true => detect(table, input, |_| true),
        false => Vec::new(),
    };
    let (found, ()) = join(table.is_large, find_changes, || {
        if query.is_about(Symptom::Latency) {
            suspects.queues =
                find_queue_edges(table, if is_large { SUSPECTS_MAX } else { usize::MAX });
        }
        // The minutes between a given baseline and the window are none of the query's business.
        if query.is_about(Symptom::Errors) && query.baseline.is_none() {
            suspects.add_failing_sites(table);
        }
    });
    let nested = suspects.queues.iter().filter(|edge| !edge.is_linked);
    let mut clients = BTreeSet::from_iter(nested.map(|edge| Arc::clone(&edge.source.name)));
    clients.extend(table.entry_calls().map(|site| name(site.observer())));
    suspects.clients = Vec::from_iter(clients);
    if input.is_coarse {
        let rated = found.iter().map(|candidate| (candidate, urgency(table, candidate)));
        let most_urgent = top(rated, VAGUE_CHANGES_MAX);
        suspects.vague = most_urgent.filter_map(|of| UndatedChange::of(table, of)).collect();
    }
    if is_large {
        let mut harm = BTreeMap::<usize, f64>::new();
        for candidate in &found {
            *harm.entry(candidate.site.observer()).or_default() += urgency(table, candidate);
        }
        let mut names = BTreeSet::from_iter(top(harm, SUSPECTS_MAX).map(name));
        names.extend(suspects.doubtful.iter().cloned());
        names.extend(suspects.lasting.iter().map(LastingFailure::observer).cloned());
        names.extend(query.service.as_deref().map(Arc::from));
        let wanted = found.iter().filter(|of| query.culprits.contains(&name(of.site.service)));
        names.extend(wanted.map(|candidate| name(candidate.site.observer())));
        suspects.services = ServiceSet::Named(Vec::from_iter(names));
    }
    suspects
}

impl DiagnosisSuspects {
    fn add_failing_sites(&mut self, table: &DiagnosisTable<'_>) {
        let identity = |service: usize| table.identity(service).clone();
        let totals = table.selected_sites().map(|site| (site, SeriesTotals::of(table.cells(site))));
        let failing =
            Vec::from_iter(totals.filter(|(_, of)| of.unsuccessful().failed_samples >= TRACES_MIN));
        let doubtful = failing
            .iter()
            .filter(|(_, totals)| totals.failed_samples <= DOUBTFUL_FAILURES_MAX)
            .filter_map(|(site, _)| Some((site.observer(), doubtful_score(table, *site)?)));
        self.doubtful = BTreeSet::from_iter(top(doubtful, FAILING_SITES_MAX))
            .into_iter()
            .map(|at| identity(at).name)
            .collect();
        let lasting = failing.into_iter().filter_map(|(site, _)| {
            let failures = lasting_failures(table, site)?;
            let (service, caller) = (identity(site.service), site.caller.map(identity));
            Some((
                LastingFailure { service, caller, is_call: site.is_call, failures },
                failures.hits * failures.rate(),
            ))
        });
        self.lasting = top(lasting, FAILING_SITES_MAX).collect();
    }
}
