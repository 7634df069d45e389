//! A queue of heavy work, with a limited number of threads that take from it.
//!
//! Tokio gives each blocking task to the thread that has been idle the longest, whose stack and
//! allocator cache are cold. A query consists of dozens of short jobs, so here a thread goes on
//! with the next one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::runtime::{Handle, RuntimeFlavor};

/// How long a thread waits for another job before it returns to tokio's pool.
const LINGER: Duration = Duration::from_millis(50);

type ComputeJob = Box<dyn FnOnce() + Send>;

pub(super) struct ComputeQueue {
    state: Mutex<ComputeQueueState>,
    pushed: Condvar,
    threads_max: usize,
}

#[derive(Default)]
struct ComputeQueueState {
    jobs: VecDeque<ComputeJob>,
    threads: usize,
    /// Number of threads that wait for a job.
    idle: usize,
}

impl ComputeQueue {
    pub(super) fn new(threads_max: usize) -> Arc<ComputeQueue> {
        let threads_max = threads_max.max(1);
        Arc::new(ComputeQueue { state: Mutex::default(), pushed: Condvar::new(), threads_max })
    }

    /// Jobs start in the order in which they are pushed, and are told whether they had to wait for
    /// other jobs. They are dropped if the runtime ends.
    pub(super) fn push(self: &Arc<ComputeQueue>, job: impl FnOnce(bool) + Send + 'static) {
        let mut state = self.state.lock();
        let has_idle = state.jobs.len() < state.idle;
        let waits = !has_idle && state.threads >= self.threads_max;
        state.jobs.push_back(Box::new(move || job(waits)));
        if has_idle {
            drop(state);
            self.pushed.notify_one();
        } else if !waits {
            state.threads += 1;
            drop(state);
            self.start_thread();
        }
    }

    fn start_thread(self: &Arc<ComputeQueue>) {
        let runtime = Handle::current();
        // The paused clock of a single-threaded runtime stands still while a blocking task runs.
        let linger = match runtime.runtime_flavor() {
            RuntimeFlavor::CurrentThread => Duration::ZERO,
            _ => LINGER,
        };
        let worker = ComputeWorker { queue: Arc::clone(self), is_counted: true };
        drop(runtime.spawn_blocking(move || worker.run(linger)));
    }
}

/// One of the threads of a queue.
struct ComputeWorker {
    queue: Arc<ComputeQueue>,
    /// Whether it is included in [`ComputeQueueState::threads`].
    is_counted: bool,
}

impl ComputeWorker {
    fn run(mut self, linger: Duration) {
        while let Some(job) = self.next_job(linger) {
            job();
        }
    }

    fn next_job(&mut self, linger: Duration) -> Option<ComputeJob> {
        let mut state = self.queue.state.lock();
        state.idle += 1;
        self.queue.pushed.wait_while_for(&mut state, |state| state.jobs.is_empty(), linger);
        state.idle -= 1;
        // Leave under the same lock, or a job that is pushed in between would find no thread.
        self.is_counted = !state.jobs.is_empty();
        state.threads -= usize::from(!self.is_counted);
        state.jobs.pop_front()
    }
}

/// A runtime that is shutting down drops a worker without running it.
impl Drop for ComputeWorker {
    fn drop(&mut self) {
        if self.is_counted {
            let mut state = self.queue.state.lock();
            state.threads -= 1;
            let stranded = (state.threads == 0).then(|| std::mem::take(&mut state.jobs));
            drop(state);
            drop(stranded);
        }
    }
}
