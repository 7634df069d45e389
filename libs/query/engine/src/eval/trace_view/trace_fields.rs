//! The fields of a whole trace that filters can name. Unlike a summary, they do not need the service of
//! every span.

use std::sync::Arc;

use clew_model::otlp::SpanView;
use clew_model::trace::RootRank;
use clew_model::{TimeInterval, Trace, TraceSummary};

pub(super) struct TraceFields {
    pub(super) period: TimeInterval,
    pub(super) root_name: Option<Arc<str>>,
    pub(super) root_service: Option<Arc<str>>,
}

impl TraceFields {
    /// `spans` are the parsed spans of `trace`.
    pub(super) fn from_spans(trace: &Trace, spans: &[SpanView<'_>]) -> TraceFields {
        let ranks = spans
            .iter()
            .enumerate()
            .filter_map(|(at, span)| Some((RootRank::from_span(span)?, at)));
        let root = ranks.min().map(|(_, at)| at);
        TraceFields {
            period: spans
                .iter()
                .map(SpanView::period)
                .fold(TimeInterval::default(), TimeInterval::covering),
            root_name: root.map(|at| spans[at].name.into()),
            root_service: root
                .map(|at| trace.spans[at].resource.service_name().unwrap_or_default().into()),
        }
    }

    pub(super) fn from_summary(summary: &TraceSummary) -> TraceFields {
        TraceFields {
            period: TimeInterval { start: summary.start.0, end: summary.end.0 },
            root_name: summary.root_name.clone(),
            root_service: summary.root_service.clone(),
        }
    }
}
