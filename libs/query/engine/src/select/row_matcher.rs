//! Evaluates a filter on the rows of a source. Lookups decide what they can, and only the rows that
//! they leave open are tested on columns.

use std::cell::OnceCell;

use clew_block::{BlockError, RowSet};
use clew_traceql::{FieldRef, SpanFilter};

use super::index::RowIndex;
use super::rows::{CandidateRows, condition_rows};
use crate::columns::ColumnBatch;
use crate::eval::row_filter::{FilterNode, FilterOperator, RowFilter};

/// The result of a filter on some rows. The others do not match.
#[derive(Debug, Default)]
pub(crate) struct RowMatches {
    pub(crate) matching: RowSet,
    /// Rows that depend on a value that the index does not have, or on which the filter fails.
    pub(crate) undecided: RowSet,
}

impl RowMatches {
    fn undecided(undecided: RowSet) -> RowMatches {
        RowMatches { matching: RowSet::new(), undecided }
    }
}

/// A filter on one source. Each of its lookups is made once, when it is first needed.
///
/// Rows are taken as they are. The caller has to decode the traces that have a span twice.
pub(crate) struct RowMatcher<'a, I> {
    index: &'a I,
    filter: &'a RowFilter,
    lookups: Vec<OnceCell<CandidateRows>>,
}

impl<'a, I: RowIndex> RowMatcher<'a, I> {
    pub(crate) fn new(index: &'a I, filter: &'a RowFilter) -> RowMatcher<'a, I> {
        let lookups = std::iter::repeat_with(OnceCell::new).take(filter.node_count).collect();
        RowMatcher { index, filter, lookups }
    }

    /// The rows that may match. They are exact if one lookup decides the whole filter.
    pub(super) fn candidates(&self) -> Result<&CandidateRows, BlockError> {
        self.look_up(&self.filter.root)
    }

    /// Evaluates the filter on the rows `within`.
    pub(crate) fn matches(&self, mut within: RowSet) -> Result<RowMatches, BlockError> {
        let candidates = self.candidates()?;
        candidates.set.restrict(&mut within);
        // The records of a span are only joined to the lookups of the whole filter.
        let logs = self.index.logs().filter(|_| self.filter.reads_events && !candidates.exact);
        let with_logs =
            logs.map(|logs| within.intersection(&self.index.rows_of_traces(&logs.traces)));
        let with_logs = with_logs.unwrap_or_default();
        within.subtract(&with_logs);
        let mut found = self.evaluate(&self.filter.root, within)?;
        found.undecided.union_with(&with_logs);
        Ok(found)
    }

    fn look_up(&self, node: &FilterNode) -> Result<&CandidateRows, BlockError> {
        let cell = &self.lookups[node.ordinal];
        if let Some(found) = cell.get() {
            return Ok(found);
        }
        let mut found = condition_rows(self.index, &node.prefilter)?;
        let is_match_all = matches!(&node.operator, FilterOperator::And(terms) if terms.is_empty());
        found.exact = found.exact && node.is_indexed || is_match_all || found.set.is_empty();
        Ok(cell.get_or_init(|| found))
    }

    fn evaluate(&self, node: &FilterNode, mut within: RowSet) -> Result<RowMatches, BlockError> {
        if within.is_empty() {
            return Ok(RowMatches::default());
        }
        // The operands of any other node make the same lookups.
        if node.is_indexed
            || matches!(node.operator, FilterOperator::Columns(..) | FilterOperator::Undecided)
        {
            let found = self.look_up(node)?;
            found.set.restrict(&mut within);
            if found.exact {
                return Ok(RowMatches { matching: within, undecided: RowSet::new() });
            }
        }
        match &node.operator {
            FilterOperator::And(terms) => {
                let mut undecided = RowSet::new();
                for term in terms {
                    let found = self.evaluate(term, within)?;
                    within = found.matching;
                    within.union_with(&found.undecided);
                    undecided.union_with(&found.undecided);
                }
                undecided.intersect(&within);
                within.subtract(&undecided);
                Ok(RowMatches { matching: within, undecided })
            }
            FilterOperator::Or(terms) => {
                let mut any = RowMatches::default();
                for term in terms {
                    let found = self.evaluate(term, within.clone())?;
                    within.subtract(&found.matching);
                    any.matching.union_with(&found.matching);
                    any.undecided.union_with(&found.undecided);
                }
                any.undecided.subtract(&any.matching);
                Ok(any)
            }
            FilterOperator::Not(inner) => {
                let RowMatches { matching, undecided } = self.evaluate(inner, within.clone())?;
                within.subtract(&matching);
                within.subtract(&undecided);
                Ok(RowMatches { matching: within, undecided })
            }
            FilterOperator::Columns(filter, fields) => self.test_columns(filter, fields, within),
            FilterOperator::Undecided => Ok(RowMatches::undecided(within)),
        }
    }

    fn test_columns(
        &self,
        filter: &SpanFilter,
        fields: &[FieldRef],
        within: RowSet,
    ) -> Result<RowMatches, BlockError> {
        // While a lookup lacks its parts, `within` may have far more rows than will need columns.
        if within.is_empty() || self.index.is_missing_index_parts() {
            return Ok(RowMatches::undecided(within));
        }
        let batch = ColumnBatch::read(self.index, &within, fields)?;
        if self.index.is_missing_index_parts() {
            return Ok(RowMatches::undecided(within));
        }
        // An error occurs again when the span is decoded, and is reported then.
        let results = batch.test_rows(|span| filter.matches(span).ok());
        let rows_with = |wanted| {
            let rows = batch.rows().iter().zip(&results).filter(|(_, result)| **result == wanted);
            RowSet::from_ascending(&Vec::from_iter(rows.map(|(row, _)| *row)))
        };
        Ok(RowMatches { matching: rows_with(Some(true)), undecided: rows_with(None) })
    }
}
