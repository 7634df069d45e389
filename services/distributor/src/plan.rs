//! Partitions the spans of a request by shard, and packs each partition as one batch.
//!
//! No allocation per span: spans are positions in the request's body, and each batch is encoded
//! straight from there.

use std::collections::{BTreeSet, HashMap};

use bytes::Bytes;
use clew_model::TraceId;
use clew_model::otlp::request::ScannedSpan;
use clew_model::otlp::{ScannedRequest, regroup};
use clew_ring::{CandidateShards, ShardId};

use crate::admission::AdmissionPermit;
use crate::error::PushError;
use crate::router::LeaderNode;

/// A low level: the distributor is CPU-bound, and higher levels gain little.
const ZSTD_LEVEL: i32 = 1;

/// A part of a request's spans that goes to one shard.
pub(crate) struct ShardBatch {
    pub(crate) shard: ShardId,
    /// Its leader when this was planned.
    pub(crate) leader: LeaderNode,
    /// The shard is not the home of these traces.
    pub(crate) fallback: bool,
    /// The spans, in the order sent; at least one.
    pub(crate) spans: Vec<ScannedSpan>,
    /// Size when encoded, in bytes.
    pub(crate) raw_bytes: usize,
}

/// A batch that is encoded, compressed and ready to send.
pub(crate) struct PackedBatch {
    pub(crate) part: ShardBatch,
    /// A zstd frame of an encoded `TracesData`.
    pub(crate) traces: Bytes,
}

/// None of the candidate shards of a trace is writable.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NoWritableShard {
    /// The home of the trace.
    pub(crate) home: ShardId,
}

/// Partitions `spans` by shard: each trace goes to its first candidate shard that has a leader and
/// is not in `avoid`. Batches are cut at about `bytes_max` bytes.
///
/// # Errors
/// [`NoWritableShard`] if a trace has no such shard; then nothing of the request should be sent.
pub(crate) fn partition_by_shard(
    scan: &ScannedRequest,
    spans: &[ScannedSpan],
    candidates: impl Fn(TraceId) -> CandidateShards,
    leader: impl Fn(ShardId) -> Option<LeaderNode>,
    avoid: &BTreeSet<ShardId>,
    bytes_max: usize,
) -> Result<Vec<ShardBatch>, NoWritableShard> {
    let mut leaders = LeaderCache { find_leader: leader, leaders: HashMap::new(), avoid };
    let mut open: Vec<OpenBatch> = Vec::new();
    let mut open_at: HashMap<(ShardId, bool), usize> = HashMap::new();
    let mut parts = Vec::new();
    let mut last: Option<(TraceId, usize)> = None;
    for span in spans {
        let at = match last {
            // The spans of a trace are usually adjacent.
            Some((trace_id, at)) if trace_id == span.trace_id => at,
            _ => {
                let (shard, fallback, leader) = leaders.choose(&candidates(span.trace_id))?;
                *open_at.entry((shard, fallback)).or_insert_with(|| {
                    let spans = Vec::with_capacity(spans.len() / 8 + 1);
                    open.push(OpenBatch {
                        part: empty_batch(shard, leader, fallback, spans),
                        last: None,
                    });
                    open.len() - 1
                })
            }
        };
        last = Some((span.trace_id, at));
        let open = &mut open[at];
        open.part.raw_bytes += open.cost(scan, span);
        open.part.spans.push(*span);
        open.last = Some((span.resource, span.scope));
        if open.part.raw_bytes >= bytes_max {
            let ShardBatch { shard, ref leader, fallback, .. } = open.part;
            let next = empty_batch(shard, leader.clone(), fallback, Vec::new());
            parts.push(std::mem::replace(&mut open.part, next));
            open.last = None;
        }
    }
    parts.extend(open.into_iter().map(|open| open.part).filter(|part| !part.spans.is_empty()));
    Ok(parts)
}

