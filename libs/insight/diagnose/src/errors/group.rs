//! An error group and its counts.

use std::borrow::Cow;
use std::sync::Arc;

use clew_model::semconv::ErrorFingerprint;
use clew_rollup::{FailureExemplar, FailureSeries, Minute, ServiceIdentity, without_ids};
use smallvec::SmallVec;

use super::counts::SortedCounts;
use super::variants::MessageVariation;

/// Number of versions, and of entry points, that a group tells apart.
const BREAKDOWN_MAX: usize = 50;

const EXAMPLES_MAX: usize = 3;

/// Where failures began.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ErrorSite {
    pub service: ServiceIdentity,
    pub operation: Arc<str>,
    /// The server that was called and sent no span, or empty.
    pub peer: Arc<str>,
}

impl From<&FailureSeries> for ErrorSite {
    fn from(FailureSeries { service, operation, peer, .. }: &FailureSeries) -> ErrorSite {
        ErrorSite {
            service: service.clone(),
            operation: name_without_ids(operation),
            peer: Arc::clone(peer),
        }
    }
}

fn name_without_ids(name: &Arc<str>) -> Arc<str> {
    match without_ids(name) {
        Cow::Borrowed(_) => Arc::clone(name),
        Cow::Owned(pattern) => pattern.into(),
    }
}

/// The span that names the request in which a failure happened.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryPoint {
    pub service: ServiceIdentity,
    pub operation: Arc<str>,
}

/// The failures of a group. Fields cover the window, unless they name another period.
#[derive(Debug, Clone, Default)]
pub struct GroupStats {
    /// Weighted failures, under the first minute of each step.
    pub minutes: SortedCounts<Minute>,
    pub baseline_count: f64,
    /// Number of spans in the window and in the baseline, regardless of weights.
    pub observed: u64,
    /// Whether it occurred before the baseline.
    pub is_in_history: bool,
    /// The first and last start of a span, in nanoseconds. They include the baseline.
    pub seen: Option<(u64, u64)>,
    pub versions: SortedCounts<Arc<str>>,
    pub entry_points: SortedCounts<EntryPoint>,
    /// The newest failures, each from another trace.
    pub examples: SmallVec<FailureExemplar, 1>,
}

#[derive(Debug, Clone, Default)]
pub struct ErrorGroup {
    pub site: ErrorSite,
    /// Identifies the group within its site. `None` for the sum of groups that exceeded a limit.
    pub key: Option<ErrorFingerprint>,
    /// The fingerprints of its failures, in ascending order.
    pub fingerprints: Vec<ErrorFingerprint>,
    pub variation: MessageVariation,
    /// The fingerprints that its site had before the window.
    pub earlier_fingerprints: Arc<[ErrorFingerprint]>,
    /// The baseline's failures with the same site, type and frames, but with messages that the window lacks.
    pub vanished_baseline_count: f64,
    /// Whether there are too many groups around it to tell them apart, so that a rare one means
    /// nothing.
    pub is_crowded: bool,
    /// Whether some of its failures may have been counted in a sum of rare groups.
    pub is_incomplete: bool,
    /// Whether it is rare, and the baseline has other rare groups that the window lacks. Then its
    /// absence from the baseline is no surprise.
    pub is_sporadic: bool,
    pub stats: GroupStats,
}

impl GroupStats {
    /// The weighted failures in the window.
    pub fn count(&self) -> f64 {
        self.minutes.iter().map(|(_, count)| count).sum()
    }

    pub fn merge(&mut self, other: GroupStats) {
        self.minutes.merge(other.minutes, usize::MAX);
        self.baseline_count += other.baseline_count;
        self.observed += other.observed;
        self.is_in_history |= other.is_in_history;
        other.seen.into_iter().for_each(|seen| self.extend_seen(seen));
        self.versions.merge(other.versions, BREAKDOWN_MAX);
        self.entry_points.merge(other.entry_points, BREAKDOWN_MAX);
        self.add_examples(&other.examples);
    }

    pub(super) fn extend_seen(&mut self, (first, last): (u64, u64)) {
        let (earliest, latest) = self.seen.unwrap_or((first, last));
        self.seen = Some((earliest.min(first), latest.max(last)));
    }

    pub fn add_examples(&mut self, examples: &[FailureExemplar]) {
        for example in examples.iter().rev() {
            let at = self.examples.partition_point(|other| other > example);
            let is_same_trace = |other: &FailureExemplar| other.trace_id == example.trace_id;
            if at < EXAMPLES_MAX && !self.examples[..at].iter().any(is_same_trace) {
                self.examples.retain(|other| !is_same_trace(other));
                self.examples.truncate(EXAMPLES_MAX - 1);
                self.examples.insert(at, *example);
            }
        }
    }

    /// Adds failures of the window to their version and entry point.
    pub(super) fn add_to_breakdown(&mut self, series: &FailureSeries, count: f64) {
        if !series.version.is_empty() {
            self.versions.add(Arc::clone(&series.version), count, BREAKDOWN_MAX);
        }
        let entry = EntryPoint {
            service: series.class.service.clone(),
            operation: name_without_ids(&series.class.operation),
        };
        self.entry_points.add(entry, count, BREAKDOWN_MAX);
    }

    /// The number of entries in its maps.
    pub(super) fn entry_count(&self) -> usize {
        self.minutes.len() + self.versions.len() + self.entry_points.len()
    }
}
