//! Fetches the log records of traces, wherever they are.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_engine::{Projection, merge_traces};
use clew_model::{Trace, TraceId};
use futures::future::OptionFuture;

use super::fetch::FetchedFragments;
use crate::error::ReadResult;
use crate::fanout::leaf_query::{FetchDetail, FetchLeafQuery};
use crate::fanout::scope::QueryScope;
use crate::partial::missing::MissingSources;

/// How fetched traces get their log records.
#[derive(Debug, Clone, Copy)]
pub(crate) enum LogAttachment {
    /// As [`Trace::append_logs`] does.
    ForFilters,
    /// As [`Trace::attach_logs`] does.
    ForReaders,
    /// In [`FetchedFragments::carriers`], so that the spans keep their sizes.
    Apart,
}

impl QueryScope<'_> {
    /// Whether a trace in the range may have log records.
    pub(crate) fn has_logs(self) -> bool {
        let logs = self.snapshot.logs();
        !logs.cuts.is_empty() || !logs.blocks_in(self.range_with_horizon()).is_empty()
    }

    /// Fetches the log records of these traces from every source near the time range.
    pub(crate) async fn gather_logs(
        self,
        ids: &[TraceId],
        missing: &mut MissingSources,
    ) -> ReadResult<FetchedFragments> {
        let (logs, fetch) =
            (self.snapshot.logs(), FetchLeafQuery { ids, detail: FetchDetail::Spans });
        Box::pin(self.with_snapshot(&logs).gather_fragments(fetch, missing)).await
    }

    /// Whole, merged traces. Those whose projections conflict are left out, and listed as unevaluated.
    pub(super) async fn gather_traces(
        self,
        ids: &[TraceId],
        projection: Option<&Arc<Projection>>,
        attachment: Option<LogAttachment>,
        missing: &mut MissingSources,
    ) -> ReadResult<FetchedFragments> {
        let detail = projection.map_or(FetchDetail::Spans, FetchDetail::Projection);
        let attachment = attachment.filter(|_| self.has_logs());
        let mut logs_missing = MissingSources::default();
        let (spans, logs) = futures::join!(
            Box::pin(self.gather_fragments(FetchLeafQuery { ids, detail }, missing)),
            OptionFuture::from(attachment.map(|_| self.gather_logs(ids, &mut logs_missing))),
        );
        missing.merge(logs_missing);
        let (mut spans, logs) = (spans?, logs.transpose()?.unwrap_or_default());
        let (is_projected, records_max) =
            (projection.is_some(), self.context.config.log_cap.0 as usize);
        let attach = move || {
            spans.merge_traces(is_projected);
            let carriers = carriers_by_trace(logs.traces);
            for trace in &mut spans.traces {
                match carriers.get(&trace.id).zip(attachment) {
                    Some((carriers, LogAttachment::ForFilters)) => trace.append_logs(carriers),
                    Some((carriers, LogAttachment::ForReaders)) => {
                        _ = trace.attach_logs(carriers, records_max)
                    }
                    Some((carriers, LogAttachment::Apart)) => spans.carriers.push(carriers.clone()),
                    None => {}
                }
            }
            let (inspected, reservations) = (logs.inspected, logs.reservations);
            spans.add(FetchedFragments { inspected, reservations, ..FetchedFragments::default() });
            spans
        };
        Ok(self.context.compute(attach).await?)
    }
}

/// Merges fragments of carriers.
pub(crate) fn carriers_by_trace(fragments: Vec<Trace>) -> BTreeMap<TraceId, Trace> {
    merge_traces(fragments).into_iter().map(|carriers| (carriers.id, carriers)).collect()
}
