//! Finds out when a fault began and ended. The caller only knows this roughly, and faulty minutes
//! in the baseline would hide the fault.

use std::borrow::Cow;

use clew_rollup::Minute;

use crate::table::PeriodStats;

/// A long window is divided into this many parts, and then searched minute by minute around the
/// result.
const PARTS_MAX: usize = 16;

/// Up to this many minutes before the window may already belong to the fault.
const EARLY_MAX: u32 = 5;

/// Another start or end must have this many times the evidence of the given one, plus this margin.
/// With enough attempts, chance always finds one that is slightly better.
const IMPROVEMENT_MIN: (f64, f64) = (1.25, 1.0);

/// Two periods to compare.
#[derive(Debug, Clone, Default)]
pub(crate) struct PeriodSplit {
    pub(crate) before: PeriodStats,
    pub(crate) now: PeriodStats,
    /// The first minute of `now`, and the minute after its last.
    pub(crate) range: (Minute, Minute),
    pub(crate) evidence: f64,
}

/// Some minutes, in ascending order.
type MinuteList<'a> = &'a [(Minute, PeriodStats)];

fn sum(minutes: MinuteList<'_>) -> PeriodStats {
    PeriodStats::sum(minutes.iter().map(|(_, period)| period))
}

/// Running totals that start with `first`, in reverse order: the grand total comes first.
fn running_sums<'a>(
    first: PeriodStats,
    others: impl Iterator<Item = &'a PeriodStats>,
) -> Vec<PeriodStats> {
    let mut sums = vec![first];
    for other in others {
        let mut more = sums.last().cloned().unwrap_or_default();
        more.merge(other);
        sums.push(more);
    }
    sums.reverse();
    sums
}

/// The minutes to search for a fault, with all the sums that the search needs. These are computed
/// once, for both errors and latency.
pub(crate) struct ChangePointSearch<'a> {
    /// The baseline.
    base: MinuteList<'a>,
    /// The window that the caller gave.
    window: MinuteList<'a>,
    /// The sum of the baseline, followed by sums that omit more and more of its latest minutes,
    /// which may already belong to the fault.
    baselines: Vec<PeriodStats>,
    /// Number of minutes in a part.
    size: usize,
    parts: Vec<MinuteList<'a>>,
    sums: Vec<Cow<'a, PeriodStats>>,
    /// Suffix sums of the parts. The last entry is empty.
    suffix_sums: Vec<PeriodStats>,
}

