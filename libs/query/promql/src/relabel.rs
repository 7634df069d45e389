//! `label_replace` and `label_join`.

use regex::Regex;

use crate::budget::QueryBudget;
use crate::error::PromqlError;
use crate::labels::Labels;
use crate::row::{SeriesRow, merge_duplicate_series};

/// Maximum length of a label's value. Nested calls could otherwise make it grow exponentially.
const VALUE_BYTES_MAX: usize = 64 << 10;

/// Work units for matching one byte against a regular expression with groups.
const MATCH_WORK: usize = 20;

#[derive(Debug, Clone)]
pub(crate) enum RelabelRule {
    Replace { source: String, regex: Regex, replacement: String },
    Join { sources: Vec<String>, separator: String },
}

impl RelabelRule {
    /// Sets the label `target` of each row.
    pub(crate) fn apply(
        &self,
        target: &str,
        mut rows: Vec<SeriesRow>,
        budget: &mut QueryBudget,
    ) -> Result<Vec<SeriesRow>, PromqlError> {
        for row in &mut rows {
            let bytes = self.longest_value(&row.labels);
            if bytes > VALUE_BYTES_MAX {
                let hint = "join or repeat fewer labels";
                let what = "bytes in the value of a label";
                return Err(PromqlError::TooLarge { what, max: VALUE_BYTES_MAX, hint });
            }
            budget.allocate(Labels::pair_bytes(target, bytes))?;
            budget.spend(MATCH_WORK * row.labels.bytes())?;
            if let Some(value) = self.value(&row.labels) {
                row.labels = row.labels.with(target.to_owned().into(), value.into());
            }
        }
        merge_duplicate_series(rows)
    }

    /// An upper bound of the length of the new value.
    fn longest_value(&self, labels: &Labels) -> usize {
        match self {
            RelabelRule::Replace { source, replacement, .. } => {
                replacement.len() + replacement.matches('$').count() * labels.get(source).len()
            }
            RelabelRule::Join { sources, separator } => {
                sources.iter().map(|source| labels.get(source).len() + separator.len()).sum()
            }
        }
    }

    /// `None` if the series stays as it is.
    fn value(&self, labels: &Labels) -> Option<String> {
        match self {
            RelabelRule::Replace { source, regex, replacement } => {
                let mut value = String::new();
                regex.captures(labels.get(source))?.expand(replacement, &mut value);
                Some(value)
            }
            RelabelRule::Join { sources, separator } => {
                let values: Vec<&str> = sources.iter().map(|source| labels.get(source)).collect();
                Some(values.join(separator))
            }
        }
    }
}
