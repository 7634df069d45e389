//! Finds out what changed in a window: releases, and services, dependencies and operations that
//! appeared or vanished.
//!
//! Everything is decided from counts per step of a [`ChangeTimeline`], against the traffic that surrounds
//! them. So a time without data, or with little, is no evidence that something was absent.

mod attribution;
mod comparison;
mod presence;
mod releases;
mod timeline;
mod tokens;
mod topology;
mod versions;

pub use comparison::{
    DurationDistribution, OperationComparison, OperationStats, ReleaseComparison, ReleaseVerdict,
    RequestCounts, RequestStats, operation_stats,
};
pub use presence::{PresenceChange, PresenceTransition};
pub use releases::{
    ServiceRelease, continue_canary, count_services_with, find_releases, find_undated_versions,
    name_releases,
};
pub use timeline::{ChangeTimeline, StepCounts};
pub use tokens::has_more_tokens;
pub use topology::{
    Dependency, DependencyChanges, OperationChanges, ServiceCounts, ServiceOperation,
    ServiceTraffic,
};
pub use versions::{VersionTable, VersionTraffic, is_entry_kind};

#[cfg(test)]
mod tests;
