//! Finds the calls to language models in a trace, each once, however many spans report it.
//!
//! The innermost report of a call has its figures, because it is nearest to the provider: a proxy knows
//! of retries and fallbacks. But the call belongs to the span of the service that asked for it.

use std::collections::BTreeMap;

use clew_model::semconv::genai::{UsageReport, read_usage};

use super::TraceView;

/// The calls below a span.
#[derive(Debug, Clone, Copy, Default)]
struct InnerCalls {
    count: usize,
    tokens: i64,
    has_cost: bool,
    /// Whether one of them is not made by a tool.
    is_direct: bool,
    /// The end of the last one, and the position of its innermost report.
    last: (u64, usize),
}

impl InnerCalls {
    fn add(&mut self, other: InnerCalls) {
        self.count += other.count;
        self.tokens = self.tokens.saturating_add(other.tokens);
        self.has_cost |= other.has_cost;
        self.is_direct |= other.is_direct;
        self.last = self.last.max(other.last);
    }
}

/// The calls, by the position of the span to which each belongs.
pub(super) fn find_model_calls<'a>(view: &TraceView<'a>) -> BTreeMap<usize, UsageReport<'a>> {
    let (spans, order) = (view.spans(), parents_first(view));
    let service = |at: usize| view.trace.spans[at].resource.service_name();
    // By the position of the innermost report: the span that the call belongs to, and its figures.
    let mut calls = BTreeMap::<usize, (usize, UsageReport<'a>)>::new();
    let mut inner = vec![InnerCalls::default(); spans.len()];
    // If only an outer span has a cost, its calls share that by their tokens.
    let mut cost_per_token = vec![None; spans.len()];
    for &at in order.iter().rev() {
        let ((report, is_tool), mut below) = (read_usage(&spans[at]), inner[at]);
        // What a tool spends is in addition to the call that asked for the tool.
        let repeats = |report: &UsageReport<'_>| {
            below.is_direct || below.count > 0 && [0, below.tokens].contains(&report.tokens)
        };
        if let Some(report) = report.filter(repeats) {
            if !below.has_cost && below.tokens > 0 {
                cost_per_token[at] = report.cost.map(|cost| cost / below.tokens as f64);
                below.has_cost = report.cost > Some(0.0);
            }
            if let Some((owner, call)) = calls.get_mut(&below.last.1)
                && (below.count == 1 || call.tokens == report.tokens)
            {
                call.model = call.model.or(report.model);
                if !report.is_of_agent && service(at) != service(*owner) {
                    *owner = at;
                }
            }
        } else if let Some(report) = report {
            calls.insert(at, (at, report));
            let (has_cost, last) = (report.cost > Some(0.0), (spans[at].period().end, at));
            let tokens = report.tokens;
            below.add(InnerCalls { count: 1, tokens, has_cost, is_direct: true, last });
        }
        below.is_direct &= !is_tool;
        view.parent(at).into_iter().for_each(|parent| inner[parent].add(below));
    }
    for &at in &order {
        // A sender writes 0 for a price that it does not know, so an outer cost replaces that.
        let outer = view.parent(at).and_then(|of| cost_per_token[of]);
        cost_per_token[at] = outer.filter(|cost| *cost > 0.0).or(cost_per_token[at]);
        if let Some(((_, call), each)) = calls.get_mut(&at).zip(cost_per_token[at]) {
            call.cost = Some(each * call.tokens as f64);
        }
    }
    without_duplicates(view, calls.into_values().collect())
}

/// Joins reports of one response that are not nested: two instrumentations may wrap the same call, and
/// the spans between two reports may be missing.
fn without_duplicates<'a>(
    view: &TraceView<'a>,
    mut calls: Vec<(usize, UsageReport<'a>)>,
) -> BTreeMap<usize, UsageReport<'a>> {
    let period = |at: usize| view.spans[at].period();
    calls.sort_by_key(|(at, call)| (call.response_id, call.tokens, period(*at).start));
    calls.dedup_by(|(at, call), (first_at, first)| {
        let is_same = call.response_id.is_some()
            && (call.response_id, call.tokens) == (first.response_id, first.tokens)
            && period(*at).start < period(*first_at).end;
        if is_same && first.cost.is_none_or(|cost| cost == 0.0) {
            first.cost = call.cost.or(first.cost);
        }
        is_same
    });
    calls.into_iter().collect()
}

/// The positions of all spans, each after its parent. Those in a cycle come last.
fn parents_first(view: &TraceView<'_>) -> Vec<usize> {
    let count = view.spans.len();
    let (mut order, mut children) = (Vec::with_capacity(count), vec![Vec::new(); count]);
    for at in 0..count {
        view.parent(at).map_or(&mut order, |parent| &mut children[parent]).push(at);
    }
    let mut next = 0;
    while let Some(&at) = order.get(next) {
        order.append(&mut children[at]);
        next += 1;
    }
    order.extend(children.into_iter().flatten());
    order
}
