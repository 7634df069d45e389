//! What a diagnosis is asked, and what it works on.

use std::ops::Range;
use std::sync::Arc;

use clew_rollup::{Minute, PeerDirectory, Rollup, ServiceScope};

use crate::detect::backlog::{LagHistory, QueueEdge};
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
