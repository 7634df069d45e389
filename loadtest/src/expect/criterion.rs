//! Search criteria: span filters, and structural or aggregate conditions within a trace. Like
//! filters, each prints itself as TraceQL and evaluates generated traces independently of any
//! server.

use std::collections::BTreeMap;

use clew_workload::{GeneratedSpan, GeneratedTrace, ServiceTopology};

use super::filter::{OracleFilter, SpanInContext};

/// The condition that a search puts on a trace.
#[derive(Debug, Clone)]
pub enum TraceCriterion {
    /// Spans that match.
    Spans(OracleFilter),
    /// Spans that match the second filter and have an ancestor that matches the first.
    Below(OracleFilter, OracleFilter),
    /// Matching spans, if the trace has more of them than the given number.
    MoreThan(OracleFilter, u32),
}

impl TraceCriterion {
    /// The TraceQL query.
    pub fn to_traceql(&self) -> String {
        match self {
            TraceCriterion::Spans(filter) => filter.to_traceql(),
            TraceCriterion::Below(above, below) => {
                format!("{} >> {}", above.to_traceql(), below.to_traceql())
            }
            TraceCriterion::MoreThan(filter, count) => {
                format!("{} | count() > {count}", filter.to_traceql())
            }
        }
    }

    /// The number of spans of the trace that the query matches. `trace_duration` is in nanoseconds.
    pub fn matched(
        &self,
        topology: &ServiceTopology,
        trace: &GeneratedTrace<'_>,
        trace_duration: u64,
    ) -> u32 {
        let matches = |filter: &OracleFilter, span: &GeneratedSpan<'_>| {
            filter.matches(SpanInContext { topology, trace, trace_duration, span })
        };
        let count = |filter: &OracleFilter| {
            let count = trace.spans.iter().filter(|span| matches(filter, span)).count();
            u32::try_from(count).unwrap_or(u32::MAX)
        };
        match self {
            TraceCriterion::Spans(filter) => count(filter),
            TraceCriterion::MoreThan(filter, bound) => {
                Some(count(filter)).filter(|count| count > bound).unwrap_or(0)
            }
            TraceCriterion::Below(above, below) => {
                // Parents come before their children.
                let mut is_below = BTreeMap::new();
                let mut found = 0;
                for span in &trace.spans {
                    let existing = span.parent.and_then(|parent| is_below.get(&parent));
                    let (parent_is_below, parent_matches) = existing.copied().unwrap_or_default();
                    let here = parent_is_below || parent_matches;
                    found += u32::from(here && matches(below, span));
                    is_below.insert(span.span_id, (here, matches(above, span)));
                }
                found
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::expect::OracleField;

    #[test]
    fn criteria_print_as_traceql() {
        let failed = OracleField::Status.is_keyword("error");
        let shop = OracleField::Resource("service.name").is("shop");
        assert_eq!(
            TraceCriterion::Below(shop.clone(), failed).to_traceql(),
            r#"{ resource.service.name = "shop" } >> { status = error }"#
        );
        assert_eq!(
            TraceCriterion::MoreThan(shop, 5).to_traceql(),
            r#"{ resource.service.name = "shop" } | count() > 5"#
        );
    }
}
