//! Finds the query and the table that a cause in a database is about. The names of spans rarely tell them apart.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_traceql::text_pattern;

use super::observation::SpanObservation;
use super::sample::{GROWTH_MIN, REQUESTS_MIN, SampleGroups, share};
use crate::diagnosis::{Cause, CauseKind};
use crate::stats::{NANOS_PER_MS, largest, to_f64};
use crate::thresholds::TIMEOUT_MS_MIN;

/// A statement is named if it has this share of what the affected calls added.
const STATEMENT_SHARE_MIN: f64 = 0.4;

/// If one statement has most of what the cause added, only its calls count as affected.
pub(super) fn name_statement(cause: &mut Cause, groups: &mut SampleGroups<'_>) {
    let mut by_pattern = BTreeMap::<_, Vec<&SpanObservation>>::new();
    for observation in &groups.affected {
        if let Some(statement) = &observation.statement {
            by_pattern.entry(text_pattern(statement)).or_default().push(observation);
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

/// A lock slows down different statements on one table. If the whole database is slow, no table is
/// named, however busy it is.
pub(super) fn name_table(cause: &mut Cause, groups: &SampleGroups<'_>) {
    let mut by_table = BTreeMap::<&Arc<str>, f64>::new();
    for call in groups.affected.iter().filter(|_| cause.kind == CauseKind::Call) {
        call.tables.iter().for_each(|table| *by_table.entry(table).or_default() += call.value);
    }
    // Of the tables of one statement, the first is the main one. The last of equal ones wins.
    let Some(slowest) = largest(&groups.affected, |call| call.value) else { return };
    let tables = slowest.tables.iter().rev().filter_map(|of| Some((of, *by_table.get(of)?)));
    let Some((table, added)) = largest(tables, |(_, added)| *added) else { return };
    let all: f64 = groups.affected.iter().map(|call| call.value).sum();
    // The share that is slow, and the number, of the calls with the table or of those without it.
    let slow = |has_table: bool| {
        let [affected, normal] = [&groups.affected, &groups.normal]
            .map(|calls| calls.iter().filter(|of| of.tables.contains(table) == has_table).count());
        (share(affected, affected + normal), affected + normal)
    };
    let ((own, _), (others, other_calls)) = (slow(true), slow(false));
    // The sample has one operation, which may have no other table. Then the sums decide.
    let stands_out = match other_calls >= REQUESTS_MIN {
        true => own >= GROWTH_MIN * GROWTH_MIN * others,
        false => cause.is_diluted || cause.extent.operations.len() <= 1,
    };
    // Nobody would call a few milliseconds a lock.
    let is_long = all >= TIMEOUT_MS_MIN * NANOS_PER_MS * to_f64(groups.affected.len() as u64);
    if stands_out && is_long && added >= (1.0 - STATEMENT_SHARE_MIN) * all {
        cause.found.table = table.to_string();
    }
}
