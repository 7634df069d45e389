//! An injectable spawner for background tasks, and for CPU-heavy work off the async threads.

mod query_time;
mod queue;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use tokio::sync::oneshot;
use tokio_util::task::TaskTracker;

use self::query_time::QueryComputeTime;
pub(crate) use self::query_time::run_as_query;
use self::queue::ComputeQueue;
use crate::process::{self, Process, panic_message};

/// Why work handed to [`TaskSpawner::compute`] gave no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TaskError {
    /// The work panicked; its thread lives on.
    #[error("the task panicked: {0}")]
    Panicked(String),
    /// The runtime is shutting down.
    #[error("the runtime is shutting down")]
    ShuttingDown,
}

/// A cheap handle for starting work in the background.
#[derive(Clone)]
pub struct TaskSpawner {
    tracker: TaskTracker,
    compute: Arc<ComputeQueue>,
    urgent: Arc<ComputeQueue>,
    /// For the jobs of [small queries](query_time), if these go first.
    small_queries: Option<Arc<ComputeQueue>>,
}

impl TaskSpawner {
    /// Runs at most `compute_max` pieces of heavy work at the same time, and as many of small queries.
    pub fn new(compute_max: usize) -> TaskSpawner {
        let queue = || ComputeQueue::new(compute_max);
        let (tracker, small_queries) = (TaskTracker::new(), Some(queue()));
        TaskSpawner { tracker, compute: queue(), urgent: queue(), small_queries }
    }

    /// The same tasks with a separate queue, for short work that others wait for with a deadline.
    /// Behind queries and flushes, it would make a busy node look dead.
    #[must_use]
    pub fn urgent(&self) -> TaskSpawner {
        TaskSpawner { compute: Arc::clone(&self.urgent), small_queries: None, ..self.clone() }
    }

    /// A spawner with its own compute limit, so that disk waits do not block CPU work.
    #[must_use]
    pub fn limited(&self, compute_max: usize) -> TaskSpawner {
        let tracker = self.tracker.clone();
        TaskSpawner { tracker, small_queries: None, ..TaskSpawner::new(compute_max) }
    }

    /// Starts a background task that is waited for at shutdown.
    pub fn spawn<F>(&self, future: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        // The handle is dropped on purpose: the tracker waits for the task.
        drop(process::spawn(self.tracker.track_future(future)));
    }

    /// Starts a task whose output is wanted; it goes on if the receiver goes away.
    pub async fn run<F>(&self, future: F) -> Result<F::Output, TaskError>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        process::spawn(self.tracker.track_future(future)).await.map_err(to_task_error)
    }

    /// Runs work of more than half a millisecond on a blocking thread. A simulation has only one
    /// thread, so it runs the work inline. Queued work is skipped if the caller is cancelled.
    ///
    /// # Errors
    /// [`TaskError`] when it panics or the runtime ends.
    pub async fn compute<T, F>(&self, work: F) -> Result<T, TaskError>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        if Process::current().is_some() {
            return Ok(work());
        }
        let ((sender, receiver), tracked) = (oneshot::channel(), self.tracker.token());
        let small = self.small_queries.as_ref().zip(QueryComputeTime::current());
        let small = small.filter(|(_, time)| time.is_small());
        let time = small.as_ref().map(|(_, time)| time.clone());
        let job = move |has_waited| {
            if !(has_waited && sender.is_closed()) {
                let work = || catch_unwind(AssertUnwindSafe(work));
                drop(sender.send(match time {
                    Some(time) => time.measure(work),
                    None => work(),
                }));
            }
            drop(tracked);
        };
        match small {
            Some((queue, time)) => {
                // A query may push many jobs before the first of them shows that it is large.
                let large = Arc::clone(&self.compute);
                queue.push(move |has_waited| match time.is_small() {
                    true => job(has_waited),
                    false => large.push(move |waits| job(has_waited || waits)),
                });
            }
            None => self.compute.push(job),
        }
        let outcome = receiver.await.map_err(|_| TaskError::ShuttingDown)?;
        outcome.map_err(|payload| TaskError::Panicked(panic_message(&*payload)))
    }

    /// Completes when every task has ended; no new ones should be started meanwhile.
    pub async fn finish(&self) {
        self.tracker.close();
        self.tracker.wait().await;
    }
}

fn to_task_error(error: tokio::task::JoinError) -> TaskError {
    match error.try_into_panic() {
        Ok(payload) => TaskError::Panicked(panic_message(&*payload)),
        Err(_) => TaskError::ShuttingDown,
    }
}

