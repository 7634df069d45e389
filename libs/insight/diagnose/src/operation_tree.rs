//! Adds up the requests to an endpoint as one tree of operations, with the share that each has of the
//! critical path.

mod critical_path;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_api::operation_tree::{OperationFigures, OperationNode};
use clew_model::Trace;
use clew_model::otlp::view::kind;
use clew_rollup::{
    RollupOptions, ServiceScope, TailSamplingPolicy, stands_for, to_minute, without_ids,
};

use self::critical_path::critical_parts;
pub use self::critical_path::outline_path;
use crate::encode::rounded;
use crate::evidence::tree::SpanTree;
use crate::stats::{NANOS_PER_MS, ratio, to_f64};

/// Maximum number of nodes, and their greatest depth. Further spans count for their parents.
const NODES_MAX: usize = 500;
const DEPTH_MAX: usize = 40;

/// Maximum number of requests that are taken from one trace.
const TRACE_REQUESTS_MAX: usize = 16;

/// The spans that are the requests to an endpoint.
#[derive(Debug, Clone)]
pub struct EndpointSelector {
    pub service: Arc<str>,
    pub scope: ServiceScope,
    /// `*` may stand for IDs.
    pub operation: Arc<str>,
}

/// The requests of one period.
#[derive(Debug, Clone)]
pub struct SampledPeriod {
    pub is_baseline: bool,
    /// Whether only spans count that handle a request or a message.
    pub is_served: bool,
    /// Nanoseconds since 1970.
    pub starts: Range<u64>,
    /// Quicker requests are left out.
    pub nanos_min: u64,
    /// What a tail sampler keeps that records no weights.
    pub policy: Option<Arc<TailSamplingPolicy>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct OperationKey {
    service: Arc<str>,
    operation: Arc<str>,
    callee: Option<Arc<str>>,
}

/// Each span counts with the sampling weight of its trace.
#[derive(Debug, Clone, Copy, Default)]
struct OperationSums {
    spans: f64,
    failed: f64,
    nanos: f64,
    critical_nanos: f64,
    /// The time from the starts of the requests to those of the spans.
    offset_nanos: f64,
}

#[derive(Debug, Default)]
struct TreeNode {
    key: OperationKey,
    depth: usize,
    children: BTreeMap<OperationKey, usize>,
    /// Of the period, and of its baseline.
    sums: [OperationSums; 2],
}

/// The first node is the endpoint. Parents come before their children.
#[derive(Debug)]
pub struct OperationTree {
    endpoint: EndpointSelector,
    nodes: Vec<TreeNode>,
    /// How many requests were added to the period, and to its baseline.
    samples: [u64; 2],
    /// Whether some spans count for their parents.
    pub is_truncated: bool,
}

impl OperationTree {
    pub fn new(endpoint: EndpointSelector) -> OperationTree {
        let (service, operation) = (Arc::clone(&endpoint.service), Arc::clone(&endpoint.operation));
        let key = OperationKey { service, operation, callee: None };
        let root = TreeNode { key, ..TreeNode::default() };
        OperationTree { endpoint, nodes: vec![root], samples: [0; 2], is_truncated: false }
    }

    /// Adds the requests that a trace has in a period. Its recorded sampling weight is `weight`.
    pub fn add(
        &mut self,
        trace: &Trace,
        weight: f64,
        period: &SampledPeriod,
        options: &RollupOptions,
    ) {
        let tree = SpanTree::new(trace, options);
        let policy = period.policy.as_deref().filter(|_| weight <= 1.0);
        let weight = policy.map_or(weight, |policy| estimate_weight(&tree, policy));
        let EndpointSelector { service, scope, operation } = self.endpoint.clone();
        let is_named = |at: usize| {
            let span = &tree.spans[at];
            span.identity.name == service
                && (!period.is_served || matches!(span.view.kind, kind::SERVER | kind::CONSUMER))
                && scope.contains(&span.identity)
                && stands_for(&operation, span.name())
        };
        let requests = (0..tree.spans.len()).filter(|at| {
            let span = &tree.spans[*at];
            is_named(*at)
                && period.starts.contains(&span.period.start)
                && span.period.nanos() >= period.nanos_min
                && !tree.ancestors(*at).take(DEPTH_MAX).any(is_named)
        });
        for request in requests.take(TRACE_REQUESTS_MAX) {
            self.add_request(&tree, request, usize::from(period.is_baseline), weight);
        }
    }

