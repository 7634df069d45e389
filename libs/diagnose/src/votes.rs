//! Tests whether a change in latency exceeds the variation between a few minutes.
//!
//! Spans are correlated: a single large request can have hundreds of slow ones, which counting
//! spans would mistake for a change. So each minute contributes one value, its *vote*, however many
//! spans it has. The test compares the difference between the two periods with the variance within
//! them. Votes on durations are based on ranks, so that extreme values do not dominate.

use std::collections::BTreeSet;
use std::mem::discriminant;

use crate::growth::to_f64;
use crate::sums::{KeyedSums, Summand};

/// The significance level over all subjects of one kind. Blaming a service takes further evidence.
const CHANCE: f64 = 0.1;

/// A few minutes may happen to be similar, which understates the variance. So the sampling variance
/// is added as a prior, with the weight of this many minutes, and multiplied by this factor because
/// spans are correlated.
const VARIANCE_PRIOR: (f64, f64) = (3.0, 2.0);

/// A few minutes give no estimate of the variance. A change must then be visible in every minute,
/// and be at least this large on average, as a rank or a share.
const CLEAR_CHANGE_MIN: f64 = 0.2;

/// It must also be this many standard deviations, as if all spans were independent.
const CLEAR_CHANGE_DEVIATIONS: f64 = 5.0;

/// From this rank on, durations are among the slowest.
pub(crate) const TAIL_RANK: f64 = 0.95;

/// Selects the minutes that vote: those with latency samples in this service, or in transit to it
/// from this caller.
type VotingMinutes = (u32, Option<u32>);

/// The quantity that a vote measures. Services are given by their ordinals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum VoteSubject {
    /// The mean rank of the time in a service, or in transit to it from a caller.
    Time(u32, Option<u32>),
    /// The share of these samples that is in the tail.
    Slowest(u32, Option<u32>),
}

impl VoteSubject {
    const fn voters(self) -> VotingMinutes {
        let (VoteSubject::Time(service, caller) | VoteSubject::Slowest(service, caller)) = self;
        (service, caller)
    }

    /// The variance of a single value.
    fn variance(self) -> f64 {
        match self {
            VoteSubject::Time(..) => 1.0 / 12.0,
            VoteSubject::Slowest(..) => TAIL_RANK * (1.0 - TAIL_RANK),
        }
    }
}

/// The number of minutes that vote.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct VoterCount {
    minutes: f64,
    /// The sum over all minutes of 1/n, where n is the number of values in a minute.
    inverse: f64,
}

impl Summand for VoterCount {
    fn plus(self, other: VoterCount) -> VoterCount {
        VoterCount { minutes: self.minutes + other.minutes, inverse: self.inverse + other.inverse }
    }
}

/// The votes of some minutes. Minutes without a value vote 0.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct VoteSums {
    sum: f64,
    squares: f64,
    highest: f64,
    lowest: f64,
    minutes: f64,
}

impl Summand for VoteSums {
    #[inline]
    fn plus(self, other: VoteSums) -> VoteSums {
        if self.minutes == 0.0 || other.minutes == 0.0 {
            return if self.minutes == 0.0 { other } else { self };
        }
        VoteSums {
            sum: self.sum + other.sum,
            squares: self.squares + other.squares,
            highest: self.highest.max(other.highest),
            lowest: self.lowest.min(other.lowest),
            minutes: self.minutes + other.minutes,
        }
    }
}

/// The votes on one side of a comparison.
#[derive(Debug, Clone, Copy)]
struct SideVotes {
    turnout: VoterCount,
    votes: VoteSums,
}

impl SideVotes {
    fn mean(&self) -> f64 {
        self.votes.sum / self.turnout.minutes
    }

    /// The sum of the squared differences between the votes and their mean.
    fn squared_deviations(&self) -> f64 {
        (self.votes.squares - self.votes.sum * self.mean()).max(0.0)
    }
}

/// The votes and the number of voters in some minutes.
#[derive(Debug, Clone, Default)]
pub(crate) struct VoteTotals {
    turnout: KeyedSums<VotingMinutes, VoterCount>,
    votes: KeyedSums<VoteSubject, VoteSums>,
}

impl VoteTotals {
    pub(crate) fn merge(&mut self, other: &VoteTotals) {
        self.turnout.merge(&other.turnout);
        self.votes.merge(&other.votes);
    }

    /// The vote of a minute, given the number of values and their total for each subject.
    pub(crate) fn from_minute(
        counts: &KeyedSums<VotingMinutes, u64>,
        subjects: &KeyedSums<VoteSubject, f64>,
    ) -> VoteTotals {
        let mut find_count = counts.cursor();
        let vote = |(subject, sum): &(VoteSubject, f64)| {
            let count = find_count(subject.voters()).filter(|count| *count > 0)?;
            let vote = sum / to_f64(count);
            let (squares, highest, lowest) = (vote * vote, vote, vote);
            Some((*subject, VoteSums { sum: vote, squares, highest, lowest, minutes: 1.0 }))
        };
        let turnout = |(voters, count): &(VotingMinutes, u64)| {
            (*count > 0)
                .then(|| (*voters, VoterCount { minutes: 1.0, inverse: 1.0 / to_f64(*count) }))
        };
        VoteTotals {
            turnout: KeyedSums::new(counts.entries().iter().filter_map(turnout).collect()),
            votes: KeyedSums::new(subjects.entries().iter().filter_map(vote).collect()),
        }
    }

