//! The texts of a comparison that an index lacks: they are long, all their rows are in one page, or
//! a head has seen too many others first. Yet one of them may be on all selected spans. So they
//! are read from the stored spans, as far as that is cheap.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_block::{BlockError, RowSet};
use clew_traceql::plan::ScopedField;
use clew_traceql::value::Static;

use crate::columns::{SelectedRows, StoredValueSource};

/// The most rows of a source whose texts of one attribute are read.
const ROWS_MAX: u64 = 16_384;

/// A page of a block has about this many rows.
const PAGE_ROWS: u32 = 1_024;

/// The most pages of a block that are read for one attribute.
const PAGES_MAX: usize = 32;

/// The unindexed texts of one field.
#[derive(Default)]
pub(super) struct UnindexedTexts {
    /// Each with ascending rows.
    pub(super) rows: BTreeMap<Arc<str>, Vec<u32>>,
    /// Whether some rows that count have a text that was not read.
    pub(super) is_incomplete: bool,
}

impl UnindexedTexts {
    /// Reads the texts of all rows that are `counted`, or else of the `selected` ones, or else none.
    pub(super) fn read(
        rows: SelectedRows<'_>,
        stored: &impl StoredValueSource,
        field: &ScopedField,
        [counted, selected]: [&dyn Fn(RowSet) -> RowSet; 2],
    ) -> Result<UnindexedTexts, BlockError> {
        let all = rows.columns.rows_with_unindexed_text(field)?;
        if all.is_empty() {
            return Ok(UnindexedTexts::default());
        }
        let is_cheap = |wanted: &RowSet| {
            wanted.len() <= ROWS_MAX && (rows.index.is_scattered() || pages(wanted) <= PAGES_MAX)
        };
        let all = counted(all);
        let mut unknown = match is_cheap(&all) {
            true => all.clone(),
            false => Some(selected(all.clone())).filter(is_cheap).unwrap_or_default(),
        };
        let (mut texts, mut read) = (UnindexedTexts::default(), 0);
        stored.resolve(field, &mut unknown, &mut |value, rows| {
            if let Static::String(text) = value {
                let of_text = texts.rows.entry(Arc::clone(text)).or_default();
                rows.for_each(|row| {
                    of_text.push(row);
                    read += 1;
                });
            }
        });
        texts.is_incomplete = read < all.len();
        Ok(texts)
    }
}

/// About how many pages have these rows.
fn pages(rows: &RowSet) -> usize {
    rows.to_vec().chunk_by(|a, b| a / PAGE_ROWS == b / PAGE_ROWS).count()
}
