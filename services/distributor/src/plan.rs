//! Partitions the spans of a request by shard.
//!
//! No allocation per span: spans are positions in the request's body.

use std::collections::BTreeSet;

use clew_model::TraceId;
use clew_model::otlp::ScannedRequest;
use clew_model::otlp::request::ScannedSpan;
use clew_ring::{CandidateShards, ShardId, TenantRing};
use hashbrown::HashMap;

use crate::router::{LeaderNode, WriteRouter};

/// The spans of a request that go to one shard.
pub(crate) struct RequestPart {
    pub(crate) shard: ShardId,
    /// Its leader when this was planned.
    pub(crate) leader: LeaderNode,
    /// The shard is not the home of these traces.
    pub(crate) fallback: bool,
    /// The spans, in the order sent; at least one.
    pub(crate) spans: Vec<ScannedSpan>,
    /// An upper bound of its size when encoded, in bytes.
    pub(crate) raw_bytes: usize,
}

/// None of the candidate shards of a trace is writable.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NoWritableShard {
    /// The home of the trace.
    pub(crate) home: ShardId,
}

/// Partitions `spans` by shard: each trace goes to its first candidate shard that has a leader and
/// is not in `avoid`. Parts are cut at about `bytes_max` bytes.
///
/// # Errors
/// [`NoWritableShard`] if a trace has no such shard; then nothing of the request should be sent.
pub(crate) fn partition_by_shard(
    scan: &ScannedRequest,
    spans: &[ScannedSpan],
    ring: &TenantRing,
    router: &dyn WriteRouter,
    avoid: &BTreeSet<ShardId>,
    bytes_max: usize,
) -> Result<Vec<RequestPart>, NoWritableShard> {
    let mut leaders = LeaderCache { router, leaders: HashMap::new(), avoid };
    let mut open: Vec<OpenPart> = Vec::new();
    let mut open_at: HashMap<(ShardId, bool), usize> = HashMap::new();
    // By the number of a shard, the part of the traces that are at home there. Nearly all are.
    let mut home_parts: Vec<Option<usize>> = Vec::new();
    let mut parts = Vec::new();
    let mut last: Option<(TraceId, usize)> = None;
    for span in spans {
        let at = match last {
            // The spans of a trace are usually adjacent.
            Some((trace_id, at)) if trace_id == span.trace_id => at,
            _ => {
                let candidates = ring.candidate_shards(span.trace_id);
                let home = candidates.home.0 as usize;
                if home_parts.len() <= home {
                    home_parts.resize(home + 1, None);
                }
                match home_parts[home] {
                    Some(at) => at,
                    None => {
                        let (shard, fallback, leader) = leaders.choose(&candidates)?;
                        let at = *open_at.entry((shard, fallback)).or_insert_with(|| {
                            open.push(OpenPart::new(shard, leader, fallback));
                            open.len() - 1
                        });
                        home_parts[home] = (!fallback).then_some(at);
                        at
                    }
                }
            }
        };
        last = Some((span.trace_id, at));
        let open = &mut open[at];
        open.part.raw_bytes += open.cost(scan, span);
        open.part.spans.push(*span);
        open.last = Some((span.resource, span.scope));
        if open.part.raw_bytes >= bytes_max {
            let RequestPart { shard, ref leader, fallback, .. } = open.part;
            let next = OpenPart::new(shard, leader.clone(), fallback);
            parts.push(std::mem::replace(open, next).part);
        }
    }
    parts.extend(open.into_iter().map(|open| open.part).filter(|part| !part.spans.is_empty()));
    Ok(parts)
}

/// A part still being filled.
struct OpenPart {
    part: RequestPart,
    /// Resource and scope of its last span.
    last: Option<(u32, u32)>,
}

impl OpenPart {
    fn new(shard: ShardId, leader: LeaderNode, fallback: bool) -> OpenPart {
        let part = RequestPart { shard, leader, fallback, spans: Vec::new(), raw_bytes: 0 };
        OpenPart { part, last: None }
    }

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
struct LeaderCache<'a> {
    router: &'a dyn WriteRouter,
    leaders: HashMap<ShardId, Option<LeaderNode>>,
    avoid: &'a BTreeSet<ShardId>,
}

impl LeaderCache<'_> {
    fn choose(
        &mut self,
        candidates: &CandidateShards,
    ) -> Result<(ShardId, bool, LeaderNode), NoWritableShard> {
        let home = candidates.home;
        for &shard in candidates.all() {
            let leader = self.leaders.entry(shard).or_insert_with(|| {
                if self.avoid.contains(&shard) { None } else { self.router.leader(shard) }
            });
            if let Some(leader) = leader {
                return Ok((shard, shard != home, leader.clone()));
            }
        }
        Err(NoWritableShard { home })
    }
}