    /// The subjects that increased since the minutes before, by more than chance.
    pub(crate) fn risen_since(&self, before: &VoteTotals) -> BTreeSet<VoteSubject> {
        let voted = before.votes.zip_by_key(&self.votes).filter(|(_, [_, now])| now.minutes > 0.0);
        let (voted, mut risen) = (Vec::from_iter(voted), BTreeSet::new());
        for same_kind in voted.chunk_by(|a, b| discriminant(&a.0) == discriminant(&b.0)) {
            let (mut in_before, mut in_now) = (before.turnout.cursor(), self.turnout.cursor());
            risen.extend(same_kind.iter().filter_map(|(subject, [earlier, now])| {
                let earlier = SideVotes { turnout: in_before(subject.voters())?, votes: *earlier };
                let now = SideVotes { turnout: in_now(subject.voters())?, votes: *now };
                subject.stands_out((earlier, now), same_kind.len()).then_some(*subject)
            }));
        }
        risen
    }
}

impl VoteSubject {
    /// Whether the increase is significant, after correcting for `subjects` comparisons.
    fn stands_out(self, sides @ (before, now): (SideVotes, SideVotes), subjects: usize) -> bool {
        if now.mean() <= before.mean() {
            return false;
        }
        let tries = (1.0 + before.turnout.minutes / now.turnout.minutes) * to_f64(subjects as u64);
        // Beyond x standard deviations, the probability is less than exp(-x²/2) / 2.
        let needed = (2.0 * (tries / (2.0 * CHANCE)).ln()).sqrt();
        self.z_score(sides) >= needed || self.is_clear_change(sides)
    }

    /// Whether the value in every one of several minutes is much higher than in any minute before.
    fn is_clear_change(self, (before, now): (SideVotes, SideVotes)) -> bool {
        let is_unanimous = now.votes.minutes >= now.turnout.minutes
            && now.turnout.minutes > 1.0
            && now.votes.lowest > before.votes.highest;
        let risen = now.mean() - before.mean();
        let of_side =
            |SideVotes { turnout, .. }: &SideVotes| turnout.inverse / turnout.minutes.powi(2);
        let error = (self.variance() * (of_side(&before) + of_side(&now))).sqrt();
        is_unanimous && risen >= CLEAR_CHANGE_MIN.max(CLEAR_CHANGE_DEVIATIONS * error)
    }

    /// The increase in standard deviations.
    fn z_score(self, (before, now): (SideVotes, SideVotes)) -> f64 {
        let counts = (before.turnout.minutes, now.turnout.minutes);
        let minutes = counts.0 + counts.1;
        let risen = now.mean() - before.mean();
        // A single minute does not show how much minutes differ, so it must at least exceed the
        // highest one before.
        let usual = if counts.1 > 1.0 { 0.0 } else { before.votes.highest - before.mean() };
        if risen <= 2.0 * usual {
            return 0.0;
        }
        let by_chance = self.variance() * (before.turnout.inverse + now.turnout.inverse) / minutes;
        let variance = |seen: f64, freedom: f64| {
            let assumed = VARIANCE_PRIOR.0 * VARIANCE_PRIOR.1 * by_chance;
            ((seen + assumed) / (freedom + VARIANCE_PRIOR.0)).max(by_chance)
        };
        let all = variance(before.squared_deviations() + now.squared_deviations(), minutes - 2.0);
        let together = all * (1.0 / counts.0 + 1.0 / counts.1);
        // A low variance in the baseline does not imply a low variance in the window.
        let each = variance(before.squared_deviations(), counts.0 - 1.0) / counts.0
            + variance(now.squared_deviations(), counts.1 - 1.0) / counts.1;
        let error = together.max(each).sqrt().max(f64::MIN_POSITIVE);
        student_to_normal(risen / error, minutes - 2.0 + VARIANCE_PRIOR.0)
    }
}

/// Converts a t statistic to the z score with the same tail probability, by Wallace's
/// approximation.
fn student_to_normal(deviation: f64, freedom: f64) -> f64 {
    let scale = (8.0 * freedom + 1.0) / (8.0 * freedom + 3.0);
    scale * (freedom * (deviation * deviation / freedom).ln_1p()).sqrt()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minutes(shares: &[f64]) -> VoteTotals {
        let mut sum = VoteTotals::default();
        for share in shares {
            let counts = KeyedSums::new(vec![((0, None), 100)]);
            let slowest = KeyedSums::new(vec![(VoteSubject::Slowest(0, None), share * 100.0)]);
            sum.merge(&VoteTotals::from_minute(&counts, &slowest));
        }
        sum
    }

    fn has_risen(before: &[f64], now: &[f64]) -> bool {
        minutes(now).risen_since(&minutes(before)).contains(&VoteSubject::Slowest(0, None))
    }

    #[test]
    fn an_increase_must_exceed_the_baseline_variance() {
        let calm = [0.01, 0.03, 0.02, 0.0, 0.02, 0.01, 0.03, 0.02];
        assert!(has_risen(&calm, &[0.3, 0.28, 0.33]));
        assert!(!has_risen(&calm, &[0.02, 0.03, 0.03]));
        assert!(!has_risen(&[0.3, 0.28, 0.33], &calm));
        let restless = [0.01, 0.4, 0.02, 0.0, 0.35, 0.01, 0.03, 0.3];
        assert!(!has_risen(&restless, &[0.3, 0.28, 0.33]));
    }

    #[test]
    fn one_outlier_minute_is_not_a_change() {
        let calm = [0.01, 0.03, 0.02, 0.0, 0.02, 0.01, 0.03, 0.02];
        assert!(!has_risen(&calm, &[0.02, 0.9, 0.01]));
    }

    #[test]
    fn few_minutes_need_a_clearer_change() {
        assert!(has_risen(&[0.01], &[0.9, 0.95, 0.9, 0.92]));
        assert!(!has_risen(&[0.01], &[0.12]));
    }
}