    fn add_request(&mut self, tree: &SpanTree<'_>, request: usize, side: usize, weight: f64) {
        self.samples[side] += 1;
        let (mut critical, start) = (vec![0; tree.spans.len()], tree.spans[request].period.start);
        for part in critical_parts(tree, request, |_| true) {
            critical[part.span] += part.period.end - part.period.start;
        }
        // Each span with its node, and whether that is its own.
        let mut pending = vec![(request, 0, true)];
        while let Some((at, node, is_own)) = pending.pop() {
            let (span, sums) = (&tree.spans[at], &mut self.nodes[node].sums[side]);
            sums.critical_nanos += weight * to_f64(critical[at]);
            if is_own {
                sums.spans += weight;
                sums.failed += weight * f64::from(span.failed());
                sums.nanos += weight * to_f64(span.period.nanos());
                sums.offset_nanos += weight * to_f64(span.period.start.saturating_sub(start));
            }
            for &child in &span.children {
                let own = is_own.then(|| self.child_node(node, key_of(tree, child))).flatten();
                pending.push((child, own.unwrap_or(node), own.is_some()));
            }
        }
    }

    fn child_node(&mut self, parent: usize, key: OperationKey) -> Option<usize> {
        if let Some(known) = self.nodes[parent].children.get(&key) {
            return Some(*known);
        }
        let (node, depth) = (self.nodes.len(), self.nodes[parent].depth + 1);
        if node >= NODES_MAX || depth > DEPTH_MAX {
            self.is_truncated = true;
            return None;
        }
        self.nodes[parent].children.insert(key.clone(), node);
        self.nodes.push(TreeNode { key, depth, ..TreeNode::default() });
        Some(node)
    }

    /// The number of requests that were added to a period, and their mean duration in milliseconds.
    pub fn requests(&self, is_baseline: bool) -> (u64, f64) {
        let side = usize::from(is_baseline);
        let OperationSums { spans, nanos, .. } = self.nodes[0].sums[side];
        (self.samples[side], rounded(ratio(nanos, spans) / NANOS_PER_MS, 3))
    }

    /// Depth first. Empty if no request was added.
    pub fn to_nodes(&self) -> Vec<OperationNode> {
        let mut subtrees =
            Vec::from_iter(self.nodes.iter().map(|node| node.sums.map(|of| of.critical_nanos)));
        for (at, node) in self.nodes.iter().enumerate().rev() {
            for child in node.children.values() {
                subtrees[at] = [0, 1].map(|side| subtrees[at][side] + subtrees[*child][side]);
            }
        }
        let requests = self.nodes[0].sums;
        let figures = |at: usize, side: usize| {
            let (own, all) = (self.nodes[at].sums[side], requests[side]);
            OperationFigures {
                calls_per_request: rounded(ratio(own.spans, all.spans), 3),
                mean_ms: rounded(ratio(own.nanos, own.spans) / NANOS_PER_MS, 3),
                error_rate: rounded(ratio(own.failed, own.spans), 4),
                critical_ms: rounded(ratio(own.critical_nanos, all.spans) / NANOS_PER_MS, 3),
                critical_share: rounded(ratio(own.critical_nanos, all.nanos), 4),
                subtree_share: rounded(ratio(subtrees[at][side], all.nanos), 4),
            }
        };
        let offset = |at: &usize| {
            let [now, before] = self.nodes[*at].sums;
            ratio(now.offset_nanos + before.offset_nanos, now.spans + before.spans)
        };
        let mut listed = Vec::new();
        let mut pending =
            Vec::from_iter((requests[0].spans + requests[1].spans > 0.0).then_some(0));
        while let Some(at) = pending.pop() {
            let TreeNode { key, depth, children, .. } = &self.nodes[at];
            listed.push(OperationNode {
                depth: *depth,
                service: key.service.to_string(),
                operation: key.operation.to_string(),
                callee: key.callee.as_deref().map(str::to_owned),
                figures: figures(at, 0),
                baseline: (requests[1].spans > 0.0).then(|| figures(at, 1)),
            });
            let mut children = Vec::from_iter(children.values().copied());
            children.sort_by(|a, b| offset(b).total_cmp(&offset(a)));
            pending.extend(children);
        }
        listed
    }
}

/// The weight that a tail sampler did not record for a trace.
fn estimate_weight(tree: &SpanTree<'_>, policy: &TailSamplingPolicy) -> f64 {
    let has_failed = tree.spans.iter().any(|span| span.failed());
    let root = tree.spans.iter().find(|span| span.parent.is_none()).filter(|_| !has_failed);
    root.map_or(1.0, |root| {
        let minute = to_minute(root.period.start);
        let endpoint = (&*root.identity.name, root.name());
        policy.success_weight(endpoint, root.period.nanos(), minute..minute.saturating_add(1))
    })
}

fn key_of(tree: &SpanTree<'_>, at: usize) -> OperationKey {
    let span = &tree.spans[at];
    let callee = span.is_call.then(|| tree.call_target(at).0);
    OperationKey {
        service: Arc::clone(&span.identity.name),
        operation: without_ids(span.name()).into(),
        callee: callee.filter(|name| !name.is_empty()).map(Arc::from),
    }
}

#[cfg(test)]
mod tests;
