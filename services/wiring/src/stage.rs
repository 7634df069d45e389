//! The tasks of a process, grouped by when they end.

use clew_runtime::{StopToken, TaskSpawner};

use crate::write_gate::WriteGate;

/// The stages of a process, in the order in which they end. Cheap to clone.
#[derive(Clone, Default)]
pub struct ShutdownStages {
    /// For the writes of all public ports. It closes together with those for spans.
    pub writes: WriteGate,
    /// The ports that take spans close first, so that no more arrive.
    pub otlp: ShutdownStage,
    /// The ingester acknowledges the requests that it has accepted.
    pub(crate) logs: ShutdownStage,
    /// Background tasks end after the roles, but before the port that they use.
    pub background: ShutdownStage,
    /// Queries and internal calls.
    pub api: ShutdownStage,
}

/// Tasks that end together. Cheap to clone.
#[derive(Clone)]
pub struct ShutdownStage {
    pub stop: StopToken,
    pub tasks: TaskSpawner,
}

impl Default for ShutdownStage {
    fn default() -> ShutdownStage {
        ShutdownStage { stop: StopToken::new(), tasks: TaskSpawner::new(1) }
    }
}

impl ShutdownStage {
    /// Spawns a task, which has to finish when its stop token is triggered.
    pub fn spawn<F>(&self, task: impl FnOnce(StopToken) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.tasks.spawn(task(self.stop.clone()));
    }

    pub(crate) async fn end(&self) {
        self.stop.stop();
        self.tasks.finish().await;
    }
}