impl<'a> ChangePointSearch<'a> {
    /// `start` is the caller's estimate of when the fault began. If the caller fixed the baseline,
    /// all of it is used. `None` if the window is empty.
    pub(crate) fn new(
        base: MinuteList<'a>,
        window: MinuteList<'a>,
        start: Minute,
        is_base_fixed: bool,
    ) -> Option<ChangePointSearch<'a>> {
        window.first()?;
        let size = window.len().div_ceil(PARTS_MAX);
        let parts: Vec<MinuteList<'_>> = window.chunks(size).collect();
        let of_part = |part: &MinuteList<'a>| match part {
            [(_, only)] => Cow::Borrowed(only),
            _ => Cow::Owned(sum(part)),
        };
        let sums: Vec<_> = parts.iter().map(of_part).collect();
        let suffix_sums =
            running_sums(PeriodStats::default(), sums.iter().rev().map(|part| &**part));
        let fewest = if is_base_fixed { base.len() } else { count_baseline_minutes(base, start) };
        let latest = base[fewest..].iter().map(|(_, minute)| minute);
        let baselines = running_sums(sum(&base[..fewest]), latest);
        Some(ChangePointSearch { base, window, baselines, size, parts, sums, suffix_sums })
    }

    /// Finds the split for which `evaluate` returns the strongest evidence of a regression. Returns
    /// the caller's split unless another one is clearly better.
    pub(crate) fn run(
        &self,
        evaluate: &dyn Fn(&PeriodStats, &PeriodStats) -> f64,
    ) -> Option<PeriodSplit> {
        let (first, last) = (self.window.first()?, self.window.last()?);
        let (before, now) = (self.baselines.first()?, self.suffix_sums.first()?);
        let evidence = evaluate(before, now);
        let range = (first.0, last.0 + 1);
        let mut best = BestSplit {
            evaluate,
            split: PeriodSplit { before: before.clone(), now: now.clone(), range, evidence },
        };
        // The fault may have begun before the window. Minutes in between belong to neither period.
        for fewer in self.baselines.iter().skip(1) {
            best.try_split(evidence, fewer, now);
        }
        let from = self.find_beginning(&mut best);
        let to = self.find_end(from, &mut best);
        let is_part = from > 0 || to < self.parts.len();
        let found = best.split;
        Some(if self.size > 1 && is_part { self.refine(from, to, found, evaluate) } else { found })
    }

    /// The index of the part in which the fault begins. Earlier parts join the baseline.
    fn find_beginning(&self, best: &mut BestSplit<'_>) -> usize {
        let (given_evidence, mut found, mut before) =
            (best.split.evidence, 0, best.split.before.clone());
        for at in 1..self.sums.len() {
            before.merge(&self.sums[at - 1]);
            if self.suffix_sums[at].minutes.len() > 1
                && best.try_split(given_evidence, &before, &self.suffix_sums[at])
            {
                found = at;
                best.split.range.0 = self.parts[at][0].0;
            }
        }
        found
    }

    /// The index of the part after the one in which the fault ends.
    fn find_end(&self, from: usize, best: &mut BestSplit<'_>) -> usize {
        let (mut found, mut now) = (self.parts.len(), PeriodStats::default());
        let (given_evidence, before) = (best.split.evidence, best.split.before.clone());
        for at in from + 1..self.parts.len() {
            now.merge(&self.sums[at - 1]);
            if now.minutes.len() > 1 && best.try_split(given_evidence, &before, &now) {
                found = at;
                best.split.range.1 = self.parts[at][0].0;
            }
        }
        found
    }

    /// Searches the parts that were found, and one on either side, in smaller steps.
    fn refine(
        &self,
        from: usize,
        to: usize,
        found: PeriodSplit,
        evaluate: &dyn Fn(&PeriodStats, &PeriodStats) -> f64,
    ) -> PeriodSplit {
        let start = from.saturating_sub(1) * self.size;
        let end = ((to + 1) * self.size).min(self.window.len());
        if (start, end) == (0, self.window.len()) {
            return found;
        }
        let base = [self.base, &self.window[..start]].concat();
        let closer = ChangePointSearch::new(&base, &self.window[start..end], 0, true);
        let closer = closer.and_then(|closer| closer.run(evaluate));
        closer.filter(|closer| closer.evidence >= found.evidence).unwrap_or(found)
    }
}

/// Number of baseline minutes, without those just before `start` that may already belong to the
/// fault.
fn count_baseline_minutes(base: MinuteList<'_>, start: Minute) -> usize {
    let (mut next, mut fewest) = (start, base.len());
    for (at, (minute, _)) in base.iter().enumerate().skip(1).rev() {
        if next - minute > 1 || start - minute > EARLY_MAX {
            break;
        }
        (next, fewest) = (*minute, at);
    }
    fewest
}

/// The best split so far.
struct BestSplit<'a> {
    evaluate: &'a dyn Fn(&PeriodStats, &PeriodStats) -> f64,
    split: PeriodSplit,
}

impl BestSplit<'_> {
    /// Accepts a split if it is the best so far, and clearly better than `given_evidence`.
    fn try_split(&mut self, given_evidence: f64, before: &PeriodStats, now: &PeriodStats) -> bool {
        let evidence = (self.evaluate)(before, now);
        let is_better = evidence > self.split.evidence
            && evidence > IMPROVEMENT_MIN.0 * given_evidence + IMPROVEMENT_MIN.1;
        if is_better {
            let (before, now) = (before.clone(), now.clone());
            self.split = PeriodSplit { before, now, range: self.split.range, evidence };
        }
        is_better
    }
}
