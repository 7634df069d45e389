//! A client of the leaders of shards, for ingesters, compactors and `/flush`.

mod flush;

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use clew_catalog::{Incarnation, PayloadKey, ShardId, SharedTopology};
use clew_model::{ErrorKind, TenantId, TimeInterval, TraceId};
use clew_net::rpc::{Channel, ChannelPool, MESSAGE_BYTES_MAX};
use clew_proto::shard::v1::shard_service_client::ShardServiceClient;
use clew_proto::shard::v1::{
    FlushRequest, PayloadId, PayloadsRequest, ProbeRequest, probe_request,
};
use clew_runtime::{Clock, ServiceError};
use futures::future::join_all;
use tokio::sync::watch;

/// The most traces in one request of a probe.
pub const PROBE_TRACES_MAX: usize = 50_000;

/// Shorter than the time between the flushes of a busy shard, which wait for their probes.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

const FLUSH_TIMEOUT: Duration = Duration::from_secs(30);

/// A leader itself waits up to ten seconds for its head.
const PAYLOADS_TIMEOUT: Duration = Duration::from_secs(12);

/// A trace to look for in a shard.
#[derive(Debug, Clone)]
pub struct TraceProbe {
    pub shard: ShardId,
    pub tenant: TenantId,
    pub id: TraceId,
    /// Covers the spans that the caller has.
    pub period: TimeInterval,
}

/// What a shard consults to rule a trace out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeDepth {
    /// Its head and the filters of its recent flushes.
    Memory,
    /// Also the filters of older blocks.
    Bucket,
    /// Only what it has above this watermark, whatever the times.
    After(u64),
    /// The same, and the log records in its head.
    AfterWithLogs(u64),
}

/// Calls the node that leads a shard according to the topology. Cheap to clone.
#[derive(Clone)]
pub struct ShardClient {
    pool: ChannelPool,
    topology: watch::Receiver<SharedTopology>,
    clock: Clock,
}

impl ShardClient {
    pub fn new(
        pool: ChannelPool,
        topology: watch::Receiver<SharedTopology>,
        clock: Clock,
    ) -> ShardClient {
        ShardClient { pool, topology, clock }
    }

    /// Flushes a shard, and returns its watermark.
    ///
    /// # Errors
    /// [`ServiceError`] if the shard is unavailable.
    pub async fn flush(&self, shard: ShardId) -> Result<u64, ServiceError> {
        let mut leader = self.leader(shard)?;
        let flush = leader.flush(FlushRequest { shards: vec![shard.0] });
        let response = self.clock.timeout(FLUSH_TIMEOUT, flush).await.ok_or_else(timed_out)??;
        let flushed = response.into_inner().shards.pop();
        Ok(flushed.ok_or_else(|| unavailable("it has moved"))?.watermark)
    }

    /// The payloads that the unflushed entries of a log refer to. With a `fence`, only those of earlier
    /// revisions, and the log takes no further reference to any of these revisions.
    ///
    /// # Errors
    /// [`ServiceError`] if the shard is unavailable, or its leader cannot read a payload.
    pub async fn needed_payloads(
        &self,
        shard: ShardId,
        incarnation: Incarnation,
        fence: Option<u64>,
    ) -> Result<Vec<PayloadKey>, ServiceError> {
        let mut leader = self.leader(shard)?.max_decoding_message_size(MESSAGE_BYTES_MAX);
        let call =
            leader.payloads(PayloadsRequest { shard: shard.0, incarnation: incarnation.0, fence });
        let response = self.clock.timeout(PAYLOADS_TIMEOUT, call).await.ok_or_else(timed_out)??;
        let needed = response.into_inner().needed.into_iter();
        Ok(needed.map(|PayloadId { revision, random }| PayloadKey { revision, random }).collect())
    }

    /// The traces that may have spans in a shard that is probed for them. A shard that does not
    /// respond, or does not know `generation`, may have all of them.
    pub async fn probe(
        &self,
        mut probes: Vec<TraceProbe>,
        generation: u64,
        depth: ProbeDepth,
    ) -> BTreeSet<(TenantId, TraceId)> {
        probes.sort_by(|a, b| (a.shard, &a.tenant).cmp(&(b.shard, &b.tenant)));
        let mut calls = Vec::new();
        for of_shard in probes.chunk_by(|a, b| a.shard == b.shard) {
            let shard = of_shard[0].shard;
            for chunk in of_shard.chunks(PROBE_TRACES_MAX) {
                calls.push(async move {
                    self.probe_shard(shard, chunk, generation, depth).await.unwrap_or_else(
                        |error| {
                            tracing::debug!(shard = shard.0, %error, "cannot probe a shard");
                            vec![true; chunk.len()]
                        },
                    )
                });
            }
        }
        let may_hold = join_all(calls).await.concat();
        let found = probes.into_iter().zip(may_hold).filter(|(_, may_hold)| *may_hold);
        found.map(|(probe, _)| (probe.tenant, probe.id)).collect()
    }

    /// Whether each of up to [`PROBE_TRACES_MAX`] traces may have spans in one shard.
    ///
    /// # Errors
    /// [`ServiceError`] if the shard is unavailable, or does not know `generation`.
    pub async fn probe_shard(
        &self,
        shard: ShardId,
        probes: &[TraceProbe],
        generation: u64,
        depth: ProbeDepth,
    ) -> Result<Vec<bool>, ServiceError> {
        let mut leader = self.leader(shard)?;
        let (read_blocks, tenants) = (depth == ProbeDepth::Bucket, encode_probes(probes));
        let watermark = match depth {
            ProbeDepth::After(index) | ProbeDepth::AfterWithLogs(index) => Some(index),
            ProbeDepth::Memory | ProbeDepth::Bucket => None,
        };
        let probe = leader.probe(ProbeRequest {
            shard: shard.0,
            generation,
            read_blocks,
            tenants,
            watermark,
            includes_logs: matches!(depth, ProbeDepth::AfterWithLogs(_)),
        });
        let response = self.clock.timeout(PROBE_TIMEOUT, probe).await.ok_or_else(timed_out)??;
        let may_hold = response.into_inner().may_hold;
        if may_hold.len() != probes.len() {
            return Err(unavailable("its response has another number of traces"));
        }
        Ok(may_hold)
    }

    fn leader(&self, shard: ShardId) -> Result<ShardServiceClient<Channel>, ServiceError> {
        let topology = self.topology.borrow().clone();
        let lead = topology.shards.get(&shard).and_then(|placement| placement.lead.as_ref());
        let leader = lead.and_then(|lead| topology.node_for_replica(lead.leader));
        let leader = leader.ok_or_else(|| unavailable("it has no leader"))?;
        Ok(ShardServiceClient::new(self.pool.get(&leader.addr)?))
    }
}

fn encode_probes(probes: &[TraceProbe]) -> Vec<probe_request::Tenant> {
    let trace = |probe: &TraceProbe| probe_request::Trace {
        trace_id: Bytes::copy_from_slice(&probe.id.0),
        start_unix_nanos: probe.period.start,
        end_unix_nanos: probe.period.end,
    };
    let tenant = |run: &[TraceProbe]| probe_request::Tenant {
        tenant: run[0].tenant.to_string(),
        traces: run.iter().map(trace).collect(),
    };
    probes.chunk_by(|a, b| a.tenant == b.tenant).map(tenant).collect()
}

fn timed_out() -> ServiceError {
    unavailable("its leader does not respond")
}

fn unavailable(message: &'static str) -> ServiceError {
    ServiceError::new(ErrorKind::Unavailable, "shard_unavailable", message)
}
