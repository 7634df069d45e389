//! Decides whether a series appeared or vanished, or was only silent by chance.

pub use clew_api::changes::PresenceTransition;
use clew_rollup::Minute;

use super::timeline::{ChangeTimeline, ObservedTotals, StepCounts, chance_all_inside, observe};

/// The accepted probability that a list has an entry by chance.
const SIGNIFICANCE: f64 = 0.02;

/// A silence must be more than this many times as long as the longest pause of the series.
const PAUSE_FACTOR: usize = 2;

/// What comes and goes within fewer minutes is a run of a job.
const JOB_MINUTES_MAX: usize = 15;

/// A service, dependency or operation that appeared or vanished.
#[derive(Debug, Clone, PartialEq)]
pub struct PresenceChange<T> {
    pub subject: T,
    pub presence: PresenceTransition,
    /// The first minute with it, or without it.
    pub at: Minute,
    /// Its rate while it was there.
    pub per_minute: f64,
}

/// Collects changes until it is known how many series were tested.
#[derive(Debug)]
pub(super) struct PresenceCandidates<T> {
    tested: usize,
    /// Each with the probability of such a silence if nothing had changed.
    candidates: Vec<(PresenceChange<T>, f64)>,
}

impl<T> Default for PresenceCandidates<T> {
    fn default() -> PresenceCandidates<T> {
        PresenceCandidates { tested: 0, candidates: Vec::new() }
    }
}

impl<T: Clone + Ord> PresenceCandidates<T> {
    /// Tests the silence before and after a series, given the `traffic` that it is a part of.
    /// `weight` is the mean sampling weight of its spans.
    pub(super) fn test(
        &mut self,
        timeline: &ChangeTimeline,
        subject: &T,
        counts: &StepCounts,
        weight: f64,
        traffic: &StepCounts,
    ) {
        self.tested += 1;
        let seen = observe(counts, traffic);
        let active = Vec::from_iter((0..seen.len()).filter(|at| seen[*at].count > 0));
        let (Some(&first), Some(&last)) = (active.first(), active.last()) else { return };
        let pause = active.windows(2).map(|pair| pair[1] - pair[0] - 1).max().unwrap_or(0);
        // The outermost steps may be incomplete, so they are no evidence of silence.
        let before = &seen[first.min(1)..first];
        let after = &seen[last + 1..(seen.len() - 1).max(last + 1)];
        let (first_step, last_step) = (seen[first].step, seen[last].step);
        let is_brief = (last_step + 1 - first_step) * (timeline.step as usize) < JOB_MINUTES_MAX;
        let window = timeline.window_steps().start;
        let present = ObservedTotals::new(&seen[first..=last]);
        for (presence, silence, other_silence, step, is_in_window) in [
            (PresenceTransition::Appeared, before, after, first_step, first_step >= window),
            (
                PresenceTransition::Vanished,
                after,
                before,
                last_step + 1,
                last_step + 1 + pause >= window,
            ),
        ] {
            let is_job = is_brief && other_silence.len() > pause;
            if !is_in_window || is_job || silence.len() <= (PAUSE_FACTOR * pause).max(1) {
                continue;
            }
            // Spans come in bursts, which the first test allows for. The second one allows for
            // a silence in which there was little traffic at all.
            let silent = ObservedTotals::new(silence);
            let by_steps = chance_all_inside(present.active_steps, present.steps, silent.steps);
            let traffic_share = present.traffic as f64 / (present.traffic + silent.traffic) as f64;
            let chance = by_steps.max(traffic_share.powf(present.count as f64));
            if chance < SIGNIFICANCE {
                let at = timeline.minutes_of(step.max(window)).start;
                let per_minute = weight * rate_per_minute(timeline, counts, first_step, last_step);
                let change = PresenceChange { subject: subject.clone(), presence, at, per_minute };
                self.candidates.push((change, chance));
            }
        }
    }

    /// The changes that are significant among so many series (Bonferroni), the busiest first.
    pub(super) fn finish(self) -> Vec<PresenceChange<T>> {
        let threshold = SIGNIFICANCE / self.tested.max(1) as f64;
        let significant = self.candidates.into_iter().filter(|(_, chance)| *chance < threshold);
        let mut changes = Vec::from_iter(significant.map(|(change, _)| change));
        changes.sort_by(|a, b| {
            b.per_minute.total_cmp(&a.per_minute).then_with(|| a.subject.cmp(&b.subject))
        });
        changes
    }
}

/// The rate between two steps. If possible without these, which the series only fills in part.
fn rate_per_minute(
    timeline: &ChangeTimeline,
    counts: &StepCounts,
    first: usize,
    last: usize,
) -> f64 {
    let steps = if last - first >= 2 { first + 1..last } else { first..last + 1 };
    let count: u64 = counts.range(steps.clone()).map(|(_, count)| count).sum();
    count as f64 / (steps.len() as f64 * f64::from(timeline.step))
}
