//! Counts traces that are stored in several sources, without decoding their spans.
//!
//! A **span tree** is what rollups need of the spans that one source has of a trace. It comes from
//! the index, or is stored with the block. Parents in other sources are found by their IDs.

mod wire;

use std::sync::Arc;

use clew_model::semconv::CountingRules;
use clew_model::{TraceId, inject_bug};
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;

use crate::builder::RollupBuilder;
use crate::identity::split_qualifier;
use crate::span::{RollupParent, RollupSpan, ServiceId, SpanTraits, StringId, UninstrumentedPeer};

/// A span with the IDs that connect it to spans elsewhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinkedSpan {
    pub span: RollupSpan,
    pub id: u64,
    /// Only used if the parent is [missing](RollupParent::Missing).
    pub parent_id: u64,
    /// Whether it may be from Zipkin, whose spans are joined from parts. Known from the rules V2 on.
    pub may_be_part: bool,
}

/// The span trees of some traces in one source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SpanTrees {
    /// What the numbers in the spans stand for.
    texts: Vec<Arc<str>>,
    services: Vec<(StringId, StringId)>,
    traces: Vec<SpanTreeFragment>,
    /// The rules by which the peers of the spans were named.
    rules: CountingRules,
}

/// The span tree of one trace. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
struct SpanTreeFragment {
    id: TraceId,
    /// The earliest start and the latest end of the spans.
    period: (u64, u64),
    spans: Arc<[LinkedSpan]>,
}

impl SpanTreeFragment {
    fn new(id: TraceId, spans: &[LinkedSpan]) -> SpanTreeFragment {
        let periods = spans.iter().map(|linked| (linked.span.start, linked.span.end()));
        SpanTreeFragment {
            id,
            period: periods.reduce(covering).unwrap_or_default(),
            spans: spans.into(),
        }
    }
}

fn covering(one: (u64, u64), other: (u64, u64)) -> (u64, u64) {
    (one.0.min(other.0), one.1.max(other.1))
}

impl SpanTrees {
    /// `names` has numbered the names in the spans.
    pub fn new(names: RollupBuilder, traces: Vec<(TraceId, Vec<LinkedSpan>)>) -> SpanTrees {
        let traces =
            traces.into_iter().map(|(id, spans)| SpanTreeFragment::new(id, &spans)).collect();
        SpanTrees {
            texts: names.texts.into_all(),
            services: names.services.into_all(),
            traces,
            rules: names.options.rules,
        }
    }

    /// The IDs of the traces, in the order in which they were given.
    pub fn ids(&self) -> impl Iterator<Item = &TraceId> {
        self.traces.iter().map(|trace| &trace.id)
    }

    /// The IDs of the traces with a failed span.
    pub fn failed_ids(&self) -> impl Iterator<Item = &TraceId> {
        let has_failed = |trace: &&SpanTreeFragment| trace.spans.iter().any(|of| of.span.failed());
        self.traces.iter().filter(has_failed).map(|trace| &trace.id)
    }

    /// The earliest start and the latest end of all traces that have a time.
    pub fn extent(&self) -> Option<(u64, u64)> {
        self.traces
            .iter()
            .map(|trace| trace.period)
            .filter(|(start, _)| *start > 0)
            .reduce(covering)
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        let texts = self.texts.iter().map(|text| 2 * size_of::<Arc<str>>() + text.len());
        let spans = self.traces.iter().map(|trace| size_of_val(&*trace.spans));
        size_of_val(&*self.services)
            + size_of_val(&*self.traces)
            + texts.chain(spans).sum::<usize>()
    }
}

impl RollupBuilder {
    /// Joins the span trees of each trace that `is_selected`, and counts it. Returns the traces whose
    /// span trees are not sufficient. These are not counted.
    pub fn add_span_trees(
        &mut self,
        sources: &[Arc<SpanTrees>],
        is_selected: impl Fn(&TraceId) -> bool,
    ) -> Vec<TraceId> {
        let names: Vec<NameRemapping> =
            sources.iter().map(|source| NameRemapping::from_span_trees(source, self)).collect();
        let mut all = Vec::new();
        for (source, names) in sources.iter().zip(&names) {
            let wanted = source.traces.iter().filter(|trace| is_selected(&trace.id));
            all.extend(wanted.map(|SpanTreeFragment { id, spans, .. }| SpanTree {
                id: *id,
                names,
                spans,
            }));
        }
        all.sort_by_key(|tree| tree.id);
        let (mut joined, mut unjoined) = (JoinedSpanTree::default(), Vec::new());
        for of_trace in all.chunk_by(|a, b| a.id == b.id) {
            match joined.join(of_trace) {
                Some(spans) => {
                    // A trace that is only in older blocks counts like the others in them.
                    let rules = of_trace
                        .iter()
                        .map(|tree| tree.names.rules)
                        .fold(CountingRules::V0, Ord::max);
                    if rules >= CountingRules::V2 && self.needs_error_details(spans) {
                        unjoined.push(of_trace[0].id);
                    } else {
                        self.add_trace_by_rules(spans, rules.min(self.options.rules));
                    }
                }
                None => unjoined.push(of_trace[0].id),
            }
        }
        unjoined
    }
}

struct SpanTree<'a> {
    id: TraceId,
    names: &'a NameRemapping,
    spans: &'a [LinkedSpan],
}

impl SpanTree<'_> {
    fn may_have_parts(&self) -> bool {
        self.names.rules < CountingRules::V2 || self.spans.iter().any(|span| span.may_be_part)
    }
}

/// The numbers that a builder has for the names of one source.
struct NameRemapping {
    texts: Vec<StringId>,
    operations: Vec<StringId>,
    services: Vec<ServiceId>,
    rules: CountingRules,
}

