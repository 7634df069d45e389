//! Options for planning compactions.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_model::{TenantId, UnixNanos};

use crate::compaction::Retention;
use crate::timeline::AgeSource;

/// How compactions are planned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompactionOptions {
    /// Number of objects that triggers a merge.
    pub fan_in: usize,
    /// Maximum total size of the inputs of a job. An object that is larger than this divided by
    /// `fan_in` is usually not merged.
    pub input_bytes_max: u64,
    /// How often a span is merged at most.
    pub levels: u32,
    /// Objects are merged if their latest flushes are in the same time window of this length.
    pub window: Duration,
    /// How long after its end a window is considered complete.
    pub settle: Duration,
    /// An object of a single tenant that is larger than this is merged only with other objects of
    /// that tenant.
    pub own_object_bytes: u64,
    /// The retention of tenants without an override.
    pub retention: Retention,
    /// How long rollups are kept after their spans arrived; `None` if they expire with the spans.
    pub rollups: Option<Duration>,
    /// The ages at which traces are sampled.
    pub sampling: SamplingAges,
    /// How long a worker may be silent before its job is given to another.
    pub lease: Duration,
    /// How long after a deletion was requested it is carried out in the bucket.
    pub deletion_delay: Duration,
    /// How long the bytes of dead objects stay.
    pub grace: Duration,
    /// How far apart in time fragments of a trace may lie.
    pub horizon: Duration,
}

impl CompactionOptions {
    /// The number of the time window that contains `time`.
    pub(super) fn window_of(&self, time: UnixNanos) -> u64 {
        time.0 / nanos(self.window_length())
    }

    pub(super) fn window_start(&self, window: u64) -> UnixNanos {
        UnixNanos(window.saturating_mul(nanos(self.window_length())))
    }

    /// Whether a time window has ended and settled.
    pub(super) fn is_window_closed(&self, window: u64, now: impl AgeSource) -> bool {
        now.age(self.window_start(window)) >= self.window_length().saturating_add(self.settle)
    }

    fn window_length(&self) -> Duration {
        self.window.max(Duration::from_secs(1))
    }
}

/// The ages at which rules remove traces, ascending.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SamplingAges {
    /// The default for all tenants.
    pub common: Vec<Duration>,
    /// Per-tenant overrides.
    pub own: BTreeMap<TenantId, Vec<Duration>>,
}

impl SamplingAges {
    pub(super) fn for_tenant(&self, tenant: &TenantId) -> &[Duration] {
        self.own.get(tenant).unwrap_or(&self.common)
    }

    /// The highest of a tenant's ages that is not above `age`.
    pub(super) fn reached(&self, tenant: &TenantId, age: Duration) -> Option<Duration> {
        self.for_tenant(tenant).iter().copied().rfind(|step| *step <= age)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.common.is_empty() && self.own.values().all(Vec::is_empty)
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
