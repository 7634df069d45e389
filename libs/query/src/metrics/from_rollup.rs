//! Answers metrics queries from the rollup of a block, if they cover whole minutes and only fields
//! that rollups have.

use std::cell::Cell;

use clew_block::NO_STEP;
use clew_rollup::{MINUTE_NANOS, Rollup, RollupSeries, TEXT_BYTES_MAX};
use clew_traceql::eval::SpanValues;
use clew_traceql::plan::{AttributeScope, Intrinsic};
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;

use super::counted_spans::CountedSpanIds;
use super::counts::SpanAggregates;
use super::plan::MetricsPlan;
use super::rows::SourceMetrics;
use crate::QueryError;
use crate::eval::trace_view::{kind_from_code, status_from_code};

/// Counts the spans of a rollup, or returns `None` if the result might not be exact. The inner
/// error belongs to the query.
pub(crate) fn aggregate_rollup(
    rollup: &Rollup,
    plan: &MetricsPlan,
    counted_spans: CountedSpanIds,
) -> Option<Result<SourceMetrics, QueryError>> {
    let filter = &plan.pipeline().filters().first()?.filter;
    let (mut counts, mut rows) = (SpanAggregates::empty(plan), 0usize);
    for (minute, series) in rollup.minutes() {
        let step = plan.grid().step_at(u64::from(minute).saturating_mul(MINUTE_NANOS) + 1);
        if step == NO_STEP {
            continue;
        }
        for (series, stats) in series {
            let RollupSeries::Operation { service, name, kind, status } = series else {
                return None;
            };
            let (service, unsure) = (&*service.name, Cell::new(false));
            let spans = RollupOperationSpan { service, name, kind: *kind, status: *status, unsure };
            let matches = filter.matches(&spans).ok()?;
            let group = plan
                .by()
                .iter()
                .map(|by| plan.pipeline().evaluate(&by.value, &spans).map(LabelValue));
            let group: Vec<LabelValue> = group.collect::<Result<_, _>>().ok()?;
            if spans.unsure.get() {
                return None;
            }
            if matches {
                rows = rows.saturating_add(usize::try_from(stats.count).unwrap_or(usize::MAX));
                if let Err(error) = counts.accumulator.add_counts(&group, &[(step, stats.count)]) {
                    return Some(Err(error));
                }
            }
        }
    }
    Some(Ok(SourceMetrics {
        counts,
        undecided: Vec::new(),
        split: Vec::new(),
        counted_spans,
        rows,
    }))
}

/// The spans of one operation, which are the same as far as the query can tell.
struct RollupOperationSpan<'a> {
    service: &'a str,
    name: &'a str,
    kind: u8,
    status: u8,
    /// Whether the query needs something that rollups cannot answer exactly.
    unsure: Cell<bool>,
}

impl SpanValues for RollupOperationSpan<'_> {
    fn attribute(&self, _: AttributeScope, _: &str) -> Option<Static> {
        // The attribute may be absent, or not a string.
        self.unsure.set(self.unsure.get() || self.service.is_empty() || is_cut(self.service));
        Some(Static::string(self.service))
    }

    fn intrinsic(&self, intrinsic: Intrinsic) -> Option<Static> {
        match intrinsic {
            Intrinsic::Kind => Some(Static::Kind(kind_from_code(i32::from(self.kind)))),
            Intrinsic::Status => Some(Static::Status(status_from_code(i32::from(self.status)))),
            _ => {
                self.unsure.set(self.unsure.get() || is_cut(self.name));
                Some(Static::string(self.name))
            }
        }
    }

    fn event_count(&self) -> usize {
        0
    }

    fn event_attribute(&self, _: usize, _: &str) -> Option<Static> {
        None
    }

    fn event_intrinsic(&self, _: usize, _: Intrinsic) -> Option<Static> {
        None
    }

    fn link_count(&self) -> usize {
        0
    }

    fn link_attribute(&self, _: usize, _: &str) -> Option<Static> {
        None
    }

    fn link_intrinsic(&self, _: usize, _: Intrinsic) -> Option<Static> {
        None
    }

    fn parent_attribute(&self, _: AttributeScope, _: &str) -> Option<Static> {
        None
    }
}

/// Whether a name may have been truncated. That happens between two characters, so a few bytes may
/// be missing up to the limit.
const fn is_cut(name: &str) -> bool {
    name.len() + 4 > TEXT_BYTES_MAX
}