impl NameRemapping {
    fn from_span_trees(source: &SpanTrees, builder: &mut RollupBuilder) -> NameRemapping {
        let text = |number: &StringId| &*source.texts[number.0 as usize];
        let texts: Vec<_> = source.texts.iter().map(|text| builder.intern_whole(text)).collect();
        let operations = match builder.options.replace_ids {
            true => source.texts.iter().map(|text| builder.operation(text)).collect(),
            false => texts.clone(),
        };
        let services = source.services.iter();
        let services = services
            .map(|(name, of)| {
                let (namespace, environment) = split_qualifier(text(of));
                builder.service_in(text(name), namespace, environment)
            })
            .collect();
        NameRemapping { texts, operations, services, rules: source.rules }
    }

    /// The span in a trace in which its span tree begins at the position `first`.
    fn translate(&self, span: &RollupSpan, first: u32) -> RollupSpan {
        RollupSpan {
            service: self.services[span.service.0 as usize],
            name: self.operations[span.name.0 as usize],
            peer: span
                .peer
                .map(|peer| UninstrumentedPeer { name: self.texts[peer.name.0 as usize], ..peer }),
            dimensions: span.dimensions.map(|dimensions| self.texts[dimensions.0 as usize]),
            traits: SpanTraits {
                route: span.traits.route.map(|route| self.texts[route.0 as usize]),
                ..span.traits
            },
            parent: match span.parent {
                RollupParent::Span(at) => RollupParent::Span(at.saturating_add(first)),
                other => other,
            },
            ..*span
        }
    }
}

/// Working memory for one trace.
#[derive(Default)]
struct JoinedSpanTree {
    spans: Vec<RollupSpan>,
    /// The position of each span ID, and whether both sides of a call share it.
    positions: HashMap<u64, (u32, bool)>,
    /// The position of each span whose ID an earlier source has, and that ID.
    copies: Vec<(u32, u64)>,
}

impl JoinedSpanTree {
    fn join(&mut self, trees: &[SpanTree<'_>]) -> Option<&[RollupSpan]> {
        self.spans.clear();
        for SpanTree { names, spans, .. } in trees {
            let first = u32::try_from(self.spans.len()).ok()?;
            self.spans.extend(spans.iter().map(|linked| names.translate(&linked.span, first)));
        }
        if trees.len() > 1 {
            if has_uncertain_times(trees) {
                return None;
            }
            self.find_positions(trees);
            self.find_parents(trees)?;
            self.remove_copies(trees)?;
        }
        Some(&self.spans)
    }

    fn find_positions(&mut self, trees: &[SpanTree<'_>]) {
        self.copies.clear();
        self.positions.clear();
        // After a huge trace, clearing would be slow for all the others.
        self.positions.shrink_to(1024);
        let mut next = 0..;
        for tree in trees {
            let first = next.start;
            for (linked, at) in tree.spans.iter().zip(&mut next) {
                match self.positions.entry(linked.id) {
                    Entry::Vacant(entry) => drop(entry.insert((at, false))),
                    Entry::Occupied(known) if known.get().0 >= first => known.into_mut().1 = true,
                    Entry::Occupied(_) => {
                        inject_bug!("bug::skeletons_overlap", continue);
                        self.copies.push((at, linked.id));
                    }
                }
            }
        }
    }

    /// Removes duplicate spans. Returns `None` if two copies of a span might be counted differently.
    fn remove_copies(&mut self, trees: &[SpanTree<'_>]) -> Option<()> {
        if self.copies.is_empty() {
            return Some(());
        }
        if trees.iter().any(SpanTree::may_have_parts) {
            return None;
        }
        let (mut copies, mut distinct) = (self.copies.iter().peekable(), 0..);
        let mut new_positions: Vec<u32> = Vec::with_capacity(self.spans.len());
        for at in (0..).take(self.spans.len()) {
            new_positions.push(match copies.next_if(|(copy, _)| *copy == at) {
                Some((_, id)) => match self.positions.get(id)? {
                    (original, false) => new_positions[*original as usize],
                    (_, true) => return None,
                },
                None => distinct.next()?,
            });
        }
        for (mut span, at) in std::mem::take(&mut self.spans).into_iter().zip(&new_positions) {
            if let RollupParent::Span(parent) = &mut span.parent {
                *parent = *new_positions.get(*parent as usize)?;
            }
            match self.spans.get(*at as usize) {
                Some(original) if *original == span => {}
                Some(_) => return None,
                None => self.spans.push(span),
            }
        }
        Some(())
    }

    /// `None` if a parent has a shared ID: which side it is depends on who reported the child.
    fn find_parents(&mut self, trees: &[SpanTree<'_>]) -> Option<()> {
        let all = trees.iter().flat_map(|tree| tree.spans);
        for (span, linked) in self.spans.iter_mut().zip(all) {
            if span.parent == RollupParent::Missing && linked.parent_id != linked.id {
                match self.positions.get(&linked.parent_id) {
                    Some((_, true)) => return None,
                    Some((at, false)) => span.parent = RollupParent::Span(*at),
                    None => {}
                }
            }
        }
        Some(())
    }
}

/// An index lets a span without timestamps start with the first span that it has of the trace. That
/// is wrong if the trace starts elsewhere.
fn has_uncertain_times(trees: &[SpanTree<'_>]) -> bool {
    let first = |of: &SpanTree<'_>| {
        of.spans.iter().map(|linked| (linked.span.start, linked.span.nanos)).min()
    };
    let firsts: Vec<(u64, u64)> = trees.iter().filter_map(first).collect();
    let of_trace = firsts.iter().map(|(start, _)| *start).filter(|start| *start > 0).min();
    firsts.iter().any(|(start, nanos)| *nanos == 0 && Some(*start) != of_trace)
}

#[cfg(test)]
mod tests;
