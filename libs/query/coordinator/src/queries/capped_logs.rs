//! Marks a search or a count that may have missed a trace, because log records of it were dropped:
//! by the cap, or while it had no span.

use async_trait::async_trait;
use clew_model::TenantId;
use clew_model::logs::DROPPED_MARK;
use clew_traceql::ast::{Pipeline, PipelineStage, QueryBody, SpansetExpr, SpansetOp};
use clew_traceql::{FieldExpr, FieldRef, Intrinsic, ParsedQuery, Query};
use futures::future::BoxFuture;

use super::search::{SearchResult, SearchTimeLimit};
use crate::coordinator::QueryCoordinator;
use crate::error::ReadResult;
use crate::fanout::scope::QueryScope;
use crate::partial::missing::{MissingSources, PartialResult};
use crate::progress::SearchProgress;
use crate::request::SearchRequest;
use crate::request::metrics::MetricsRequest;
use crate::run::SnapshotRead;

impl QueryCoordinator {
    /// Adds a mark to the result of `search` if it depends on log records, has room for more traces,
    /// and lacks a trace that has lost records.
    pub fn mark_capped_traces<'a>(
        &'a self,
        tenants: &'a [TenantId],
        search: &'a SearchRequest,
        time_limit: Option<&'a SearchTimeLimit>,
        result: &'a mut PartialResult<SearchResult>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let found = &result.value.response.traces;
            let has_room = found.len() < search.limit as usize;
            let query = search.query.tree().ok().filter(|query| query.reads_events());
            let is_due = has_room && result.value.searched_after.is_none();
            let Some(query) = query.filter(|_| is_due) else { return };
            let QueryBody::Search(pipeline) = &query.body else { return };
            let capped = SearchRequest { query: query_for_capped(pipeline), ..search.clone() };
            let found = Vec::from_iter(found.iter().map(|trace| trace.trace_id.as_str()));
            self.report_capped(tenants, capped, &found, time_limit, &mut result.missing).await;
        })
    }

    /// Marks the result as partial if the query reads log records, and a trace that might match has
    /// lost some.
    pub(super) async fn mark_capped_counts(
        &self,
        tenants: &[TenantId],
        metrics: &MetricsRequest,
        missing: &mut MissingSources,
    ) {
        let whole = Query::new(QueryBody::Metrics(metrics.expr.clone()));
        for query in metrics.expr.queries().into_iter().filter(|_| whole.reads_events()) {
            let capped = SearchRequest {
                query: query_for_capped(&query.pipeline),
                range: Some(metrics.range()),
                ..SearchRequest::default()
            };
            self.report_capped(tenants, capped, &[], None, missing).await;
        }
    }

    /// Adds the mark if the search for `capped` traces has a result besides those that were `found`.
    async fn report_capped(
        &self,
        tenants: &[TenantId],
        capped: SearchRequest,
        found: &[&str],
        time_limit: Option<&SearchTimeLimit>,
        missing: &mut MissingSources,
    ) {
        let has_logs = self.run(tenants, capped.remaining_range(), &LogPresence).await;
        if has_logs.is_ok_and(|(of_tenants, _)| !of_tenants.contains(&true)) {
            return;
        }
        let limit = u32::try_from(found.len() + 1).unwrap_or(u32::MAX);
        let capped = SearchRequest { limit, spans_per_spanset: 1, page: None, ..capped };
        let progress = SearchProgress::default();
        let capped = self.search_within(tenants, &capped, &progress, time_limit).await;
        let capped = capped.ok().map(|capped| capped.value);
        let mut traces = capped.iter().flat_map(|capped| &capped.response.traces);
        let why = match traces.find(|trace| !found.contains(&trace.trace_id.as_str())) {
            Some(trace) => format!(
                "traces such as {} have lost some that may match: they had more than trace_logs_max, \
                 or no span and no record for trace_horizon",
                trace.trace_id
            ),
            None if capped.as_ref().is_some_and(|it| it.searched_after.is_none()) => return,
            None => "the search for traces that have lost some did not finish".into(),
        };
        missing.add("cut", "log records".to_owned(), why);
    }
}

/// A query for the capped traces that could match `pipeline`. Of a single filter, the conditions that do
/// not depend on records stay.
fn query_for_capped(pipeline: &Pipeline) -> ParsedQuery {
    let mark = FieldExpr::equals(FieldRef::intrinsic(Intrinsic::EventName), DROPPED_MARK);
    let mut spansets = SpansetExpr::Filter(mark);
    if let Some(PipelineStage::Spanset(SpansetExpr::Filter(FieldExpr::And(terms)))) =
        pipeline.stages.first()
    {
        let on_spans = terms.iter().filter(|term| !term.fields().iter().any(FieldRef::is_event));
        let on_spans = FieldExpr::and(on_spans.cloned());
        if on_spans != FieldExpr::TRUE {
            let (left, right) = (Box::new(spansets), Box::new(SpansetExpr::Filter(on_spans)));
            spansets = SpansetExpr::Binary { op: SpansetOp::And, left, right };
        }
    }
    Query::new(QueryBody::Search(Pipeline { stages: vec![PipelineStage::Spanset(spansets)] }))
        .into()
}

/// Whether a trace in the range may have log records.
struct LogPresence;

#[async_trait]
impl SnapshotRead for LogPresence {
    type Value = bool;

    async fn read(&self, scope: QueryScope<'_>, _: &mut MissingSources) -> ReadResult<bool> {
        Ok(scope.has_logs())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_conditions_on_spans_narrow_the_capped_traces() {
        let capped = |query| match clew_traceql::parse(query).unwrap().body {
            QueryBody::Search(pipeline) => query_for_capped(&pipeline).text().to_owned(),
            other => panic!("{other:?}"),
        };
        let all = r#"{ event:name = "clew.dropped_logs" }"#;
        assert_eq!(capped(r#"{ "full" || name = "job" }"#), all);
        assert_eq!(capped(r#"{ "full" && event.level = "WARN" }"#), all);
        assert_eq!(
            capped(r#"{ "full" && name = "job" }"#),
            format!(r#"{all} && {{ name = "job" }}"#)
        );
    }
}
