//! Finds the runs of steps that stand out of a series by themselves, such as a slow start or an
//! earlier fault. In a baseline, they would hide the next fault.

use std::ops::Range;

use super::{Proportion, median};
use crate::thresholds::{BRIEF_STEPS, CLEAR_SCORE, DOUBTFUL_SCORE, RECURRENCES_MAX, TRACES_MIN};

/// An episode is over if less than this share of its rise is left.
const RECOVERED_SHARE_MAX: f64 = 0.25;

/// The median of the chi-squared distribution with one degree of freedom.
const CHI_SQUARED_MEDIAN: f64 = 0.455;

/// The calm steps and the outliers depend on each other, and are refined this often.
const ROUNDS: usize = 3;

#[derive(Debug, Default)]
pub(super) struct OutlierEpisodes {
    /// Those after which the rate was normal again, in ascending order.
    pub(super) closed: Vec<Range<usize>>,
    /// The start of one that lasts until the end.
    pub(super) open: Option<usize>,
}

/// Whether a rate has clearly gone most of the way back. A step with little data cannot show that.
pub(super) fn has_recovered([before, during]: [Proportion; 2], after: Proportion) -> bool {
    after.rate() - before.rate() < RECOVERED_SHARE_MAX * (during.rate() - before.rate())
        && during.score_over(after, 0.0) >= CLEAR_SCORE
}

pub(super) fn find_episodes(counts: &[Proportion]) -> OutlierEpisodes {
    let mut episodes = OutlierEpisodes::default();
    let Some((calm, outliers)) = find_outliers(counts) else { return episodes };
    let first = counts.iter().position(|count| count.trials > 0.0);
    for (number, &at) in outliers.iter().enumerate() {
        let run = *episodes.open.get_or_insert(at)..at + 1;
        let next = outliers.get(number + 1).copied();
        let pause = &counts[run.end..next.unwrap_or(counts.len())];
        // One calm step does not divide a fault, but it does end a slow start.
        let is_long = pause.len() > 1 || next.is_none() || Some(run.start) == first;
        let during = Proportion::sum(&counts[run.clone()]);
        if is_long && has_recovered([calm, during], Proportion::sum(pause)) {
            episodes.closed.push(run);
            episodes.open = None;
        }
    }
    if episodes.closed.iter().filter(|run| run.len() <= BRIEF_STEPS).count() > RECURRENCES_MAX {
        episodes.closed.retain(|run| run.len() > BRIEF_STEPS || Some(run.start) == first);
    }
    // An episode begins and ends within a step. Left in a baseline, those would look like bursts.
    let is_raised =
        |at: usize| counts[at].hits > 1.0 && counts[at].score_over(calm, 0.0) >= DOUBTFUL_SCORE;
    let mut previous_end = 0;
    for run in &mut episodes.closed {
        run.start -= usize::from(run.start > previous_end && is_raised(run.start - 1));
        run.end += usize::from(run.end + BRIEF_STEPS < counts.len() && is_raised(run.end));
        previous_end = run.end;
    }
    episodes
}

/// The sum of the calm steps, and the positions of the others.
fn find_outliers(counts: &[Proportion]) -> Option<(Proportion, Vec<usize>)> {
    let all = Proportion::sum(counts);
    if counts.iter().all(|count| count.chi_squared(all.minus(*count)) < 2.0 * CLEAR_SCORE) {
        return None;
    }
    let mut steps = Vec::from_iter(counts.iter().copied().filter(|count| count.trials > 0.0));
    // Differences between neighbours show the noise, however many faults there are.
    let noise = median(steps.windows(2).map(|pair| pair[0].chi_squared(pair[1])));
    let needed = CLEAR_SCORE * (noise / CHI_SQUARED_MEDIAN).max(1.0);
    // Faults may fill most of the time, so this begins with the lowest quarter.
    steps.sort_by(|a, b| a.rate().total_cmp(&b.rate()));
    let (mut calm, mut outliers) = (Proportion::sum(&steps[..steps.len().div_ceil(4)]), Vec::new());
    for _ in 0..ROUNDS {
        outliers = Vec::from_iter((0..counts.len()).filter(|at| {
            counts[*at].hits >= TRACES_MIN && counts[*at].score_over(calm, needed) >= needed
        }));
        calm = all.minus(Proportion::sum(outliers.iter().map(|at| &counts[*at])));
    }
    Some((calm, outliers))
}
