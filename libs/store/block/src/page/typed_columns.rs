//! Joins the constants of types and the open values of a page to a column for each field. So whatever
//! reads a page need not know of types.

use std::sync::Arc;

use hashbrown::HashMap;

use super::open_values::ValueCode;
use super::read_values::{FieldValues, IntColumnReader, StreamReaders, StringColumnReader};
use super::row_shapes::RowShapes;
use super::shapes::{ColumnType, ShapeField};
use super::types::OPEN;
use super::value_dictionary::FieldDictionary;
use super::{BlockRecords, PAGE};
use crate::encoding::codec::{SectionReader, to_u32};
use crate::error::BlockError;
use crate::format::page_entry::PageEntry;

const fn corrupt(reason: &'static str) -> BlockError {
    BlockError::corrupt(PAGE, reason)
}

/// The rows of a page, as far as their types describe them.
pub(super) struct TypedRows {
    pub(super) shapes: RowShapes,
    pub(super) scopes: IntColumnReader,
    /// By the ordinal of the field.
    fields: Vec<FieldSlots>,
}

/// The slots of one field in a page.
#[derive(Debug, Default, Clone)]
struct FieldSlots {
    open: usize,
    /// One for each value, if the field is wanted.
    slots: Vec<u32>,
}

/// What the types of a page say about one field.
#[derive(Default)]
struct FieldTally {
    has_values: bool,
    is_wanted: bool,
    open: usize,
    /// Zero unless it is wanted.
    values: usize,
}

/// A type that a page has.
struct UsedType {
    shape: u32,
    scope: u32,
    /// Its range in the list of the wanted fields and their slots.
    wanted: std::ops::Range<usize>,
}

impl TypedRows {
    /// Reads the types of the rows of a page. Of a field that is not `wanted`, only the values that the page
    /// stores itself can be read afterwards.
    pub(super) fn read(
        from: &mut StreamReaders<'_>,
        entry: &PageEntry,
        records: &BlockRecords,
        wanted: &[bool],
    ) -> Result<TypedRows, BlockError> {
        // Rows refer to the types of this page, which are counted.
        let mut rows = Vec::with_capacity(from.codes.remaining().min(entry.rows as usize));
        let (mut indexes, mut counted) = (HashMap::with_capacity(rows.capacity()), Vec::new());
        for _ in 0..entry.rows {
            let ordinal = from.codes.varint_u32()?;
            let index = *indexes.entry(ordinal).or_insert_with(|| {
                counted.push((ordinal, 0usize));
                counted.len() - 1
            });
            counted[index].1 += 1;
            rows.push(index);
        }
        let stored_types = &records.values.open()?.types;
        // The types of a page are spread over the table. In short loops, their cache misses overlap.
        let stored = counted.iter().map(|(ordinal, _)| stored_types.get(*ordinal));
        let stored = stored.collect::<Option<Vec<_>>>().ok_or(corrupt("a type is missing"))?;
        let (mut used, mut rests) =
            (Vec::with_capacity(stored.len()), Vec::with_capacity(stored.len()));
        for stored in stored {
            let mut reader = SectionReader::new(PAGE, stored);
            let (shape, scope) = (reader.varint_u32()?, reader.varint_u32()?);
            used.push(UsedType { shape, scope, wanted: 0..0 });
            rests.push((reader, records.shapes.shape(shape).ok_or(corrupt("a shape is missing"))?));
        }
        let tally = |(field, is_wanted): (&ShapeField, &bool)| FieldTally {
            has_values: field.encoding.column_type() != ColumnType::Empty,
            is_wanted: *is_wanted,
            ..FieldTally::default()
        };
        let mut tallies = Vec::from_iter(records.shapes.fields().iter().zip(wanted).map(tally));
        let (mut slots, mut steps) = (Vec::with_capacity(16 * used.len()), 0usize);
        for ((used, (mut reader, its_fields)), (_, count)) in
            used.iter_mut().zip(rests).zip(counted)
        {
            // Every field takes at least one byte of its span.
            steps = steps.saturating_add(its_fields.len().saturating_mul(count));
            if steps > entry.raw_length as usize {
                return Err(corrupt("it has more values than bytes"));
            }
            let first = slots.len();
            for field in its_fields {
                let tally = &mut tallies[*field as usize];
                if tally.has_values {
                    let slot = u32::try_from(reader.short_varint()?).unwrap_or(u32::MAX);
                    tally.open += usize::from(slot == OPEN) * count;
                    if tally.is_wanted {
                        tally.values += count;
                        slots.push((*field, slot));
                    }
                }
            }
            reader.finish()?;
            used.wanted = first..slots.len();
        }
        let empty = |tally: &FieldTally| FieldSlots {
            open: tally.open,
            slots: Vec::with_capacity(tally.values),
        };
        let mut fields = Vec::from_iter(tallies.iter().map(empty));
        let types = || rows.iter().map(|row| &used[*row]);
        for &(field, slot) in types().flat_map(|used| &slots[used.wanted.clone()]) {
            fields[field as usize].slots.push(slot);
        }
        Ok(TypedRows {
            shapes: RowShapes::from_types(used.iter().map(|used| used.shape), &rows)?,
            scopes: IntColumnReader::All(types().map(|used| used.scope.into()).collect()),
            fields,
        })
    }

