//! The compactor role: built from settings, it polls for jobs until it is stopped.

use std::sync::Arc;

use clew_bucket::Bucket;
use clew_catalog::{JobSpec, RequestId, SharedTopology};
use clew_cluster_client::ShardClient;
use clew_model::ErrorKind;
use clew_net::rpc::{Channel, ChannelPool};
use clew_proto::metastore::v1::LeaseRequest;
use clew_ring::NodeId;
use clew_runtime::{Deps, ServiceError, StopToken};
use futures::future::BoxFuture;
use futures::future::join_all;
use tokio::sync::watch;

use crate::metastore::CompactionClient;
use crate::metrics::CompactorMetrics;
use crate::sampling::ConfiguredRules;
use crate::shard_rings::ShardRings;
use crate::split_id_cache::SplitIdCache;
use crate::throttle::CpuThrottle;
use crate::{CompactorConfig, CompactorError};

/// What a compactor needs, in addition to its settings.
pub struct CompactorDeps {
    /// A channel to the metastore's leader.
    pub metastore: Channel,
    /// Connections to the leaders of shards.
    pub pool: ChannelPool,
    pub bucket: Bucket,
    pub node: NodeId,
    /// This node's view of the cluster.
    pub topology: watch::Receiver<SharedTopology>,
}

/// Runs compaction jobs and garbage collection.
pub struct Compactor {
    worker: Arc<CompactionWorker>,
}

/// What all jobs of a process share.
pub(crate) struct CompactionWorker {
    pub(crate) config: CompactorConfig,
    pub(crate) deps: Deps,
    pub(crate) bucket: Bucket,
    pub(crate) metastore: CompactionClient,
    pub(crate) shards: ShardClient,
    pub(crate) topology: watch::Receiver<SharedTopology>,
    pub(crate) throttle: CpuThrottle,
    pub(crate) metrics: CompactorMetrics,
    pub(crate) rings: ShardRings,
    pub(crate) rules: ConfiguredRules,
    pub(crate) splits: SplitIdCache,
    node: NodeId,
}

impl CompactorConfig {
    /// Builds the compactor.
    ///
    /// # Errors
    /// [`CompactorError::Config`] naming a setting that cannot work.
    pub fn build(self, deps: Deps, parts: CompactorDeps) -> Result<Compactor, CompactorError> {
        if let Some(error) = self.validation_error() {
            return Err(CompactorError::Config(error));
        }
        let bytes_per_day = self.sampling.bytes_per_day.0;
        let rules =
            ConfiguredRules { rules: self.rules().map_err(CompactorError::Config)?, bytes_per_day };
        let CompactorDeps { metastore, pool, bucket, node, topology } = parts;
        let worker = CompactionWorker {
            metastore: CompactionClient::new(metastore, deps.clock.clone()),
            throttle: CpuThrottle::new(&deps, self.cpu_share),
            metrics: CompactorMetrics::new(&deps.metrics),
            shards: ShardClient::new(pool, topology.clone(), deps.clock.clone()),
            config: self,
            deps,
            bucket,
            topology,
            rings: ShardRings::default(),
            rules,
            splits: SplitIdCache::default(),
            node,
        };
        Ok(Compactor { worker: Arc::new(worker) })
    }
}

impl Compactor {
    /// Runs until `stop`, and then abandons the jobs in progress.
    pub fn run(self, stop: StopToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let worker = &self.worker;
            let jobs = (0..worker.config.jobs_max).map(|_| worker.work(stop.clone()));
            let indexes = Box::pin(worker.maintain_indexes(&worker.node, stop.clone()));
            let deletions = async {
                stop.run_until_stopped(worker.metrics.follow_deletions(worker.topology.clone()))
                    .await;
            };
            let payloads = stop.run_until_stopped(worker.sweep_payloads(&worker.node));
            futures::join!(
                join_all(jobs),
                worker.sweep(stop.clone()),
                indexes,
                deletions,
                payloads
            );
        })
    }
}

impl CompactionWorker {
    /// Leases and runs one job after another.
    async fn work(&self, stop: StopToken) {
        // Without the topology, a job would write the formats of the lowest feature level.
        let mut topology = self.topology.clone();
        stop.run_until_stopped(topology.wait_for(|known| known.cluster.is_some())).await;
        // Consecutive jobs that failed with a transient error.
        let mut failures = 0;
        while !stop.is_stopped() {
            let request = self.new_request_id();
            let found = stop.run_until_stopped(self.lease(request)).await;
            match found {
                None => return,
                Some(Ok(Some(spec))) => {
                    let is_transient = self.run_job(spec, request, failures, &stop).await;
                    failures = if is_transient { failures + 1 } else { 0 };
                    continue;
                }
                Some(Ok(None)) => {}
                Some(Err(error)) => tracing::debug!(%error, "cannot get a job now"),
            }
            stop.run_until_stopped(self.deps.clock.sleep(self.config.poll_interval.0)).await;
        }
    }

    fn new_request_id(&self) -> RequestId {
        let mut request = [0u8; 16];
        request[..8].copy_from_slice(&self.deps.rng.next_u64().to_be_bytes());
        request[8..].copy_from_slice(&self.deps.rng.next_u64().to_be_bytes());
        RequestId(request)
    }

    /// Leases the most urgent job, if there is one. While it runs, the same `request` returns its
    /// current specification.
    pub(crate) async fn lease(
        &self,
        request: RequestId,
    ) -> Result<Option<JobSpec>, CompactorError> {
        let response = self.metastore.lease(LeaseRequest {
            worker: self.node.to_string(),
            request: request.0.to_vec().into(),
            lease_millis: u64::try_from(self.config.lease.0.as_millis()).unwrap_or(u64::MAX),
            options: Some(self.config.options()),
        });
        let response = response.await?;
        let metrics = &self.metrics;
        metrics.dropped_blocks.inc_by(response.dropped);
        let gauge = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        metrics.live_objects.set(gauge(response.live));
        metrics.dead_objects.set(gauge(response.dead));
        metrics.pending_deletions.set(gauge(response.deletions));
        if gauge(response.parked) > metrics.parked_objects.get() {
            tracing::error!(
                parked = response.parked,
                "compaction skips objects that it could not read"
            );
        }
        metrics.parked_objects.set(gauge(response.parked));
        if response.job.is_empty() {
            return Ok(None);
        }
        let spec = JobSpec::decode(&response.job).map_err(|error| {
            let message = format!("cannot read the job: {error}");
            ServiceError::new(ErrorKind::Internal, "metastore_answer", message)
        })?;
        Ok(Some(spec))
    }
}
