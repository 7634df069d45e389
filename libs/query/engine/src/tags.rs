//! Lists names and values of attributes, for autocompletion in a query editor.
//!
//! Without a filter, they come from the indexes, and the time range only selects sources. With a
//! filter, the matching spans are found and decoded, newest first.

mod bounded;
mod collect;
mod field;
mod names;
mod restriction;
mod values;

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::{Trace, TraceId};
use clew_proto::query::v1::{
    Inspected, TagNamesRequest, TagNamesResponse, TagValuesRequest, TagValuesResponse,
};
use clew_runtime::memory_budget;
use clew_traceql::plan::AttributeScope;
use clew_traceql::value::Static;
use futures::stream::{self, StreamExt};

use self::collect::TagCollector;
pub use self::field::TagField;
pub(crate) use self::field::{collect_long_values, visit_values};
use self::names::TagNameSet;
pub use self::names::merge_tag_names;
use self::restriction::{TagFilter, TagRestriction, TagSpanSelector};
pub use self::restriction::{tag_query_has_filter, tag_query_log_plan, tag_query_needs_traces};
use self::values::TagValueSet;
pub use self::values::merge_tag_values;
use crate::QueryError;
use crate::engine::{LeafOutcome, QueryEngine, QueryMeter, failures};
use crate::error::{GATHERED_TRACES, TraceEvalError};
use crate::eval::trace_view::{TraceView, span_values};
use crate::memory_size::decoded_bytes;
use crate::select::candidate_trace::CandidateTrace;
use crate::source::SpanSource;
use crate::split::split_set::{SplitSet, encode_ids};

impl QueryEngine {
    /// The names of the attributes on the sources' spans.
    ///
    /// # Errors
    /// [`QueryError`] if the scope is unknown or the filter cannot be evaluated on the data.
    pub async fn tag_names(
        &self,
        sources: &[Arc<dyn SpanSource>],
        request: &TagNamesRequest,
    ) -> Result<LeafOutcome<TagNamesResponse>, QueryError> {
        let names = self.names(request)?;
        let split = SplitSet::decode(&request.split_ids)?;
        let restriction = names_restriction(request, split);
        let collected = self.collect(sources, &restriction, names).await?;
        Ok(collected.map(|CollectedTags { set, split, inspected }| TagNamesResponse {
            split_candidates: encode_ids(split.ids()).into(),
            ..set.into_response(inspected)
        }))
    }

    /// The attribute names of whole, merged traces, on the spans that match the query of the
    /// request.
    ///
    /// # Errors
    /// Those of [`QueryEngine::tag_names`], or an error if a trace is damaged.
    pub async fn tag_names_from_traces(
        &self,
        traces: Vec<Trace>,
        request: &TagNamesRequest,
    ) -> Result<TagNamesResponse, QueryError> {
        let names = self.names(request)?;
        let restriction = names_restriction(request, SplitSet::default());
        let (names, inspected) = self.collect_from(traces, &restriction, names).await?;
        Ok(names.into_response(inspected))
    }

    /// The response with those of the `known` names that the request asks for.
    ///
    /// # Errors
    /// [`QueryError`] if the scope is unknown.
    pub fn tag_names_from_list(
        &self,
        known: &[(AttributeScope, String)],
        request: &TagNamesRequest,
    ) -> Result<TagNamesResponse, QueryError> {
        let mut names = self.names(request)?;
        let scope = AttributeScope::from_word(&request.scope);
        let wanted = known.iter().filter(|(own, _)| scope.is_none_or(|scope| scope == *own));
        wanted.for_each(|(scope, name)| names.insert(*scope, name));
        Ok(names.into_response(Inspected::default()))
    }

    /// The response with the `known` values of the field of the request.
    ///
    /// # Errors
    /// [`QueryError`] if the field is invalid.
    pub fn tag_values_from_list(
        &self,
        known: &[Static],
        request: &TagValuesRequest,
    ) -> Result<TagValuesResponse, QueryError> {
        let field = Some(TagField::parse(&request.tag)?);
        let mut values = TagValueSet::new(field, request.limit, request.bytes_max, &self.limits);
        known.iter().for_each(|value| values.insert(value));
        Ok(values.into_response(Inspected::default()))
    }

    fn names(&self, request: &TagNamesRequest) -> Result<TagNameSet, QueryError> {
        let scope = match request.scope.as_str() {
            "" => None,
            word => Some(AttributeScope::from_word(word).ok_or_else(|| {
                QueryError::bad_request("scope", format!("unknown scope {word}"))
            })?),
        };
        Ok(TagNameSet::new(scope, request.limit, &self.limits))
    }

