//! What a diagnosis is asked, and what it works on.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{
    DurationHistogram, Minute, PeerDirectory, Rollup, ServiceIdentity, ServiceScope,
};

use crate::diagnosis::Symptom;
use crate::segments::TimeSegment;

#[derive(Debug, Clone, PartialEq)]
pub struct DiagnosisQuery {
    /// The approximate minutes of the fault.
    pub window: Range<Minute>,
    /// The minutes to compare with. By default, those before the onset of each fault.
    pub baseline: Option<Range<Minute>>,
    /// What to explain. By default, whatever got worse.
    pub about: Option<Symptom>,
    /// The quantile by which request latency is reported.
    pub quantile: f64,
    /// If set, only calls to this service and everything downstream of it count.
    pub service: Option<String>,
    pub scope: ServiceScope,
    /// Causes in these services are reported even beside far worse ones.
    pub culprits: Vec<Arc<str>>,
}

impl DiagnosisQuery {
    /// Asks what got worse in a window.
    pub fn new(window: Range<Minute>) -> DiagnosisQuery {
        DiagnosisQuery {
            window,
            baseline: None,
            about: None,
            quantile: clew_api::diagnose::DEFAULT_QUANTILE,
            service: None,
            scope: ServiceScope::ALL,
            culprits: Vec::new(),
        }
    }

    pub(crate) fn is_about(&self, symptom: Symptom) -> bool {
        self.about.is_none_or(|about| about == symptom)
    }
}

#[derive(Debug, Clone)]
pub struct SegmentRollup {
    pub segment: TimeSegment,
    pub rollup: Rollup,
}

/// Only `totals` are required. All else makes the result more precise.
#[derive(Debug, Clone, Default)]
pub struct DiagnosisInput {
    /// The sums per service and edge.
    pub totals: Vec<SegmentRollup>,
    /// Whether their steps are [long](TimeSegment::coarse) because they have many series.
    pub is_coarse: bool,
    /// The same segments by operation and class, for some families and services. They replace
    /// their totals.
    pub details: Vec<SegmentRollup>,
    /// Earlier segments, for services that have been failing for long.
    pub history: Vec<SegmentRollup>,
    /// The failures of some services by their fingerprints.
    pub failures: Vec<SegmentRollup>,
    /// Sampled lags of consumers that link to their producers.
    pub lags: Vec<(QueueEdge, LagHistory)>,
    pub peers: PeerDirectory,
    /// The current minute. `None` if the rollups are those of a sample of traces, whose counts say
    /// nothing about traffic.
    pub now: Option<Minute>,
}

/// The messages from one source to one consumer.
#[derive(Debug, Clone, PartialEq)]
pub struct QueueEdge {
    /// The queue if the edge is linked, and otherwise the producer.
    pub source: ServiceIdentity,
    pub consumer: ServiceIdentity,
    /// Whether the consumers' spans are in other traces than the producers'. Rollups then lack the
    /// lag.
    pub is_linked: bool,
    /// The first minute of each step with consumers' spans, and their number. In ascending order.
    pub messages: Vec<(Minute, u64)>,
}

impl QueueEdge {
    /// The number of consumers' spans in some minutes.
    pub fn count(&self, minutes: &Range<Minute>) -> u64 {
        self.messages.iter().filter(|(minute, _)| minutes.contains(minute)).map(|of| of.1).sum()
    }

    /// The range from the first to the last minute with messages.
    pub fn extent(&self) -> Range<Minute> {
        let ends = self.messages.first().zip(self.messages.last());
        ends.map_or(0..0, |(first, last)| first.0..last.0.saturating_add(1))
    }
}

/// How long the messages of an edge waited, by the minute in which they were consumed. It may be a
/// sample.
#[derive(Debug, Clone, Default)]
pub struct LagHistory {
    pub(crate) lags: BTreeMap<Minute, DurationHistogram>,
    /// The usual distance between its minutes.
    pub step: u32,
}
