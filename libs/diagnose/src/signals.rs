//! Computes the [votes](crate::votes) of each minute from its stats.

use std::hint::select_unpredictable;

use clew_rollup::DurationHistogram;

use crate::component::{ComponentEndpoints, MinuteCell};
use crate::growth::to_f64;
use crate::sums::{KeyedSums, Summand};
use crate::votes::{TAIL_RANK, VoteSubject, VoteTotals};

/// The signals of all minutes.
pub(crate) struct MinuteSignals {
    by_minute: Vec<MinuteSignal>,
    ranks: DurationRanks,
}

impl MinuteSignals {
    pub(crate) fn new(minutes: usize) -> MinuteSignals {
        MinuteSignals {
            by_minute: vec![MinuteSignal::default(); minutes],
            ranks: DurationRanks::default(),
        }
    }

    /// Adds all cells of a component. Components must be added in ascending order, which sorts them
    /// by service and caller.
    pub(crate) fn add(
        &mut self,
        (service, caller, _): ComponentEndpoints,
        times: &[MinuteCell<'_>],
    ) {
        self.ranks.reset(times);
        for cell in times {
            let (ranks, slowest) = self.ranks.rank_sum(&cell.stats.durations);
            let latency = EdgeLatency { count: cell.stats.count, ranks, slowest };
            self.by_minute[cell.minute as usize].edges.push((service, caller), latency);
        }
    }

    pub(crate) fn into_minutes(self) -> impl Iterator<Item = MinuteSignal> {
        self.by_minute.into_iter()
    }
}

/// The latencies of one minute, from which its votes are computed.
#[derive(Debug, Clone, Default)]
pub(crate) struct MinuteSignal {
    /// By service and caller.
    edges: KeyedSums<(u32, Option<u32>), EdgeLatency>,
}

impl MinuteSignal {
    pub(crate) fn into_votes(self) -> VoteTotals {
        let (mut counts, mut subjects) = (Vec::new(), Vec::new());
        for &((service, caller), EdgeLatency { count, ranks, slowest }) in self.edges.entries() {
            counts.push(((service, caller), count));
            subjects.push((VoteSubject::Time(service, caller), ranks));
            subjects.push((VoteSubject::Slowest(service, caller), to_f64(slowest)));
        }
        VoteTotals::from_minute(&KeyedSums::new(counts), &KeyedSums::new(subjects))
    }
}

/// The latency samples of one minute in a service, or in transit to it from a caller.
#[derive(Debug, Clone, Copy, Default)]
struct EdgeLatency {
    count: u64,
    /// The sum of their [ranks](DurationRanks).
    ranks: f64,
    /// How many of them rank above [`TAIL_RANK`].
    slowest: u64,
}

impl Summand for EdgeLatency {
    fn plus(self, other: EdgeLatency) -> EdgeLatency {
        EdgeLatency {
            count: self.count.plus(other.count),
            ranks: self.ranks + other.ranks,
            slowest: self.slowest.plus(other.slowest),
        }
    }
}

/// The rank of each duration within its component, from 0 to 1.
#[derive(Default)]
struct DurationRanks {
    first: u16,
    /// Each bucket's midrank, doubled so that it is an integer. `highest` scales it to 0..1.
    doubled: Vec<u64>,
    highest: f64,
    /// [`TAIL_RANK`] on the scale of `doubled`.
    slowest: u64,
}

impl DurationRanks {
    /// Computes the ranks for the next component, reusing the buffer.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a part of a count")]
    fn reset(&mut self, times: &[MinuteCell<'_>]) {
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
        self.highest = to_f64(below).max(1.0);
        self.slowest = (self.highest * TAIL_RANK) as u64;
    }

    /// Returns the rank sum of these durations, and how many of them rank above [`TAIL_RANK`].
    fn rank_sum(&self, durations: &DurationHistogram) -> (f64, u64) {
        let (mut ranks, mut slow) = (0u128, 0u64);
        durations.for_each(|bucket, count| {
            let rank = self.doubled[usize::from(bucket.wrapping_sub(self.first))];
            ranks = ranks.wrapping_add(u128::from(rank) * u128::from(count));
            slow = slow.wrapping_add(select_unpredictable(rank > self.slowest, count, 0));
        });
        // Converting 128 bits at once is a function call.
        #[allow(clippy::cast_possible_truncation, reason = "both halves are used")]
        let ranks = to_f64((ranks >> 64) as u64) * 2f64.powi(64) + to_f64(ranks as u64);
        (ranks / self.highest, slow)
    }
}
