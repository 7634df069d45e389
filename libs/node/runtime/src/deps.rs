//! The dependencies that are injected into every role.

use crate::units::AutoBytes;
use crate::{
    Clock, CpuTime, MemoryBudget, MetricsRegistry, Rng, TaskSpawner, memory_budget, memory_limit,
};

/// Clock, randomness, tasks, metrics, processor time and memory of one process, cheap to clone.
#[derive(Debug, Clone)]
pub struct Deps {
    /// Time.
    pub clock: Clock,
    /// Randomness.
    pub rng: Rng,
    /// Background work.
    pub tasks: TaskSpawner,
    /// Where metrics are registered.
    pub metrics: MetricsRegistry,
    /// Where the processor time of ingest is counted.
    pub cpu: CpuTime,
    /// How much memory the process may have, in bytes.
    pub memory: u64,
    /// The part of that memory that queries may reserve.
    pub reads: MemoryBudget,
}

impl Deps {
    /// The dependencies of a production process.
    pub fn system(compute_max: usize) -> Deps {
        Deps::system_with(compute_max, AutoBytes::Auto)
    }

    /// Like [`Deps::system`], with the given memory budget for reads.
    pub fn system_with(compute_max: usize, read_memory: AutoBytes) -> Deps {
        let (clock, metrics) = (Clock::system(), MetricsRegistry::new());
        let memory = memory_limit::memory_limit();
        let read_memory = read_memory.bytes_or(memory / memory_budget::DEFAULT_BUDGET_DIVISOR);
        Deps {
            cpu: CpuTime::system(&metrics),
            reads: MemoryBudget::new(read_memory, compute_max.saturating_mul(2), &clock, &metrics),
            memory,
            clock,
            rng: Rng::from_os(),
            tasks: TaskSpawner::new(compute_max),
            metrics,
        }
    }
}
