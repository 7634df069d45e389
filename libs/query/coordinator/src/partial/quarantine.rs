//! Reports damaged blocks. Each is logged once, counted, and reported to the metastore, which
//! excludes it from all later queries.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::{ObjectKey, QuarantineBlock};
use clew_cluster_client::MetastoreClient;
use clew_model::TenantId;
use clew_runtime::{Clock, Deps, ServiceError, StopToken};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::unreadable::UnreadableBlockLog;
use crate::metrics::CoordinatorMetrics;

/// Maximum number of reports waiting to be sent. If there are more, they are dropped. The next
/// query that reads the block will report it again.
const WAITING_MAX: usize = 256;

/// Maximum number of damaged blocks that are remembered as reported.
const REMEMBERED_MAX: usize = 65_536;

/// How long reports are remembered. Queries stop reading a quarantined block much earlier. If its
/// quarantine is lifted and it is damaged again, it must be reported again.
const REMEMBERED_FOR: Duration = Duration::from_secs(60);

/// Delay between two attempts to reach the metastore.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The reported blocks, with the time of each report.
type ReportedBlocks = BTreeMap<(TenantId, ObjectKey), Duration>;

/// The queue to which queries report damaged and unreadable blocks.
#[derive(Clone)]
pub(crate) struct DamageReports {
    clock: Clock,
    reported: Arc<Mutex<ReportedBlocks>>,
    waiting: mpsc::Sender<QuarantineBlock>,
    metrics: Arc<CoordinatorMetrics>,
    unreadable: Arc<UnreadableBlockLog>,
}

/// The background task that has the metastore quarantine reported blocks.
pub struct DamageReporter {
    catalog: MetastoreClient,
    clock: Clock,
    reported: Arc<Mutex<ReportedBlocks>>,
    waiting: mpsc::Receiver<QuarantineBlock>,
}

impl DamageReports {
    pub(crate) fn new(
        deps: &Deps,
        catalog: MetastoreClient,
        metrics: Arc<CoordinatorMetrics>,
    ) -> (DamageReports, DamageReporter) {
        let (sender, waiting) = mpsc::channel(WAITING_MAX);
        let reported = Arc::<Mutex<ReportedBlocks>>::default();
        let reporter = DamageReporter {
            catalog,
            clock: deps.clock.clone(),
            reported: Arc::clone(&reported),
            waiting,
        };
        let (clock, unreadable) = (deps.clock.clone(), Arc::default());
        (DamageReports { clock, reported, waiting: sender, metrics, unreadable }, reporter)
    }

    /// Records that a block could not be read, although it is not known to be damaged.
    pub(crate) fn report_unreadable(&self, block: &str, reason: &str) {
        if let Some(times) = self.unreadable.record(block, self.clock.monotonic()) {
            tracing::warn!(block, reason, times, "cannot read a block");
        }
    }

    /// Records that a block of `tenant` failed verification.
    pub(crate) fn report_damaged(&self, object: ObjectKey, tenant: &TenantId, reason: &str) {
        let key = (tenant.clone(), object);
        let now = self.clock.monotonic();
        {
            let mut reported = self.reported.lock();
            reported.retain(|_, at| now.saturating_sub(*at) < REMEMBERED_FOR);
            if reported.contains_key(&key) || reported.len() >= REMEMBERED_MAX {
                return;
            }
            let report =
                QuarantineBlock { object, tenant: tenant.clone(), reason: reason.to_owned() };
            if self.waiting.try_send(report).is_err() {
                return;
            }
            reported.insert(key, now);
        }
        self.metrics.damaged_blocks.inc();
        tracing::error!(%object, %tenant, reason, "found a damaged block");
    }
}

impl DamageReporter {
    /// Sends reports until `stop`.
    pub async fn run(mut self, stop: StopToken) {
        while let Some(Some(report)) = stop.run_until_stopped(self.waiting.recv()).await {
            // A block that no longer exists needs no quarantine.
            while let Err(error) = self.catalog.apply(report.clone()).await {
                let error = ServiceError::from(error);
                let (object, tenant) = (&report.object, &report.tenant);
                if !error.kind.is_retryable() {
                    tracing::warn!(%object, %tenant, problem = %error, "cannot quarantine a damaged block");
                    // The next query that reads the block reports it again.
                    self.reported.lock().remove(&(report.tenant.clone(), report.object));
                    break;
                }
                if stop.run_until_stopped(self.clock.sleep(RETRY_DELAY)).await.is_none() {
                    return;
                }
            }
        }
    }
}
