//! Latency components: the parts into which the duration of a request is broken down.

use std::sync::Arc;

use clew_rollup::{SeriesStats, ServiceIdentity};

/// Stands for all request classes.
pub(crate) const ANY_CLASS: u32 = u32::MAX;

/// Where requests spend time: in a service, or in transit to one.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct LatencyComponent {
    /// The service that works or is called.
    pub(crate) service: ServiceIdentity,
    /// The caller, for time in transit.
    pub(crate) caller: Option<ServiceIdentity>,
    pub(crate) operation: Arc<str>,
    /// Whether the samples are visits to the service, as opposed to gaps around calls.
    pub(crate) is_visit: bool,
}

impl LatencyComponent {
    /// Whether a service can be to blame for what happens here. For a slow call, both ends can.
    pub(crate) fn implicates(&self, service: &ServiceIdentity) -> bool {
        self.service == *service || self.caller.as_ref() == Some(service)
    }
}

/// The ordinals of a component's service and caller, and whether it is a visit.
pub(crate) type ComponentEndpoints = (u32, Option<u32>, bool);

/// The stats of a series in a minute.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MinuteCell<'a> {
    pub(crate) class: u32,
    /// The position among the minutes of the rollup.
    pub(crate) minute: u32,
    pub(crate) stats: &'a SeriesStats,
}