impl std::fmt::Debug for TaskSpawner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TaskSpawner")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::AtomicUsize;
    use std::sync::atomic::Ordering::SeqCst;

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn work_with_a_limit_of_its_own_is_waited_for() {
        let tasks = TaskSpawner::new(1);
        let (go, wait) = std::sync::mpsc::channel::<()>();
        let limited = tasks.limited(1);
        let held = limited.compute(move || wait.recv().is_err());
        tokio::pin!(held);
        assert!(futures::poll!(&mut held).is_pending());
        assert_eq!(tasks.compute(|| 7).await, Ok(7));
        let finished = tasks.finish();
        tokio::pin!(finished);
        assert!(futures::poll!(&mut finished).is_pending());
        drop(go);
        assert_eq!(held.await, Ok(true));
        finished.await;
    }

    #[tokio::test]
    async fn a_query_goes_first_until_it_has_shown_that_it_is_large() {
        let (tasks, time) = (TaskSpawner::new(1), Arc::new(crate::clock::ManualTime::default()));
        let (go, wait) = std::sync::mpsc::channel::<()>();
        let mut flush = Box::pin(tasks.compute(move || wait.recv().is_err()));
        assert!(futures::poll!(&mut flush).is_pending());
        let (clock, order) = (time.clock(), Arc::new(AtomicUsize::new(0)));
        let take_turn = || {
            let order = Arc::clone(&order);
            tasks.compute(move || order.fetch_add(1, SeqCst))
        };
        let slow = tasks.compute(move || time.advance(query_time::SMALL_QUERY_TIME_MAX));
        let mut large = Box::pin(run_as_query(&clock, futures::future::join(slow, take_turn())));
        assert!(futures::poll!(&mut large).is_pending());
        assert_eq!(run_as_query(&clock, take_turn()).await, Ok(0));
        drop(go);
        assert_eq!(large.await, (Ok(()), Ok(1)));
    }

    #[tokio::test]
    async fn an_unpolled_caller_does_not_block_the_queue() {
        let tasks = TaskSpawner::new(1);
        let (go, wait) = std::sync::mpsc::channel::<()>();
        let mut first = Box::pin(tasks.compute(move || wait.recv().is_err()));
        assert!(futures::poll!(&mut first).is_pending());
        let mut idle = Box::pin(tasks.compute(|| 1));
        assert!(futures::poll!(&mut idle).is_pending());
        drop(go);
        assert_eq!(tasks.compute(|| 2).await, Ok(2));
        assert_eq!((first.await, idle.await), (Ok(true), Ok(1)));
    }

    #[tokio::test]
    async fn waiting_work_is_skipped_if_the_caller_goes_away() {
        let (tasks, runs) = (TaskSpawner::new(1), Arc::new(AtomicUsize::new(0)));
        let (go, wait) = std::sync::mpsc::channel::<()>();
        let mut first = Box::pin(tasks.compute(move || wait.recv().is_err()));
        assert!(futures::poll!(&mut first).is_pending());
        let counted = Arc::clone(&runs);
        let mut second = Box::pin(tasks.compute(move || counted.fetch_add(1, SeqCst)));
        assert!(futures::poll!(&mut second).is_pending());
        drop((second, go));
        assert_eq!(tasks.compute(move || runs.load(SeqCst)).await, Ok(0));
    }

    #[tokio::test]
    async fn work_that_finds_a_thread_runs_even_if_the_caller_goes_away() {
        for _ in 0..50 {
            let (tasks, runs) = (TaskSpawner::new(1), Arc::new(AtomicUsize::new(0)));
            let counted = Arc::clone(&runs);
            let _ = tasks.compute(move || counted.fetch_add(1, SeqCst)).now_or_never();
            tasks.finish().await;
            assert_eq!(runs.load(SeqCst), 1);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn as_many_jobs_as_allowed_run_at_once() {
        let (tasks, running) = (TaskSpawner::new(3), Arc::new(AtomicUsize::new(0)));
        let all_three = Arc::new(Barrier::new(3));
        let job = |_| {
            let (running, all_three) = (Arc::clone(&running), Arc::clone(&all_three));
            tasks.compute(move || {
                let count = running.fetch_add(1, SeqCst) + 1;
                all_three.wait();
                running.fetch_sub(1, SeqCst);
                count
            })
        };
        // From the second round on, the threads are there already.
        for _ in 0..20 {
            let counts = futures::future::try_join_all((0..9).map(job)).await.unwrap();
            assert_eq!(counts.into_iter().max(), Some(3));
        }
    }

    #[test]
    fn work_fails_if_the_runtime_has_ended_and_runs_in_the_next() {
        let runtime = || tokio::runtime::Builder::new_current_thread().build().unwrap();
        let (tasks, ended) = (TaskSpawner::new(1), runtime().handle().clone());
        assert_eq!(ended.block_on(tasks.compute(|| 1)), Err(TaskError::ShuttingDown));
        assert_eq!(runtime().block_on(tasks.compute(|| 2)), Ok(2));
    }

    #[tokio::test]
    async fn a_panic_is_reported_and_the_pool_lives_on() {
        let tasks = TaskSpawner::new(1);
        let failed: Result<(), _> = tasks.compute(|| panic!("bad {}", "input")).await;
        assert_eq!(failed, Err(TaskError::Panicked("bad input".to_owned())));
        assert_eq!(tasks.compute(|| 7).await, Ok(7));
    }
}
