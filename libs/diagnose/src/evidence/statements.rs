//! Finds the query that a cause in a database is about. The names of spans rarely tell them apart.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_model::otlp::AnyValueView;
use clew_model::semconv::STATEMENT_ATTRIBUTES;
use clew_rollup::without_ids;

use super::observation::SpanObservation;
use super::sample::SampleGroups;
use super::tree::SpanTree;
use crate::diagnosis::Cause;
use crate::stats::largest;

/// A statement is named if it has this share of what the affected calls added.
const STATEMENT_SHARE_MIN: f64 = 0.4;

const STATEMENT_CHARS_MAX: usize = 1_000;

pub(super) fn read_statement(tree: &SpanTree<'_>, call: usize) -> Option<Arc<str>> {
    tree.spans[call].view.attributes().map_while(Result::ok).find_map(|pair| match pair.value {
        AnyValueView::String(text) if STATEMENT_ATTRIBUTES.contains(&pair.key) => {
            Some(String::from_iter(text.chars().take(STATEMENT_CHARS_MAX)).into())
        }
        _ => None,
    })
}

/// If one statement has most of what the cause added, only its calls count as affected.
pub(super) fn name_statement(cause: &mut Cause, groups: &mut SampleGroups<'_>) {
    let mut by_pattern = BTreeMap::<_, Vec<&SpanObservation>>::new();
    for observation in &groups.affected {
        if let Some(statement) = &observation.statement {
            by_pattern.entry(without_ids(statement)).or_default().push(observation);
        }
    }
    let sum = |calls: &Vec<&SpanObservation>| calls.iter().map(|call| call.value).sum::<f64>();
    if let Some(calls) = largest(by_pattern.into_values(), sum)
        && sum(&calls) >= STATEMENT_SHARE_MIN * sum(&groups.affected)
    {
        cause.found.statement = calls[0].statement.as_deref().unwrap_or_default().to_owned();
        groups.affected = calls;
    }
}