    /// The values of a field on the sources' spans.
    ///
    /// # Errors
    /// [`QueryError`] if the field is invalid or the filter cannot be evaluated on the data.
    pub async fn tag_values(
        &self,
        sources: &[Arc<dyn SpanSource>],
        request: &TagValuesRequest,
    ) -> Result<LeafOutcome<TagValuesResponse>, QueryError> {
        let field = TagField::parse(&request.tag)?;
        let restriction =
            values_restriction(request, &field, SplitSet::decode(&request.split_ids)?);
        let values =
            TagValueSet::new(Some(field.clone()), request.limit, request.bytes_max, &self.limits);
        if !field.has_values() {
            let response = values.into_response(Inspected::default());
            return Ok(LeafOutcome { response, failed: Vec::new() });
        }
        let collected = self.collect(sources, &restriction, values).await?;
        Ok(collected.map(|CollectedTags { set, split, inspected }| TagValuesResponse {
            split_candidates: encode_ids(split.ids()).into(),
            ..set.into_response(inspected)
        }))
    }

    /// The values of a field in whole, merged traces, on the spans that match the query of the
    /// request.
    ///
    /// # Errors
    /// Those of [`QueryEngine::tag_values`], or an error if a trace is damaged.
    pub async fn tag_values_from_traces(
        &self,
        traces: Vec<Trace>,
        request: &TagValuesRequest,
    ) -> Result<TagValuesResponse, QueryError> {
        let field = TagField::parse(&request.tag)?;
        let restriction = values_restriction(request, &field, SplitSet::default());
        let values = TagValueSet::new(Some(field), request.limit, request.bytes_max, &self.limits);
        let (values, inspected) = self.collect_from(traces, &restriction, values).await?;
        Ok(values.into_response(inspected))
    }

    /// Collects from whole traces.
    async fn collect_from<C: TagCollector>(
        &self,
        traces: Vec<Trace>,
        restriction: &TagRestriction,
        mut set: C,
    ) -> Result<(C, Inspected), QueryError> {
        let mut meter = QueryMeter::new(&self.limits, &[]);
        meter.record_decoded(&traces)?;
        let Some(filter) = &restriction.filter else { return Ok((set, meter.finish())) };
        let (selector, range) = (filter.selector.clone(), restriction.range);
        let set = self.tasks.compute(move || {
            for trace in traces {
                let summary = trace.summary();
                if range.overlaps(summary.start, summary.end) {
                    collect_matching(&[trace], &selector, &mut set)?;
                }
            }
            Ok::<C, TraceEvalError>(set)
        });
        Ok((set.await?.map_err(|error| error.in_source(GATHERED_TRACES))?, meter.finish()))
    }

    /// Collects from every source in the time range: from its index if that is sufficient, or else
    /// from decoded spans.
    async fn collect<C: TagCollector>(
        &self,
        sources: &[Arc<dyn SpanSource>],
        restriction: &TagRestriction,
        mut set: C,
    ) -> Result<LeafOutcome<CollectedTags<C>>, QueryError> {
        let mut meter = QueryMeter::new(&self.limits, sources);
        let mut failed = BTreeMap::new();
        let mut split: Vec<TraceId> = Vec::new();
        let filter = restriction.filter.as_ref();
        // A trace can overlap a time range although none of its fragments does.
        let has_split_traces = filter.is_some_and(|filter| !filter.selection.split.is_empty());
        let inside = (0..sources.len()).filter(|at| {
            let info = sources[*at].info();
            has_split_traces || restriction.range.overlaps(info.min_time, info.max_time)
        });
        let parts: Vec<_> = inside.map(|at| (at, set.empty_clone())).collect();
        let mut responses =
            stream::iter(parts)
                .map(|(at, part)| async move {
                    (at, collect_from_index(part, &sources[at], filter).await)
                })
                .buffered(self.limits.sources_at_once.max(1));
        while let Some((at, result)) = responses.next().await {
            let part = match (result, filter) {
                (Ok(None), Some(filter)) => {
                    let spans =
                        MatchingSpanScan { engine: self, source: sources[at].as_ref(), filter };
                    let collected =
                        spans.collect(set.empty_clone(), &mut meter, &mut split).await?;
                    collected.map(Some)
                }
                (result, _) => result,
            };
            match part {
                Ok(part) => part.into_iter().for_each(|part| set.merge_from(part)),
                Err(error) => {
                    failed.insert(at, error.into_source_error()?);
                }
            }
        }
        drop(responses);
        let split = split.into_iter().collect();
        let response = CollectedTags { set, split, inspected: meter.finish() };
        Ok(LeafOutcome { response, failed: failures(sources, failed) })
    }
}