fn empty_batch(
    shard: ShardId,
    leader: LeaderNode,
    fallback: bool,
    spans: Vec<ScannedSpan>,
) -> ShardBatch {
    ShardBatch { shard, leader, fallback, spans, raw_bytes: 0 }
}

/// A part still being filled.
struct OpenBatch {
    part: ShardBatch,
    /// Resource and scope of its last span.
    last: Option<(u32, u32)>,
}

impl OpenBatch {
    /// Bytes that `span` adds, with its resource and scope if they are not yet there; the framing
    /// is an upper bound.
    fn cost(&self, scan: &ScannedRequest, span: &ScannedSpan) -> usize {
        const FRAMING: usize = 6;
        let mut cost = span.range().len() + FRAMING;
        if self.last.is_none_or(|(resource, _)| resource != span.resource) {
            let resource = scan.resources.get(span.resource as usize);
            cost += resource.map_or(0, |r| r.message.len() + r.schema_url.len()) + 3 * FRAMING;
        }
        if self.last != Some((span.resource, span.scope)) {
            let scope = scan.scopes.get(span.scope as usize);
            cost += scope.map_or(0, |s| s.message.len() + s.schema_url.len()) + 3 * FRAMING;
        }
        cost
    }
}

/// Looks up the leader of each shard once per request.
struct LeaderCache<'a, F> {
    find_leader: F,
    leaders: HashMap<ShardId, Option<LeaderNode>>,
    avoid: &'a BTreeSet<ShardId>,
}

impl<F: Fn(ShardId) -> Option<LeaderNode>> LeaderCache<'_, F> {
    fn choose(
        &mut self,
        candidates: &CandidateShards,
    ) -> Result<(ShardId, bool, LeaderNode), NoWritableShard> {
        let home = candidates.home;
        for &shard in candidates.all() {
            let leader = self.leaders.entry(shard).or_insert_with(|| {
                if self.avoid.contains(&shard) { None } else { (self.find_leader)(shard) }
            });
            if let Some(leader) = leader {
                return Ok((shard, shard != home, leader.clone()));
            }
        }
        Err(NoWritableShard { home })
    }
}

/// Encodes and compresses each part. Their compressed bytes are counted in `permit`.
///
/// # Errors
/// [`PushError::TooLarge`] when the parts together would have more than `bytes_max` bytes,
/// [`PushError::Busy`] when they do not fit into memory now.
pub(crate) fn pack(
    scan: &mut ScannedRequest,
    parts: Vec<ShardBatch>,
    bytes_max: usize,
    permit: &mut AdmissionPermit,
) -> Result<Vec<PackedBatch>, PushError> {
    let sum: usize = parts.iter().map(|part| part.raw_bytes).sum();
    if sum > bytes_max {
        return Err(PushError::TooLarge { form: "after regrouping by shard", bytes_max });
    }
    let mut compressor = compressor().map_err(|error| PushError::Internal(error.to_string()))?;
    let mut packed = Vec::with_capacity(parts.len());
    for mut part in parts {
        permit.grow(part.raw_bytes)?;
        let counted = part.raw_bytes;
        // Swap this batch's spans into the scan, so that the encoder sees only those.
        let others = std::mem::replace(&mut scan.spans, std::mem::take(&mut part.spans));
        let encoded = regroup(scan, |_| 0, 1).pop().unwrap_or_default();
        part.spans = std::mem::replace(&mut scan.spans, others);
        part.raw_bytes = encoded.len();
        let traces = compressor
            .compress(&encoded)
            .map_err(|error| PushError::Internal(format!("zstd: {error}")))?;
        drop(encoded);
        permit.shrink(counted);
        permit.grow(traces.len())?;
        packed.push(PackedBatch { part, traces: traces.into() });
    }
    Ok(packed)
}

fn compressor() -> std::io::Result<zstd::bulk::Compressor<'static>> {
    let mut compressor = zstd::bulk::Compressor::new(ZSTD_LEVEL)?;
    // Checked again wherever the batch is read: on the wire, in the log, on every replica.
    compressor.include_checksum(true)?;
    Ok(compressor)
}
