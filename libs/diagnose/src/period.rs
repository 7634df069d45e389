//! Finds out when a fault began and ended. The caller only knows this roughly, and if minutes of
//! the fault are among those to compare with, they hide it.

use std::borrow::Cow;

use clew_rollup::Minute;

use crate::table::PeriodStats;

/// A long window is divided into this many parts, and then searched minute by minute around the
/// result.
const PARTS_MAX: usize = 16;

/// Up to this many minutes before the window may already belong to the fault.
const EARLY_MAX: u32 = 5;

/// Another beginning or end must have this many times the evidence of the given one, and at least
/// this much more. With enough attempts, chance always finds one that is slightly better.
const BETTER: (f64, f64) = (1.25, 1.0);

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
        more.absorb(other);
        sums.push(more);
    }
    sums.reverse();
    sums
}

/// The minutes to search for a fault, with all the sums that the search needs. These are computed
/// once, for both errors and latency.
pub(crate) struct ChangePointSearch<'a> {
    /// Minutes to compare with.
    base: MinuteList<'a>,
    /// Minutes in question.
    window: MinuteList<'a>,
    /// The sum of all minutes to compare with, followed by sums with fewer and fewer of the latest
    /// ones, which may already belong to the fault.
    befores: Vec<PeriodStats>,
    /// Number of minutes in a part.
    size: usize,
    parts: Vec<MinuteList<'a>>,
    sums: Vec<Cow<'a, PeriodStats>>,
    /// Suffix sums of the parts. The last entry is empty.
    rests: Vec<PeriodStats>,
}

impl<'a> ChangePointSearch<'a> {
    /// `start` is when the caller thinks that the fault began. If the caller chose the minutes to
    /// compare with, all of them are used. `None` if there are no minutes in question.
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
        let rests = running_sums(PeriodStats::default(), sums.iter().rev().map(|part| &**part));
        let fewest = if is_base_fixed { base.len() } else { without_early_minutes(base, start) };
        let latest = base[fewest..].iter().map(|(_, minute)| minute);
        let befores = running_sums(sum(&base[..fewest]), latest);
        Some(ChangePointSearch { base, window, befores, size, parts, sums, rests })
    }

    /// Finds the split with the strongest evidence, according to `judge`, that now is worse than
    /// before. Returns the caller's split unless another one is clearly better.
    pub(crate) fn run(
        &self,
        judge: &dyn Fn(&PeriodStats, &PeriodStats) -> f64,
    ) -> Option<PeriodSplit> {
        let (first, last) = (self.window.first()?, self.window.last()?);
        let (before, now) = (self.befores.first()?, self.rests.first()?);
        let evidence = judge(before, now);
        let range = (first.0, last.0 + 1);
        let mut best = BestSplit {
            judge,
            split: PeriodSplit { before: before.clone(), now: now.clone(), range, evidence },
        };
        // The fault may have begun before the window. Minutes in between count neither as before
        // nor as now.
        for fewer in self.befores.iter().skip(1) {
            best.try_out(evidence, fewer, now);
        }
        let from = self.find_beginning(&mut best);
        let to = self.find_end(from, &mut best);
        let is_part = from > 0 || to < self.parts.len();
        let found = best.split;
        Some(if self.size > 1 && is_part { self.refine(from, to, found, judge) } else { found })
    }

    /// The index of the part in which the fault begins. Earlier parts become minutes to compare
    /// with.
    fn find_beginning(&self, best: &mut BestSplit<'_>) -> usize {
        let (asked, mut found, mut before) = (best.split.evidence, 0, best.split.before.clone());
        for at in 1..self.sums.len() {
            before.absorb(&self.sums[at - 1]);
            if self.rests[at].minutes.len() > 1 && best.try_out(asked, &before, &self.rests[at]) {
                found = at;
                best.split.range.0 = self.parts[at][0].0;
            }
        }
        found
    }

    /// The index of the part after the one in which the fault ends.
    fn find_end(&self, from: usize, best: &mut BestSplit<'_>) -> usize {
        let (mut found, mut now) = (self.parts.len(), PeriodStats::default());
        let (asked, before) = (best.split.evidence, best.split.before.clone());
        for at in from + 1..self.parts.len() {
            now.absorb(&self.sums[at - 1]);
            if now.minutes.len() > 1 && best.try_out(asked, &before, &now) {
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
        judge: &dyn Fn(&PeriodStats, &PeriodStats) -> f64,
    ) -> PeriodSplit {
        let start = from.saturating_sub(1) * self.size;
        let end = ((to + 1) * self.size).min(self.window.len());
        if (start, end) == (0, self.window.len()) {
            return found;
        }
        let base = [self.base, &self.window[..start]].concat();
        let closer = ChangePointSearch::new(&base, &self.window[start..end], 0, true);
        let closer = closer.and_then(|closer| closer.run(judge));
        closer.filter(|closer| closer.evidence >= found.evidence).unwrap_or(found)
    }
}

/// Number of minutes to compare with, without those just before `start` that may already belong to
/// the fault.
fn without_early_minutes(base: MinuteList<'_>, start: Minute) -> usize {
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
    judge: &'a dyn Fn(&PeriodStats, &PeriodStats) -> f64,
    split: PeriodSplit,
}

impl BestSplit<'_> {
    /// Tries another split. It is accepted if it is the best so far, and clearly better than the
    /// split with the evidence `asked`.
    fn try_out(&mut self, asked: f64, before: &PeriodStats, now: &PeriodStats) -> bool {
        let evidence = (self.judge)(before, now);
        let is_better = evidence > self.split.evidence && evidence > BETTER.0 * asked + BETTER.1;
        if is_better {
            let (before, now) = (before.clone(), now.clone());
            self.split = PeriodSplit { before, now, range: self.split.range, evidence };
        }
        is_better
    }
}
