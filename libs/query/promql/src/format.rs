//! Formats queries as `/api/v1/format_query` of Prometheus does.

use crate::error::PromqlError;
use crate::grid::EvalGrid;
use crate::guard;
use crate::plan::PromqlPlan;

/// The query in its standard form, without comments. Long expressions take several lines.
///
/// # Errors
/// [`PromqlError`] if the query is invalid, or too large to be evaluated.
pub fn format_query(query: &str) -> Result<String, PromqlError> {
    // The printer is recursive and measures each level again, so the depth limit has to be checked
    // first.
    PromqlPlan::new(query, EvalGrid::EMPTY)?;
    let formatted = guard::parse(query)?.prettify();
    // The printer leaves out an empty `ignoring ()`, even where `group_left` needs it.
    Ok(if guard::parse(&formatted).is_ok() { formatted } else { query.trim().to_owned() })
}
