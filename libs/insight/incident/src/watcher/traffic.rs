//! Follows lost traffic. It becomes an outage if it falls far below what this hour usually has, and is
//! retracted if its spans arrive after all.

use clew_api::incidents::FaultState;
use clew_diagnose::Symptom;
use clew_diagnose::thresholds::OUTAGE_REMAINING_MAX;
use clew_rollup::Minute;

use super::{IncidentUpdate, WatchStep};
use crate::fault::TrackedFault;
use crate::figure::mean_of;
use crate::harm::{HarmBudget, PRESENT_MINUTES};
use crate::history::{FigureChange, FigureHistory, HistoryVerdict, read_steps};
use crate::incident::Incident;
use crate::source::WatchSource;

/// The true rate may be so many standard deviations above the present one.
const CHANCE_DEVIATIONS: f64 = 2.0;

/// With fewer usual visits in a minute, so many minutes without any may be chance.
const OUTAGE_VISITS_MIN: f64 = 5.0;

/// A low rate is compared with history at most once in so many minutes, unless it falls further.
const REVIEW_INTERVAL_MINUTES: u32 = 15;

/// A gap is filled if it has this share of the usual visits, and each part of it the second.
const FILLED_SHARE: (f64, f64) = (0.8, 0.3);

/// Ingesters do not report older spans as arrivals.
const LATE_MINUTES_MAX: usize = 120;

/// The last comparison of a fault's traffic with history.
#[derive(Debug)]
pub(super) struct TrafficReview {
    change: FigureChange,
    until: Minute,
}

impl<S: WatchSource> WatchStep<'_, S> {
    /// Checks whether the lost traffic of a fault in an incident has become an outage.
    pub(super) async fn review_traffic(&mut self, at: usize, number: usize) {
        let (incident, now) = (&self.incidents[at].incident, self.minutes.end);
        let (fault, key) = (&incident.faults[number], (incident.id, number));
        if fault.symptom != Symptom::Traffic || fault.budget.is_exhausted || fault.minutes.end < now
        {
            return;
        }
        let (figure, onset) = (fault.visits(), now.saturating_sub(PRESENT_MINUTES));
        let steps = self.watcher.sums.steps(&figure);
        let Some(rate) = mean_of(&steps, |minute| minute >= onset) else { return };
        let review = self.watcher.traffic_reviews.get(&key);
        if rate > OUTAGE_REMAINING_MAX * fault.usual_visits
            || review.is_some_and(|of| now < of.until && !of.change.is_exceeded_by(rate))
            || self.watcher.sums.incomplete.range(onset..).next().is_some()
        {
            return;
        }
        let before = fault.usual_visits;
        let mut change =
            FigureChange { figure, onset, before, now: rate, is_abrupt: true, is_severe: false };
        change.is_severe = change.is_pause();
        let verdict = FigureHistory::read(self.source, &change, now).await.judge(&change, now);
        let earlier =
            mean_of(&steps, |minute| minute < onset && minute + 3 * PRESENT_MINUTES >= onset);
        let usual = match verdict {
            HistoryVerdict::Unusual(usual) => Some(usual),
            // Traffic that fades out is no outage.
            _ => earlier.filter(|earlier| *earlier > OUTAGE_REMAINING_MAX * before),
        };
        // Among the many minutes that are reviewed, some have few visits by chance.
        let rate_max = rate + CHANCE_DEVIATIONS * (rate / f64::from(PRESENT_MINUTES)).sqrt();
        if (FigureChange { now: rate_max, ..change.clone() }).is_outage(verdict)
            && usual >= Some(OUTAGE_VISITS_MIN)
            && self.source.accepts_spans().await
        {
            self.incidents[at].incident.faults[number].budget = HarmBudget::exhausted(now);
        }
        self.watcher
            .traffic_reviews
            .insert(key, TrafficReview { change, until: now + REVIEW_INTERVAL_MINUTES });
    }
}

/// Corrects the faults whose gap has been filled by late spans for the minutes from `changed` on.
pub(super) async fn retract_late_traffic<S: WatchSource>(
    source: &S,
    incidents: &mut [IncidentUpdate],
    changed: Minute,
) {
    for IncidentUpdate { incident, .. } in incidents {
        for at in 0..incident.faults.len() {
            let fault = &incident.faults[at];
            let may_be_filled = fault.usual_visits > 0.0
                && fault.state != FaultState::Retracted
                && changed < fault.minutes.end
                && fault.minutes.len() <= LATE_MINUTES_MAX;
            if may_be_filled && is_filled(source, fault).await {
                incident.retract(at);
            }
        }
    }
}

async fn is_filled<S: WatchSource>(source: &S, fault: &TrackedFault) -> bool {
    let steps =
        read_steps(source, &fault.visits(), fault.minutes.clone(), 1).await.unwrap_or_default();
    let has = |steps, share: f64| mean_of(steps, |_| true) >= Some(share * fault.usual_visits);
    has(&steps[..], FILLED_SHARE.0)
        && steps.windows(PRESENT_MINUTES as usize).all(|part| has(part, FILLED_SHARE.1))
}

impl Incident {
    fn retract(&mut self, at: usize) {
        let fault = &mut self.faults[at];
        let subject =
            if fault.is_silence() { String::new() } else { format!(" of {}", fault.service) };
        let verdict = format!("no traffic was lost: the spans{subject} arrived late");
        fault.close(FaultState::Retracted, fault.minutes.end);
        fault.requests_hit = 0;
        fault.description.headline = clew_diagnose::headline_of(&verdict);
        fault.description.verdict.clone_from(&verdict);
        if self.faults.iter().all(|fault| fault.state == FaultState::Retracted) {
            (self.verdict, self.causes, self.endpoints) = (verdict, Vec::new(), Vec::new());
            // This disowns the stored texts.
            (self.requests_hit, self.diagnosed_until) = (0, 0);
        }
        self.sum_up_faults();
    }
}
