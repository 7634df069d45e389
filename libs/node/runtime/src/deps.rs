//! The world a role is built in.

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
    /// What queries may hold of it.
    pub reads: MemoryBudget,
}

impl Deps {
    /// The real world.
    pub fn system(compute_max: usize) -> Deps {
        Deps::system_with(compute_max, AutoBytes::Auto)
    }

    /// The real world, with so much memory for reads, or the share that they have by default.
    pub fn system_with(compute_max: usize, read_memory: AutoBytes) -> Deps {
        let (clock, metrics) = (Clock::system(), MetricsRegistry::new());
        let memory = memory_limit::memory_limit();
        let read_memory = read_memory.bytes_or(memory / memory_budget::SHARE);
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
