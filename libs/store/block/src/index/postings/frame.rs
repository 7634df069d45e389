//! A frame of posting lists in memory. It keeps the rows of those lists with types that were read, so
//! only the first search for a term pays for its types.

use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use hashbrown::HashMap;

use super::read::{SECTION, StoredPostingList};
use super::row_types::{RowTypes, TypeExpander};
use crate::encoding::codec::SectionReader;
use crate::error::BlockError;

#[derive(Debug)]
pub(crate) struct OpenFrame {
    raw: Bytes,
    /// About how much `expanded` can take. `None` before format 4.
    expanded_bytes: Option<usize>,
    /// Plain lists, by the offset of the lists with types that they stand for.
    expanded: Mutex<HashMap<usize, Bytes>>,
}

impl OpenFrame {
    pub(super) fn new(raw: Bytes, expanded_bytes: Option<usize>) -> OpenFrame {
        OpenFrame { raw, expanded_bytes, expanded: Mutex::default() }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.raw.len() + self.expanded_bytes.unwrap_or(0)
    }

    /// Passes the list in a range of the frame to `read`, unless it names types and `row_types` has none.
    pub(super) fn read_list<'a>(
        &self,
        range: Range<usize>,
        (count, rows): (u32, u32),
        (row_types, expander): (impl FnOnce() -> Option<&'a RowTypes>, &TypeExpander),
        read: impl FnOnce(StoredPostingList<'_>) -> Result<(), BlockError>,
    ) -> Result<(), BlockError> {
        let offset = range.start;
        let bytes = self.raw.get(range);
        let bytes = bytes.ok_or(BlockError::corrupt(SECTION, "a list is outside the section"))?;
        let mut reader = SectionReader::new(SECTION, bytes);
        let types = if self.expanded_bytes.is_some() { reader.count(1)? } else { 0 };
        if types == 0 {
            return read(StoredPostingList { bytes: reader.rest(), count, rows });
        }
        if self.expanded_bytes == Some(0) {
            return Err(reader.corrupt("a list has types that the block lacks"));
        }
        let expanded = || self.expanded.lock().unwrap_or_else(PoisonError::into_inner);
        let known = expanded().get(&offset).cloned();
        let list = match known {
            Some(list) => list,
            None => {
                let Some(row_types) = row_types() else { return Ok(()) };
                let list = expand(reader, types, (count, rows), row_types, expander)?;
                expanded().insert(offset, list.clone());
                list
            }
        };
        read(StoredPostingList { bytes: &list, count, rows })
    }
}

/// Turns a list with so many types into a plain one.
fn expand(
    mut reader: SectionReader<'_>,
    types: usize,
    (count, rows): (u32, u32),
    row_types: &RowTypes,
    expander: &TypeExpander,
) -> Result<Bytes, BlockError> {
    let (mut wanted, mut ordinal) = (Vec::with_capacity(types), 0u64);
    for _ in 0..types {
        ordinal = ordinal.saturating_add(reader.short_varint()?);
        wanted.push(u16::try_from(ordinal).map_err(|_| reader.corrupt("a type is missing"))?);
    }
    if !wanted.is_sorted_by(|a, b| a < b) {
        return Err(reader.corrupt("its types do not ascend"));
    }
    let (other_count, mut others) = (reader.varint_u32()?, Vec::new());
    StoredPostingList { bytes: reader.rest(), count: other_count, rows }
        .visit(&mut |rows| rows.for_each(|row| others.push(row)))?;
    let (list, found) = expander.expand(row_types, &wanted, others)?;
    if found != count {
        return Err(reader.corrupt("its types have a different number of rows than stated"));
    }
    Ok(list.into_boxed_slice().into())
}
