//! Computes the [votes](crate::votes) of each minute from its figures.

use std::hint::select_unpredictable;

use clew_rollup::{Durations, Figures};

use crate::growth::float;
use crate::sums::{Summand, Sums};
use crate::table::{Cell, Ends};
use crate::votes::{Poll, SLOWEST, Subject, Voters};

/// The ballots of all minutes.
pub(crate) struct Ballots {
    of_minutes: Vec<Ballot>,
    ranks: Ranks,
}

impl Ballots {
    pub(crate) fn new(minutes: usize) -> Ballots {
        Ballots { of_minutes: vec![Ballot::default(); minutes], ranks: Ranks::default() }
    }

    /// Adds all times at a place. Places must ascend, which sorts them by service and caller.
    pub(crate) fn add(
        &mut self,
        place: u32,
        (service, caller, is_visit): Ends,
        times: &[Cell<'_>],
    ) {
        self.ranks.begin(times);
        for cell in times {
            let Figures { count, errors, ref durations, .. } = *cell.figures;
            let ballot = &mut self.of_minutes[cell.minute as usize];
            if errors > 0 {
                ballot.failures.push(place, errors);
            }
            let (ranks, slowest) = self.ranks.of(durations);
            let visits = if is_visit { count } else { 0 };
            ballot.edges.push((service, caller), Edge { count, visits, ranks, slowest });
        }
    }

    pub(crate) fn into_each(self) -> impl Iterator<Item = Ballot> {
        self.of_minutes.into_iter()
    }
}

/// What a minute votes on, apart from its requests.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ballot {
    /// By service and caller.
    edges: Sums<(u32, Option<u32>), Edge>,
    /// By place.
    failures: Sums<u32, u64>,
}

impl Ballot {
    /// `requests` has the minute's requests by class.
    pub(crate) fn poll(self, requests: &Sums<u32>) -> Poll {
        let (mut counts, mut subjects) = (Vec::new(), Vec::new());
        let mut add = |subject: Subject, sum: f64| subjects.push((subject, sum));
        for (class, totals) in requests.entries() {
            counts.push((Voters::Requests, totals.count));
            add(Subject::Class(*class), float(totals.count));
            add(Subject::Failures, float(totals.errors));
        }
        for (place, errors) in self.failures.entries() {
            add(Subject::FailuresAt(*place), float(*errors));
        }
        for &((service, caller), Edge { count, visits, ranks, slowest }) in self.edges.entries() {
            counts.push((Voters::Times(service, caller), count));
            add(Subject::Time(service, caller), ranks);
            add(Subject::Slowest(service, caller), float(slowest));
            if visits > 0 {
                counts.extend([(Voters::Visits(service), visits), (Voters::AllVisits, visits)]);
            }
            if let Some(caller) = caller {
                add(Subject::Calls(caller, service), float(count));
            }
        }
        Poll::of_minute(&Sums::new(counts), &Sums::new(subjects))
    }
}

/// The times of a minute in a service, or on the way to it from a caller.
#[derive(Debug, Clone, Copy, Default)]
struct Edge {
    count: u64,
    /// How many of them are visits.
    visits: u64,
    /// The sum of their [ranks](Ranks).
    ranks: f64,
    /// How many of them rank above [`SLOWEST`].
    slowest: u64,
}

impl Summand for Edge {
    fn plus(self, other: Edge) -> Edge {
        Edge {
            count: self.count.plus(other.count),
            visits: self.visits.plus(other.visits),
            ranks: self.ranks + other.ranks,
            slowest: self.slowest.plus(other.slowest),
        }
    }
}

/// The rank of each duration among all at a place, from 0 to 1.
#[derive(Default)]
struct Ranks {
    first: u16,
    /// Each bucket's midrank, doubled so that it is an integer. `highest` scales it to 0..1.
    doubled: Vec<u64>,
    highest: f64,
    /// [`SLOWEST`] on the scale of `doubled`.
    slowest: u64,
}

impl Ranks {
    /// Computes the ranks for the next place, reusing the buffer.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a part of a count")]
    fn begin(&mut self, times: &[Cell<'_>]) {
        let (first, last) =
            Durations::ends(times.iter().map(|cell| &cell.figures.durations)).unwrap_or_default();
        self.first = first;
        self.doubled.clear();
        self.doubled.resize(usize::from(last - first) + 1, 0);
        let counts = &mut *self.doubled;
        for cell in times {
            cell.figures.durations.for_each(|bucket, more| {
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
    fn of(&self, durations: &Durations) -> (f64, u64) {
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
