//! The parameters of a diagnosis.

use std::ops::Range;

use clew_diagnose::Symptom;
use clew_rollup::Minute;

#[derive(Debug, Clone, PartialEq)]
pub struct DiagnoseRequest {
    /// The minutes of the incident.
    pub window: Range<Minute>,
    /// The minutes to compare with, if the caller chose them.
    pub baseline: Option<Range<Minute>>,
    /// What to explain. By default, whatever got worse.
    pub about: Option<Symptom>,
    pub quantile: f64,
    /// If set, only calls of this service count.
    pub service: Option<String>,
    /// If set, only requests with spans that match this TraceQL filter count.
    pub query: Option<String>,
}
