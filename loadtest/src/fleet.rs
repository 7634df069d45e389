//! The fleet workload: thousands of services, to check span metrics, the service map and SLOs at
//! the scale of a large company.
//!
//! A [`FleetSpec`] determines every span. The generator also states which calls each trace
//! contains, so the [`FleetLedger`] shares no code with the server, and does not repeat its rules
//! for finding calls in spans.

mod cost;
mod encode;
mod ledger;
pub(crate) mod promql;
mod send;
pub(crate) mod slo;
mod spec;
mod stages;
pub(crate) mod status;
mod topology;
mod traces;
mod verify;

pub use self::cost::{BucketAndCpuUsage, FleetQuery, FleetQueryCost, measure_cost};
pub use self::ledger::FleetLedger;
pub use self::send::send;
pub use self::spec::{EDGES_PER_SERVICE, FleetSpec};
pub use self::stages::{FleetReport, StageReport, StorageStage, run_stages};
pub use self::status::StoredTotals;
pub use self::verify::{FleetVerification, verify};
