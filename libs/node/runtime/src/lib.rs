//! The runtime of every Clew process: injectable clock, RNG and task spawner, cancellation, service
//! errors, memory budgets and metrics.
//!
//! Nothing outside this crate reads the clock, draws randomness or spawns a task by itself
//! (`clippy.toml` bans the ambient ways), so a whole cluster can run in a deterministic simulation.

pub mod backoff;
pub mod clock;
pub mod cpu;
pub mod deps;
pub mod disk;
pub mod error;
pub mod fair_semaphore;
pub mod memory_budget;
pub mod memory_limit;
pub mod metrics;
pub mod process;
pub mod rate_limited_log;
pub mod rng;
pub mod stop;
pub mod tasks;
pub mod units;

pub use backoff::Backoff;
pub use clock::Clock;
pub use cpu::{CpuPhase, CpuTime};
pub use deps::Deps;
pub use error::ServiceError;
pub use memory_budget::MemoryBudget;
pub use metrics::MetricsRegistry;
pub use process::Process;
pub use rate_limited_log::RateLimitedLog;
pub use rng::Rng;
pub use stop::StopToken;
pub use tasks::TaskSpawner;

/// The `tracing` target of the spans that Clew exports about itself. Other spans are only logged.
pub const TRACE_TARGET: &str = "clew::request";
