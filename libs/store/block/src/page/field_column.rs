//! The values that a page stores for one field. See [`super::open_values`] for their form.

use super::PAGE;
use super::open_values::ValueCode;
use super::read_values::{FieldValues, IntColumnReader, StreamReaders, StringColumnReader};
use crate::error::BlockError;

/// Where a value of a field is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueLocation {
    /// An ordinal in the value dictionary of the block.
    Shared(u32),
    /// A position among the page's own values.
    Own(u32),
}

#[derive(Debug, Clone, Default)]
pub(super) struct FieldColumn {
    pub(super) own: FieldValues,
    /// The location of each open value. Empty if these are the own values, one by one.
    locations: Box<[ValueLocation]>,
}

impl From<FieldValues> for FieldColumn {
    fn from(own: FieldValues) -> FieldColumn {
        FieldColumn { own, locations: Box::default() }
    }
}

impl FieldColumn {
    /// Reads so many open strings of format 4. Unless `is_located`, only the own values are kept.
    pub(super) fn read_strings(
        from: &mut StreamReaders<'_>,
        open: usize,
        is_located: bool,
    ) -> Result<FieldColumn, BlockError> {
        let own_count = from.codes.varint_u32()?;
        let own = match own_count as usize {
            0 => FieldValues::Empty,
            count if count > open => {
                return Err(BlockError::corrupt(PAGE, "it has more values than slots"));
            }
            count => FieldValues::Bytes(StringColumnReader::read(from, count, None)?),
        };
        let codes = if own_count as usize == open { 0 } else { open };
        if !is_located {
            (0..codes).try_for_each(|_| from.codes.short_varint().map(drop))?;
            return Ok(own.into());
        }
        let (mut locations, mut new) = (Vec::with_capacity(codes), 0u32);
        for _ in 0..codes {
            let location = match ValueCode::from_number(from.codes.varint_u32()?) {
                ValueCode::New => {
                    new += 1;
                    Some(ValueLocation::Own(new - 1))
                }
                ValueCode::Same => locations.last().copied(),
                ValueCode::Earlier(back) => new.checked_sub(back + 1).map(ValueLocation::Own),
                ValueCode::Shared(ordinal) => Some(ValueLocation::Shared(ordinal)),
            };
            locations.push(location.ok_or(BlockError::corrupt(PAGE, "a value is missing"))?);
        }
        Ok(FieldColumn { own, locations: locations.into() })
    }

    /// Where the open value at a position is.
    #[inline]
    pub(super) fn locate(&self, open: usize) -> Option<ValueLocation> {
        match self.locations.is_empty() {
            true => u32::try_from(open).ok().map(ValueLocation::Own),
            false => self.locations.get(open).copied(),
        }
    }

    /// A small number that all uses of an own value have in common. `None` if the page stores the value
    /// again for each use.
    #[inline]
    pub(super) fn distinct_ordinal(&self, own: u32) -> Option<usize> {
        match &self.own {
            FieldValues::Bytes(_) if !self.locations.is_empty() => Some(own as usize),
            FieldValues::Bytes(strings) => strings.ordinal_at(own as usize),
            FieldValues::Ints(ints) => ints.ordinal_at(own as usize),
            FieldValues::Empty => None,
        }
    }

    #[inline]
    pub(super) const fn strings(&self) -> Option<&StringColumnReader> {
        if let FieldValues::Bytes(strings) = &self.own { Some(strings) } else { None }
    }

    #[inline]
    pub(super) const fn ints(&self) -> Option<&IntColumnReader> {
        if let FieldValues::Ints(ints) = &self.own { Some(ints) } else { None }
    }

    /// About how many bytes the column takes beside the page's streams.
    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<FieldColumn>()
            + size_of_val(&*self.locations)
            + self.strings().map_or(0, StringColumnReader::memory_bytes)
            + self.ints().map_or(0, IntColumnReader::memory_bytes)
    }
}

/// What is known about the values of a field that recur, so that it is computed once for each.
#[derive(Debug, Clone)]
pub(super) struct ValueMemo<T> {
    shared: Vec<Option<T>>,
    own: Vec<Option<T>>,
}

impl<T> Default for ValueMemo<T> {
    fn default() -> ValueMemo<T> {
        ValueMemo { shared: Vec::new(), own: Vec::new() }
    }
}

impl<T: Copy> ValueMemo<T> {
    /// The entry of a value, unless that cannot recur. The value must exist, which limits the memory.
    #[inline]
    pub(super) fn entry(
        &mut self,
        column: &FieldColumn,
        location: ValueLocation,
    ) -> Option<&mut Option<T>> {
        let (entries, at) = match location {
            ValueLocation::Shared(ordinal) => (&mut self.shared, ordinal as usize),
            ValueLocation::Own(own) => (&mut self.own, column.distinct_ordinal(own)?),
        };
        if entries.len() <= at {
            entries.resize(at + 1, None);
        }
        entries.get_mut(at)
    }

    /// Goes on to another page of the same block.
    pub(super) fn turn_page(&mut self) {
        self.own.clear();
    }
}
