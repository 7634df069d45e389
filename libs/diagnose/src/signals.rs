//! Computes the [votes](crate::votes) of each minute from its figures.

use std::hint::select_unpredictable;

use clew_rollup::{DurationHistogram, SeriesStats};

use crate::growth::float;
use crate::sums::{KeyedSums, Summand};
use crate::table::{ComponentEndpoints, MinuteCell};
use crate::votes::{SLOWEST, VoteSubject, VoteTotals, VotingMinutes};

/// The ballots of all minutes.
pub(crate) struct MinuteSignals {
    of_minutes: Vec<MinuteSignal>,
    ranks: DurationRanks,
}

impl MinuteSignals {
    pub(crate) fn new(minutes: usize) -> MinuteSignals {
        MinuteSignals {
            of_minutes: vec![MinuteSignal::default(); minutes],
            ranks: DurationRanks::default(),
        }
    }

    /// Adds all times at a place. Places must ascend, which sorts them by service and caller.
    pub(crate) fn add(
        &mut self,
        place: u32,
        (service, caller, is_visit): ComponentEndpoints,
        times: &[MinuteCell<'_>],
    ) {
        self.ranks.begin(times);
        for cell in times {
            let SeriesStats { count, errors, ref durations, .. } = *cell.stats;
            let ballot = &mut self.of_minutes[cell.minute as usize];
            if errors > 0 {
                ballot.failures.push(place, errors);
            }
            let (ranks, slowest) = self.ranks.rank_sum(durations);
            let visits = if is_visit { count } else { 0 };
            ballot.edges.push((service, caller), EdgeLatency { count, visits, ranks, slowest });
        }
    }

    pub(crate) fn into_each(self) -> impl Iterator<Item = MinuteSignal> {
        self.of_minutes.into_iter()
    }
}

/// What a minute votes on, apart from its requests.
#[derive(Debug, Clone, Default)]
pub(crate) struct MinuteSignal {
    /// By service and caller.
    edges: KeyedSums<(u32, Option<u32>), EdgeLatency>,
    /// By place.
    failures: KeyedSums<u32, u64>,
}

impl MinuteSignal {
    /// `requests` has the minute's requests by class.
    pub(crate) fn poll(self, requests: &KeyedSums<u32>) -> VoteTotals {
        let (mut counts, mut subjects) = (Vec::new(), Vec::new());
        let mut add = |subject: VoteSubject, sum: f64| subjects.push((subject, sum));
        for (class, totals) in requests.entries() {
            counts.push((VotingMinutes::Requests, totals.count));
            add(VoteSubject::Class(*class), float(totals.count));
            add(VoteSubject::Failures, float(totals.errors));
        }
        for (place, errors) in self.failures.entries() {
            add(VoteSubject::FailuresAt(*place), float(*errors));
        }
        for &((service, caller), EdgeLatency { count, visits, ranks, slowest }) in
            self.edges.entries()
        {
            counts.push((VotingMinutes::Times(service, caller), count));
            add(VoteSubject::Time(service, caller), ranks);
            add(VoteSubject::Slowest(service, caller), float(slowest));
            if visits > 0 {
                counts.extend([
                    (VotingMinutes::Visits(service), visits),
                    (VotingMinutes::AllVisits, visits),
                ]);
            }
            if let Some(caller) = caller {
                add(VoteSubject::Calls(caller, service), float(count));
            }
        }
        VoteTotals::from_minute(&KeyedSums::new(counts), &KeyedSums::new(subjects))
    }
}

/// The times of a minute in a service, or on the way to it from a caller.
#[derive(Debug, Clone, Copy, Default)]
struct EdgeLatency {
    count: u64,
    /// How many of them are visits.
    visits: u64,
    /// The sum of their [ranks](DurationRanks).
    ranks: f64,
    /// How many of them rank above [`SLOWEST`].
    slowest: u64,
}

impl Summand for EdgeLatency {
    fn plus(self, other: EdgeLatency) -> EdgeLatency {
        EdgeLatency {
            count: self.count.plus(other.count),
            visits: self.visits.plus(other.visits),
            ranks: self.ranks + other.ranks,
            slowest: self.slowest.plus(other.slowest),
        }
    }
}

/// The rank of each duration among all at a place, from 0 to 1.
#[derive(Default)]
struct DurationRanks {
    first: u16,
    /// Each bucket's midrank, doubled so that it is an integer. `highest` scales it to 0..1.
    doubled: Vec<u64>,
    highest: f64,
    /// [`SLOWEST`] on the scale of `doubled`.
    slowest: u64,
}

impl DurationRanks {
    /// Computes the ranks for the next place, reusing the buffer.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a part of a count")]
    fn begin(&mut self, times: &[MinuteCell<'_>]) {
        let (first, last) =
            DurationHistogram::bucket_extent(times.iter().map(|cell| &cell.stats.durations))
                .unwrap_or_default();
        self.first = first;
        self.doubled.clear();
        self.doubled.resize(usize::from(last - first) + 1, 0);
        let counts = &mut *self.doubled;
        for cell in times {
            cell.stats.durations.for_each(|bucket, more| {
                let count = &mut counts[usize::from(bucket.wrapping_sub(first))];
                *count = count.wrapping_add(more);
            });
        }
        let mut below = 0u64;
        for entry in counts {
            let count = *entry;
            *entry = below.wrapping_add(count);
            below = entry.wrapping_add(count);
        }
        self.highest = float(below).max(1.0);
        self.slowest = (self.highest * SLOWEST) as u64;
    }

    /// Returns the rank sum of these durations, and how many of them rank above [`SLOWEST`].
    fn rank_sum(&self, durations: &DurationHistogram) -> (f64, u64) {
        let (mut ranks, mut slow) = (0u128, 0u64);
        durations.for_each(|bucket, count| {
            let rank = self.doubled[usize::from(bucket.wrapping_sub(self.first))];
            ranks = ranks.wrapping_add(u128::from(rank) * u128::from(count));
            slow = slow.wrapping_add(select_unpredictable(rank > self.slowest, count, 0));
        });
        // Converting 128 bits at once is a function call.
        #[allow(clippy::cast_possible_truncation, reason = "both halves are used")]
        let ranks = float((ranks >> 64) as u64) * 2f64.powi(64) + float(ranks as u64);
        (ranks / self.highest, slow)
    }
}
