//! What some span types say about the fields that a read wants.

use std::ops::Range;

use super::shapes::{ColumnType, ShapeField};
use super::types::OPEN;
use super::{BlockRecords, PAGE};
use crate::encoding::codec::{SectionReader, to_u32};
use crate::error::BlockError;

/// The initial capacity for open values, per type.
const OPEN_VALUES_TYPICAL: usize = 4;

/// Parsed types, without the constants that nobody wants.
#[derive(Debug)]
pub(super) struct TypeProjection {
    pub(super) types: Vec<ProjectedType>,
    /// The field of each open value, of all types one after the other.
    open_fields: Vec<u32>,
    /// The wanted fields with their slots, likewise.
    wanted_slots: Vec<(u32, u32)>,
}

#[derive(Debug, Clone)]
pub(super) struct ProjectedType {
    pub(super) shape: u32,
    pub(super) scope: u32,
    /// The number of fields of its shape.
    pub(super) steps: u32,
    open_fields: Range<u32>,
    wanted_slots: Range<u32>,
}

/// What happens to the slots of a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SlotUse {
    /// The field has no values, and so no slots.
    None,
    Counted,
    Kept,
}

impl TypeProjection {
    /// Parses the types with these ordinals. `wanted` has an entry for each field. Fails if their
    /// shapes have more than `steps_max` fields together.
    pub(super) fn new(
        ordinals: impl Iterator<Item = u32>,
        records: &BlockRecords,
        wanted: &[bool],
        steps_max: usize,
    ) -> Result<TypeProjection, BlockError> {
        let (stored_types, corrupt) =
            (&records.values.open()?.types, |reason| BlockError::corrupt(PAGE, reason));
        // The types of a page are spread over the table. In short loops, their cache misses overlap.
        let stored = ordinals.map(|ordinal| stored_types.get(ordinal));
        let stored = stored.collect::<Option<Vec<_>>>().ok_or(corrupt("a type is missing"))?;
        let (mut heads, mut steps) = (Vec::with_capacity(stored.len()), 0usize);
        for stored in stored {
            let mut reader = SectionReader::new(PAGE, stored);
            let (shape, scope) = (reader.varint_u32()?, reader.varint_u32()?);
            let fields = records.shapes.shape(shape).ok_or(corrupt("a shape is missing"))?;
            steps = steps.saturating_add(fields.len());
            heads.push((shape, scope, fields, reader));
        }
        if steps > steps_max {
            return Err(corrupt("it has more values than bytes"));
        }
        let slot_use = |(field, is_wanted): (&ShapeField, &bool)| match is_wanted {
            _ if field.encoding.column_type() == ColumnType::Empty => SlotUse::None,
            false => SlotUse::Counted,
            true => SlotUse::Kept,
        };
        let uses = Vec::from_iter(records.shapes.fields().iter().zip(wanted).map(slot_use));
        let mut types = Vec::with_capacity(heads.len());
        let kept = uses.iter().filter(|of| **of == SlotUse::Kept).count();
        let mut wanted_slots = Vec::with_capacity(steps.min(kept.saturating_mul(heads.len())));
        let mut open_fields = Vec::with_capacity(steps.min(OPEN_VALUES_TYPICAL * heads.len()));
        for (shape, scope, fields, mut reader) in heads {
            let (first_open, first_wanted) = (open_fields.len(), wanted_slots.len());
            for field in fields.iter().filter(|field| uses[**field as usize] != SlotUse::None) {
                let slot = u32::try_from(reader.short_varint()?).unwrap_or(u32::MAX);
                if slot == OPEN {
                    open_fields.push(*field);
                }
                if uses[*field as usize] == SlotUse::Kept {
                    wanted_slots.push((*field, slot));
                }
            }
            reader.finish()?;
            types.push(ProjectedType {
                shape,
                scope,
                steps: to_u32(fields.len()),
                open_fields: to_u32(first_open)..to_u32(open_fields.len()),
                wanted_slots: to_u32(first_wanted)..to_u32(wanted_slots.len()),
            });
        }
        Ok(TypeProjection { types, open_fields, wanted_slots })
    }

    pub(super) fn open_fields(&self, of: &ProjectedType) -> &[u32] {
        &self.open_fields[of.open_fields.start as usize..of.open_fields.end as usize]
    }

    pub(super) fn wanted_slots(&self, of: &ProjectedType) -> &[(u32, u32)] {
        &self.wanted_slots[of.wanted_slots.start as usize..of.wanted_slots.end as usize]
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.types)
            + size_of_val(&*self.open_fields)
            + size_of_val(&*self.wanted_slots)
    }
}
