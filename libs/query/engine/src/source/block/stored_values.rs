//! Reads attribute values that a metrics query needs, and that only the pages of a block have.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use clew_block::{AttributePage, Block, PageAttributeReader, PageEntry, RowSet};
use clew_runtime::memory_budget::MemoryReservation;
use futures::future::try_join_all;

use super::packed_pages::packed_runs;
use super::reader::BlockSource;
use crate::QueryError;
use crate::metrics::{MetricsPlan, MissingValues, StoredColumn};

/// Maximum number of pages that are decoded together.
const PAGES_AT_ONCE: usize = 32;

/// One more page is decoded at a time for this much memory of a partition.
const PARTITION_BYTES_PER_PAGE: usize = 1 << 20;

impl BlockSource {
    /// Reads as many of the values as fit into memory. Each page is read once for all attributes.
    pub(super) async fn read_stored_values(
        &self,
        block: &Arc<Block>,
        plan: &MetricsPlan,
        missing: Vec<MissingValues>,
        reservation: &mut MemoryReservation,
    ) -> Result<Vec<StoredColumn>, QueryError> {
        let mut numbers = BTreeSet::new();
        missing.iter().for_each(|missing| add_pages(block, &missing.rows, &mut numbers));
        let new_column = |of: &MissingValues| StoredColumn::new(plan, of.attribute.clone());
        let mut columns: Vec<StoredColumn> = missing.iter().map(new_column).collect();
        let missing = Arc::new(missing);
        let at_once = plan.concurrency(PARTITION_BYTES_PER_PAGE, PAGES_AT_ONCE);
        for group in Vec::from_iter(numbers).chunks(at_once) {
            let group = BTreeSet::from_iter(group.iter().copied());
            let page_reservation = self.reserve_for_pages(block, &group).await?;
            let pages = self.attribute_pages(block, &group, &missing).await?;
            let (block, missing) = (Arc::clone(block), Arc::clone(&missing));
            let read = move || {
                let flow = missing.iter().zip(&mut columns).try_for_each(|(missing, column)| {
                    let mut reader = PageAttributeReader::new(&missing.attribute, block.records());
                    pages.iter().try_for_each(|page| {
                        reader.visit(page, &missing.rows, &mut |row, value| column.push(row, value))
                    })
                });
                Ok((columns, flow.is_break()))
            };
            let is_full;
            (columns, is_full) = self.compute(read).await?;
            drop(page_reservation);
            let bytes = columns.iter().map(StoredColumn::bytes).sum();
            // The remaining traces are decoded in small batches, which needs less memory.
            if reservation.set(bytes).await.is_err() || is_full {
                break;
            }
        }
        Ok(columns)
    }

    async fn attribute_pages(
        &self,
        block: &Block,
        numbers: &BTreeSet<usize>,
        missing: &Arc<Vec<MissingValues>>,
    ) -> Result<Vec<AttributePage>, QueryError> {
        let numbered = |number: &usize| {
            Some((u32::try_from(*number).ok()?, block.pages().entries().get(*number)?.clone()))
        };
        let pages = Vec::from_iter(numbers.iter().filter_map(numbered));
        let (records, missing) = (Arc::clone(block.records()), Arc::clone(missing));
        let decode = move |pages: &[(PageEntry, Bytes)]| {
            let decode = |(entry, packed): &(PageEntry, Bytes)| {
                AttributePage::decode(
                    packed,
                    entry,
                    &records,
                    missing.iter().map(|of| &of.attribute),
                )
            };
            pages.iter().map(decode).collect::<Result<Vec<_>, _>>()
        };
        let mut runs = Vec::new();
        for run in packed_runs(&pages) {
            runs.push(self.process_run(run, decode.clone()));
        }
        Ok(try_join_all(runs).await?.into_iter().flatten().collect())
    }
}

/// Adds the numbers of the pages that have one of the rows.
fn add_pages(block: &Block, rows: &RowSet, numbers: &mut BTreeSet<usize>) {
    let entries = block.pages().entries().iter().enumerate();
    numbers.extend(entries.filter_map(|(number, entry)| {
        let row = rows.first_at_or_after(entry.first_row)?;
        (row - entry.first_row < entry.rows).then_some(number)
    }));
}
