//! Counts by service. The trace table of a block has them, so traces that lie within one step can
//! be counted without looking at their spans.

use std::sync::Arc;

use clew_block::{Grid, NO_STEP, ServiceSpans, TraceEntry};
use clew_traceql::ast::MetricsFunction;
use clew_traceql::plan::{Intrinsic, Scope};
use clew_traceql::series::Exact;
use clew_traceql::value::{CompareOp, Static, Status};
use clew_traceql::{FieldExpr, FieldRef};

use super::columns::Rows;
use super::rows::CELLS_PER_ROW;
use super::tally::Tally;
use crate::QueryError;

/// Which spans of a service count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Which {
    All,
    Failed,
}

/// A query that the trace table answers for all traces that lie within one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ByService {
    which: Which,
    /// Whether the query groups by service.
    apart: bool,
}

impl ByService {
    /// `None` if the trace table is not sufficient.
    pub(super) fn of(
        filter: Option<&FieldExpr>,
        by: &[FieldRef],
        function: &MetricsFunction,
    ) -> Option<ByService> {
        let counts = matches!(function, MetricsFunction::Rate | MetricsFunction::CountOverTime);
        let which = match filter? {
            FieldExpr::Literal(Static::Bool(true)) => Which::All,
            FieldExpr::Compare { op: CompareOp::Eq, left, right } => match (&**left, &**right) {
                (
                    FieldExpr::Field(FieldRef::Intrinsic { intrinsic: Intrinsic::Status, .. }),
                    FieldExpr::Literal(Static::Status(Status::Error)),
                ) => Which::Failed,
                _ => return None,
            },
            _ => return None,
        };
        let apart = match by {
            [] => false,
            [FieldRef::Attribute { parent: false, scope: Some(Scope::Resource), name }]
                if &**name == "service.name" =>
            {
                true
            }
            _ => return None,
        };
        counts.then_some(ByService { which, apart })
    }

    pub(super) fn counts_errors(self) -> bool {
        self.which == Which::Failed
    }

    /// Counts the rows of traces that lie within one step, and returns the other rows. `None` if
    /// there is no trace table. Each span must count once.
    pub(super) fn count(
        self,
        grid: &Grid,
        rows: Rows<'_>,
        tally: &mut Tally,
    ) -> Result<Option<Vec<u32>>, QueryError> {
        // Each service has a count for every step.
        let cells_max = tally.bounds().cells.min(rows.rows.len().saturating_mul(CELLS_PER_ROW));
        let services_max = cells_max / grid.count() as usize;
        let (mut lines, mut rest) = (Lines { steps: grid.count(), ..Lines::default() }, Vec::new());
        let is_known =
            rows.columns.visit_services(rows.rows, grid, &mut |trace, step, rows| match step {
                Some(NO_STEP) => {}
                Some(step) if self.knows(trace, rows.len()) && lines.used < services_max => {
                    lines.add(self, trace, step);
                }
                _ => rest.extend_from_slice(rows),
            });
        if !is_known {
            return Ok(None);
        }
        for (group, line) in lines.by_number.into_iter().flatten() {
            tally.add_steps(group.as_slice(), 0, &line, &[])?;
        }
        Ok(Some(rest))
    }

    /// Whether the table accounts for all `rows` of a trace.
    fn knows(self, trace: TraceEntry<'_>, rows: usize) -> bool {
        // If a name is empty here, the attribute may have a value that is not a string. Names are
        // sorted, so that one would be the first.
        let is_named = || trace.services().next().is_some_and(|first| !first.name().is_empty());
        self.spans(trace) == rows && (!self.apart || is_named())
    }

    fn spans(self, trace: TraceEntry<'_>) -> usize {
        match self.which {
            Which::All => trace.rows().len(),
            Which::Failed => trace.errors() as usize,
        }
    }
}

/// Counts by service and step.
#[derive(Default)]
struct Lines {
    /// Each with its service, if the query groups by it.
    by_number: Vec<Option<(Option<Exact>, Vec<u64>)>>,
    used: usize,
    steps: u32,
}

impl Lines {
    fn add(&mut self, by: ByService, trace: TraceEntry<'_>, step: u32) {
        if !by.apart {
            self.line(None)[step as usize] += by.spans(trace) as u64;
            return;
        }
        for service in trace.services() {
            let spans = if by.which == Which::All { service.spans() } else { service.errors() };
            if spans > 0 {
                self.line(Some(service))[step as usize] += u64::from(spans);
            }
        }
    }

    #[inline]
    fn line(&mut self, service: Option<ServiceSpans<'_>>) -> &mut [u64] {
        let number = service.map_or(0, ServiceSpans::number);
        if number >= self.by_number.len() {
            self.by_number.resize(number + 1, None);
        }
        let (_, line) = self.by_number[number].get_or_insert_with(|| {
            self.used += 1;
            (
                service.map(|of| Exact(Static::String(Arc::clone(of.name())))),
                vec![0; self.steps as usize],
            )
        });
        line
    }
}
