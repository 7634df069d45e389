//! The levels of log records, which are compared by their severity and not as text.

use std::ops::RangeInclusive;

use clew_model::logs::{SEVERITY_NUMBER, Severity};
use clew_traceql::{AttributeScope, FieldRef, Static};

use crate::readings::{FieldComparison, Reading};

/// The readings of a comparison with the name of a level. Events of spans only have a name, as their
/// library spells it, in one of `fields`.
pub(crate) fn level_readings(
    fields: &[FieldRef],
    operator: &str,
    name: &str,
) -> Option<Vec<Reading>> {
    let (first, last) = Severity::from_name(name.as_bytes())?.numbers().into_inner();
    let (lowest, highest) = (Severity::LOWEST.number(), Severity::HIGHEST.number());
    #[expect(clippy::single_range_in_vec_init, reason = "these are lists of ranges")]
    let ranges: Vec<RangeInclusive<i32>> = match operator {
        "=" => vec![first..=last],
        "!=" => vec![lowest..=first - 1, last + 1..=highest],
        "<" => vec![lowest..=first - 1],
        "<=" => vec![lowest..=last],
        ">" => vec![last + 1..=highest],
        ">=" => vec![first..=highest],
        _ => return None,
    };
    let number = FieldRef::attribute(Some(AttributeScope::Event), SEVERITY_NUMBER);
    let by_number = ranges.iter().map(|range| {
        vec![
            FieldComparison::new(&number, ">=", range.start()),
            FieldComparison::new(&number, "<=", range.end()),
        ]
    });
    let is_included = |severity: Severity| {
        severity.numbers().all(|number| ranges.iter().any(|range| range.contains(&number)))
    };
    let names = Severity::names().filter(|(_, severity)| is_included(*severity));
    let names = Vec::from_iter(names.map(|(name, _)| name.to_lowercase())).join("|");
    let pattern = Static::string(&format!("(?i)({names})[1-4]?"));
    let by_name = fields.iter().filter(|_| !names.is_empty());
    Some(
        by_number
            .chain(by_name.map(|field| vec![FieldComparison::new(field, "=~", &pattern)]))
            .collect(),
    )
}
