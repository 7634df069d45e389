//! Rules out a trace by its size alone. No spanset has more spans than its trace, and no span lasts
//! longer, so these two figures limit `count()` and every aggregate of `duration`.

use clew_traceql::value::{CompareOp, Static, compare};

use super::{
    AggregateFunction, CompiledAggregate, CompiledPipeline, CompiledScalarFilter, CompiledStage,
    ScalarPlan, SpansetPlan,
};

/// Upper bounds on the span count and the duration of a trace.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TraceSize {
    pub(crate) spans: u64,
    pub(crate) nanos: u64,
}

impl CompiledPipeline {
    /// Whether a trace of this size can match. One with 10 spans cannot pass `count() > 10`.
    pub(crate) fn admits_size(&self, size: TraceSize) -> bool {
        self.stages.iter().all(|stage| match stage {
            CompiledStage::Scalar(filter) => filter.admits_size(size),
            _ => true,
        })
    }

    /// Whether the pipeline requires a minimum number of spans or a minimum duration.
    pub(crate) fn has_size_min(&self) -> bool {
        !self.admits_size(TraceSize { spans: 1, nanos: 0 })
    }

    /// The index of the filter that the pipeline starts with. Later stages only see the spans that pass it.
    pub(crate) fn first_filter(&self) -> Option<usize> {
        match self.stages.first()? {
            CompiledStage::Spansets(SpansetPlan::Filter(first)) => Some(*first),
            _ => None,
        }
    }
}

impl CompiledScalarFilter {
    fn admits_size(&self, size: TraceSize) -> bool {
        let (op, aggregate, literal) = match (&self.left, &self.right) {
            (ScalarPlan::Aggregate(of), ScalarPlan::Literal(literal)) => (self.op, of, literal),
            (ScalarPlan::Literal(literal), ScalarPlan::Aggregate(of)) => {
                (self.op.flipped(), of, literal)
            }
            _ => return true,
        };
        let op = match op {
            CompareOp::Gt => CompareOp::Gt,
            CompareOp::Ge | CompareOp::Eq => CompareOp::Ge,
            _ => return true,
        };
        aggregate.upper_bound(size).and_then(|bound| compare(op, &bound, literal)) != Some(false)
    }
}

impl CompiledAggregate {
    fn upper_bound(&self, TraceSize { spans, nanos }: TraceSize) -> Option<Static> {
        match self.function {
            AggregateFunction::Count => Some(Static::Int(i64::try_from(spans).ok()?)),
            _ if !self.is_of_duration => None,
            AggregateFunction::Sum(_) => Some(Static::duration(nanos.saturating_mul(spans))),
            _ => Some(Static::duration(nanos)),
        }
    }
}
