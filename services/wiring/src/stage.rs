//! The tasks of a process, grouped by when they end.

use clew_node::{Stop, Tasks};

/// The stages of a process, in the order in which they end. Cheap to clone.
#[derive(Clone, Default)]
pub struct Stages {
    /// The OTLP ports close first, so that no more spans arrive.
    pub otlp: Stage,
    /// The ingester acknowledges the requests that it has accepted.
    pub(crate) logs: Stage,
    /// Background tasks end after the roles, but before the port that they use.
    pub background: Stage,
    /// Queries and internal calls.
    pub api: Stage,
}

/// Tasks that end together. Cheap to clone.
#[derive(Clone)]
pub struct Stage {
    pub stop: Stop,
    pub tasks: Tasks,
}

impl Default for Stage {
    fn default() -> Stage {
        Stage { stop: Stop::new(), tasks: Tasks::new(1) }
    }
}

impl Stage {
    /// Starts a task, which has to finish when its signal is given.
    pub fn spawn<F>(&self, task: impl FnOnce(Stop) -> F)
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
