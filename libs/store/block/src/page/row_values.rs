//! Reads the values of one row of a page: the constants of its type, and its open values.

use super::assemble::FieldValueSource;
use super::event_times::EventClock;
use super::field_column::ValueLocation;
use super::fields::{PageFields, missing_value_error};
use super::read_values::StoredString;
use super::rows::{PageRow, RowSlots};
use crate::error::BlockError;

/// The values have to be read in the order of the row's shape.
pub(super) struct RowValues<'a> {
    pub(super) row: &'a PageRow,
    page: &'a PageFields,
    slots: RowSlots<'a>,
    /// The position of each field's next open value.
    next: &'a mut [usize],
    /// The field whose numbers are [distances](super::event_times).
    event_times: Option<u32>,
    clock: EventClock,
    duration: u64,
}

impl<'a> RowValues<'a> {
    #[inline]
    pub(super) fn new(
        page: &'a PageFields,
        row: &'a PageRow,
        next: &'a mut [usize],
        event_times: Option<u32>,
        duration: u64,
    ) -> RowValues<'a> {
        let (slots, clock) = (page.rows.slots(row), EventClock::default());
        RowValues { row, page, slots, next, event_times, clock, duration }
    }

    #[inline(always)]
    fn next_location(&mut self, field: u32) -> Option<ValueLocation> {
        if let Some(ordinal) = self.slots.next_constant() {
            return Some(ValueLocation::Shared(ordinal));
        }
        let next = self.next.get_mut(field as usize)?;
        *next += 1;
        self.page.columns.get(field as usize)?.locate(*next - 1)
    }

    #[inline]
    pub(super) fn read_string(&mut self, field: u32) -> Option<(ValueLocation, StoredString<'a>)> {
        let location = self.next_location(field)?;
        Some((location, self.page.string(field, location)?))
    }

    #[inline]
    pub(super) fn read_int(&mut self, field: u32) -> Option<(ValueLocation, i64)> {
        let location = self.next_location(field)?;
        let stored = self.page.int(field, location)?;
        let is_distance = self.event_times == Some(field);
        Some((
            location,
            if is_distance { self.clock.decode(0, self.duration, stored) } else { stored },
        ))
    }
}

impl<'a> FieldValueSource for RowValues<'a> {
    type String = StoredString<'a>;

    #[inline]
    fn next_string(&mut self, field: u32) -> Result<StoredString<'a>, BlockError> {
        self.read_string(field).map(|(_, string)| string).ok_or_else(missing_value_error)
    }

    #[inline]
    fn next_int(&mut self, field: u32) -> Result<i64, BlockError> {
        self.read_int(field).map(|(_, number)| number).ok_or_else(missing_value_error)
    }
}