/// The merged set, and the traces that the root has to fetch.
struct CollectedTags<C> {
    set: C,
    split: SplitSet,
    inspected: Inspected,
}

fn names_restriction(request: &TagNamesRequest, split: SplitSet) -> TagRestriction {
    let (start, end) = (request.start_unix_nanos, request.end_unix_nanos);
    TagRestriction::new(&request.query, None, &request.scope, (start, end), split)
}

fn values_restriction(
    request: &TagValuesRequest,
    field: &TagField,
    split: SplitSet,
) -> TagRestriction {
    let (start, end) = (request.start_unix_nanos, request.end_unix_nanos);
    TagRestriction::new(&request.query, Some(field), "", (start, end), split)
}

/// Collects from the index of a source. `None` if spans have to be decoded.
async fn collect_from_index<C: TagCollector>(
    mut part: C,
    source: &Arc<dyn SpanSource>,
    filter: Option<&TagFilter>,
) -> Result<Option<C>, QueryError> {
    let within = match filter {
        Some(TagFilter { indexed: false, .. }) => return Ok(None),
        Some(filter) if filter.selection.logs.is_some() && source.logs().is_some() => {
            return Ok(None);
        }
        filter => filter.map(|filter| &filter.selection),
    };
    let is_complete = part.add_from_index(source.as_ref(), within).await?;
    Ok(is_complete.then_some(part))
}

/// The spans of one source that match a filter.
struct MatchingSpanScan<'a> {
    engine: &'a QueryEngine,
    source: &'a dyn SpanSource,
    filter: &'a TagFilter,
}

impl MatchingSpanScan<'_> {
    /// The outer error belongs to the query, the inner one to the source.
    async fn collect<C: TagCollector>(
        &self,
        mut set: C,
        meter: &mut QueryMeter<'_>,
        split: &mut Vec<TraceId>,
    ) -> Result<Result<C, QueryError>, QueryError> {
        let mut candidates = match self.source.select(&self.filter.selection).await {
            Ok(selected) => {
                split.extend(selected.split.iter().map(|fragment| fragment.id));
                selected.whole
            }
            Err(error) => return Ok(Err(error)),
        };
        candidates.sort_unstable_by_key(|c| (std::cmp::Reverse(c.start), c.id));
        let mut rest = candidates.as_slice();
        let mut reservation = memory_budget::new_reservation();
        while !rest.is_empty() {
            let (batch, after) = rest.split_at(self.batch_len(rest));
            rest = after;
            let spans = batch.iter().map(|candidate| u64::from(candidate.spans)).sum();
            reservation.set(decoded_bytes(spans)).await?;
            let ordinals: Vec<u32> = batch.iter().map(|candidate| candidate.ordinal).collect();
            let fetch =
                self.engine.fetch_for_evaluation(self.source, &ordinals, &self.filter.selection);
            let traces = match fetch.await {
                Ok(traces) => traces,
                Err(error) => return Ok(Err(error.into_source_error()?)),
            };
            meter.record_decoded(&traces)?;
            let selector = self.filter.selector.clone();
            let collect = move || collect_matching(&traces, &selector, &mut set).map(|()| set);
            set = match self.engine.tasks.compute(collect).await? {
                Ok(set) => set,
                Err(error) => return Ok(Err(error.in_source(&self.source.info().name))),
            };
        }
        Ok(Ok(set))
    }

    fn batch_len(&self, candidates: &[CandidateTrace]) -> usize {
        let limits = &self.engine.limits;
        let mut spans = 0u64;
        let fitting = candidates.iter().take(limits.batch_traces_max).take_while(|candidate| {
            let fits = spans < limits.batch_spans_max;
            spans += u64::from(candidate.spans);
            fits
        });
        fitting.count().max(1)
    }
}

fn collect_matching(
    traces: &[Trace],
    selector: &TagSpanSelector,
    set: &mut impl TagCollector,
) -> Result<(), TraceEvalError> {
    for trace in traces {
        let view = TraceView::new(trace)?;
        for at in selector.spans(&view)? {
            if let Some(span) = span_values(&view, at) {
                set.add_span(&span);
            }
        }
        view.check()?;
    }
    Ok(())
}
