//! The steps that a diagnosis compares: those of the history, of the baseline, and of the window.
//! Steps without data are left out.

use std::collections::BTreeMap;
use std::ops::Range;

use clew_rollup::Minute;

use super::{SeriesTotals, StepStats};
use crate::input::{DiagnosisInput, DiagnosisQuery, SegmentRollup};
use crate::stats::{ChangePointSearch, FaultPeriod};
use crate::thresholds::{BRIEF_STEPS, SHORT_WINDOW_STEPS, STEPS_ENOUGH};

#[derive(Debug, Clone, Default)]
pub(crate) struct DiagnosisTimeline {
    pub(crate) steps: Vec<Range<Minute>>,
    /// By their first minute. A given baseline may be later than the window.
    positions: BTreeMap<Minute, usize>,
    /// The steps before it are history, which only some services have.
    pub(crate) baseline_start: usize,
    pub(crate) window_start: usize,
    pub(crate) earliest_onset: usize,
    /// Whether the data begins later than what was read, as that of a system that has just started.
    pub(crate) begins_late: bool,
}

fn steps_with_data(parts: &[SegmentRollup]) -> Vec<Range<Minute>> {
    let steps = parts.iter().flat_map(|SegmentRollup { segment, rollup }| {
        rollup.indexed().map(|(minute, _)| segment.step_at(minute))
    });
    let mut steps = Vec::from_iter(steps.filter(|step| !step.is_empty()));
    steps.sort_by_key(|step| step.start);
    steps.dedup();
    steps
}

impl DiagnosisTimeline {
    pub(super) fn new(input: &DiagnosisInput, query: &DiagnosisQuery) -> DiagnosisTimeline {
        let Range { start, end } = query.window;
        let (window, others): (Vec<_>, Vec<_>) = steps_with_data(&input.totals)
            .into_iter()
            .partition(|step| step.start < end && start < step.end);
        let mut steps = steps_with_data(&input.history);
        let (baseline_start, baseline) = (steps.len(), query.baseline.clone().unwrap_or(0..start));
        steps.extend(others.into_iter().filter(|step| baseline.contains(&step.start)));
        let window_start = steps.len();
        steps.extend(window);
        let mut earliest_onset = window_start;
        if query.baseline.is_none() && window_start < steps.len() {
            // A fault may have begun before the window, but not before a pause in the data. And a
            // long time is not declared a fault on the word of a step or two.
            let first = window_start.saturating_sub(SHORT_WINDOW_STEPS);
            let first = first.clamp(baseline_start + 1, baseline_start + SHORT_WINDOW_STEPS);
            let is_adjacent =
                |at: &usize| (steps[*at].end..steps[at + 1].start).len() <= BRIEF_STEPS;
            earliest_onset -= (first..window_start).rev().take_while(is_adjacent).count();
        }
        let positions = steps.iter().map(|step| step.start).zip(0..).collect();
        let read_from = input.totals.iter().map(|part| part.segment.minutes.start).min();
        let begins_late = query.baseline.is_none()
            && steps.first().is_some_and(|step| step.len() == 1 && Some(step.start) > read_from);
        DiagnosisTimeline {
            steps,
            positions,
            baseline_start,
            window_start,
            earliest_onset,
            begins_late,
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.steps.len()
    }

    /// The step that has a minute.
    pub(crate) fn position(&self, minute: Minute) -> Option<usize> {
        let (_, at) = self.positions.range(..=minute).next_back()?;
        self.steps[*at].contains(&minute).then_some(*at)
    }

    /// Whether there are too few minutes to tell how much they usually differ.
    pub(crate) fn is_short(&self) -> bool {
        let minutes = |steps: &[Range<Minute>]| steps.iter().map(|step| step.len()).sum::<usize>();
        let (earlier, window) = self.steps.split_at(self.window_start);
        minutes(&earlier[self.baseline_start..]) < STEPS_ENOUGH
            && minutes(window) < 2 * STEPS_ENOUGH
    }

    pub(crate) fn search(&self, score_min: f64) -> ChangePointSearch<'_> {
        let DiagnosisTimeline { ref steps, baseline_start, earliest_onset, window_start, .. } =
            *self;
        ChangePointSearch { steps, baseline_start, earliest_onset, window_start, score_min }
    }

    /// The window, compared with the baseline.
    pub(crate) fn window(&self) -> FaultPeriod {
        FaultPeriod::new(self.baseline_start, self.window_start..self.len())
    }

    /// Whether a whole step has passed since a fault. The last one is usually incomplete.
    pub(crate) const fn is_over(&self, period: &FaultPeriod) -> bool {
        period.steps.end + 1 < self.len()
    }

    /// From the first to the last minute of some steps.
    pub(crate) fn minutes_of(&self, steps: &Range<usize>) -> Range<Minute> {
        let steps = &self.steps[steps.clone()];
        steps.first().zip(steps.last()).map_or(0..0, |(first, last)| first.start..last.end)
    }

    pub(crate) fn count_minutes(&self, steps: impl IntoIterator<Item = usize>) -> f64 {
        steps.into_iter().map(|at| self.steps[at].len() as f64).sum()
    }

    /// The totals of some cells in each step.
    pub(crate) fn by_step<'a>(
        &self,
        cells: impl IntoIterator<Item = &'a StepStats<'a>>,
    ) -> Vec<SeriesTotals> {
        let mut totals = vec![SeriesTotals::default(); self.len()];
        cells.into_iter().for_each(|cell| totals[cell.step].add(cell));
        totals
    }
}
