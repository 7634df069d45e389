//! Joins the constants of types and the open values of a page to a column for each field. So whatever
//! reads a page need not know of types.

use std::sync::Arc;

use super::open_values::ValueCode;
use super::read_values::{FieldValues, IntColumnReader, StreamReaders, StringColumnReader};
use super::row_shapes::{RowShapes, renumber};
use super::shapes::ColumnType;
use super::type_projection::TypeProjection;
use super::types::OPEN;
use super::value_dictionary::FieldDictionary;
use super::{BlockRecords, PAGE};
use crate::encoding::codec::to_u32;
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

/// Where the types of a page are parsed.
#[derive(Debug, Clone, Copy)]
pub(super) enum TypeSource<'a> {
    /// For this page alone. There is an entry for each field, which says whether it is wanted.
    Page(&'a [bool]),
    /// All types of the block have been parsed.
    Block(&'a TypeProjection),
}

impl TypedRows {
    /// Reads the types of the rows of a page. Of a field that is not wanted, only the values that the page
    /// stores itself can be read afterwards.
    pub(super) fn read(
        from: &mut StreamReaders<'_>,
        entry: &PageEntry,
        records: &BlockRecords,
        source: TypeSource<'_>,
    ) -> Result<TypedRows, BlockError> {
        let mut rows = Vec::with_capacity(from.codes.remaining().min(entry.rows as usize));
        for _ in 0..entry.rows {
            rows.push(from.codes.varint_u32()?);
        }
        // Every field takes at least one byte of its span.
        let (steps_max, of_page) = (entry.raw_length as usize, &mut None);
        let projection = match source {
            TypeSource::Block(projection) => projection,
            TypeSource::Page(wanted) => {
                let used = renumber(&mut rows).into_iter();
                &*of_page.insert(TypeProjection::new(used, records, wanted, steps_max)?)
            }
        };
        if rows.iter().any(|row| *row as usize >= projection.types.len()) {
            return Err(corrupt("a type is missing"));
        }
        let types = Vec::from_iter(rows.iter().map(|row| projection.types[*row as usize].clone()));
        if types.iter().map(|of| u64::from(of.steps)).sum::<u64>() > steps_max as u64 {
            return Err(corrupt("it has more values than bytes"));
        }
        // The numbers of open values and of wanted ones.
        let mut counts = vec![(0, 0); records.shapes.fields().len()];
        for of in &types {
            projection.open_fields(of).iter().for_each(|field| counts[*field as usize].0 += 1);
            projection
                .wanted_slots(of)
                .iter()
                .for_each(|(field, _)| counts[*field as usize].1 += 1);
        }
        let empty = |(open, wanted)| FieldSlots { open, slots: Vec::with_capacity(wanted) };
        let mut fields = Vec::from_iter(counts.into_iter().map(empty));
        for (field, slot) in types.iter().flat_map(|of| projection.wanted_slots(of)) {
            fields[*field as usize].slots.push(*slot);
        }
        Ok(TypedRows {
            shapes: RowShapes::from_ordinals(types.iter().map(|of| of.shape).collect())?,
            scopes: IntColumnReader::All(types.iter().map(|of| of.scope.into()).collect()),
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