    /// Reads the open values of the next field, and joins them with its constants.
    pub(super) fn read_field(
        &mut self,
        from: &mut StreamReaders<'_>,
        field: usize,
        records: &BlockRecords,
    ) -> Result<FieldValues, BlockError> {
        let FieldSlots { open, slots } = std::mem::take(&mut self.fields[field]);
        let dictionary = records.values.open()?.field(field);
        Ok(match records.shapes.fields()[field].encoding.column_type() {
            _ if open == 0 && slots.is_empty() => FieldValues::Empty,
            ColumnType::Empty => FieldValues::Empty,
            ColumnType::Bytes => read_strings(from, open, slots, dictionary)?,
            ColumnType::Ints => read_ints(from, open, &slots, dictionary.map(Arc::as_ref))?,
        })
    }
}

fn read_ints(
    from: &mut StreamReaders<'_>,
    open: usize,
    slots: &[u32],
    dictionary: Option<&FieldDictionary>,
) -> Result<FieldValues, BlockError> {
    let stored = IntColumnReader::read(from, open)?;
    if slots.is_empty() || slots.len() == open {
        return Ok(FieldValues::Ints(stored));
    }
    let (mut values, mut next) = (Vec::with_capacity(slots.len()), 0..open);
    for slot in slots {
        let value = match slot.checked_sub(1) {
            None => next.next().and_then(|at| stored.get(at)),
            Some(ordinal) => dictionary
                .and_then(|dictionary| dictionary.get(ordinal as usize)?.try_into().ok())
                .map(i64::from_le_bytes),
        };
        values.push(value.ok_or(corrupt("a value is missing"))?);
    }
    Ok(FieldValues::Ints(IntColumnReader::All(values)))
}

fn read_strings(
    from: &mut StreamReaders<'_>,
    open: usize,
    mut slots: Vec<u32>,
    dictionary: Option<&Arc<FieldDictionary>>,
) -> Result<FieldValues, BlockError> {
    let own_count = if open == 0 { 0 } else { from.codes.varint_u32()? };
    if own_count as usize > open {
        return Err(corrupt("it has more values than slots"));
    }
    let own = (own_count > 0).then(|| StringColumnReader::read(from, own_count as usize, None));
    let (own, has_codes) = (own.transpose()?, (own_count as usize) < open);
    if slots.is_empty() {
        for _ in (0..open).filter(|_| has_codes) {
            from.codes.short_varint()?;
        }
    }
    if slots.is_empty() || slots.len() == own_count as usize {
        return Ok(own.map_or(FieldValues::Empty, FieldValues::Bytes));
    }
    let shared = to_u32(dictionary.map_or(0, |dictionary| dictionary.len()));
    if slots.iter().max().is_some_and(|slot| *slot > shared) {
        return Err(corrupt("a value is not in the dictionary"));
    }
    // The slots of the own values follow those of the shared ones.
    let (mut new, mut before) = (0u32, None);
    for slot in slots.iter_mut().filter(|slot| **slot == OPEN).take(open) {
        let code = if has_codes { from.codes.varint_u32()? } else { 0 };
        before = match ValueCode::from_number(code) {
            ValueCode::New => {
                new += 1;
                (new <= own_count).then_some(shared + new)
            }
            ValueCode::Same => before,
            ValueCode::Earlier(back) => (back < new).then(|| shared + new - back),
            ValueCode::Shared(ordinal) => (ordinal < shared).then_some(ordinal + 1),
        };
        *slot = before.ok_or(corrupt("a value is missing"))?;
    }
    Ok(FieldValues::Bytes(StringColumnReader::join(dictionary.cloned(), own, slots)))
}
