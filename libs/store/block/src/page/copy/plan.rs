//! Copy plans, which are built once per shape of an input block.

use clew_model::wire::{bytes_field_len, varint_len};

use crate::page::shapes::{FieldEncoding, ShapeField, SpanShapes, SpanShapesBuilder};
use crate::term::store::{KeyOrdinal, TermStore};

/// Marks a missing key or term.
pub(super) const NONE: u32 = u32::MAX;

/// How to copy the rows of one shape.
#[derive(Debug)]
pub(super) struct RowCopyPlan {
    /// The shape's ordinal in the output block, or [`NONE`] until it is registered.
    pub(super) shape: u32,
    pub(super) steps: Box<[FieldCopyStep]>,
    /// Whether the row can be indexed from its fields, without assembling the span. A raw field may
    /// still require that.
    pub(super) is_plain: bool,
    pub(super) has_name: bool,
    /// The shape has no parent field.
    pub(super) is_root: bool,
    /// The shape refers to a parent at another row.
    pub(super) has_parent: bool,
}

/// How to copy one field.
#[derive(Debug)]
pub(super) struct FieldCopyStep {
    pub(super) encoding: FieldEncoding,
    /// The field's ordinal in the input block.
    pub(super) from: u32,
    /// The field's ordinal in the output block, once the shape is registered.
    pub(super) to: u32,
    /// The index key of its values once the shape is registered, or [`NONE`].
    pub(super) key: KeyOrdinal,
    key_length: usize,
}

impl FieldCopyStep {
    fn new(from: u32, field: &ShapeField) -> FieldCopyStep {
        let (encoding, key_length) = (field.encoding, field.name.len());
        FieldCopyStep { encoding, from, to: NONE, key: NONE, key_length }
    }

    /// How many bytes an attribute with an encoded value of that length takes.
    #[inline]
    fn attribute_length(&self, value: usize) -> usize {
        // The tag has one byte, both in spans and in events.
        bytes_field_len(9, bytes_field_len(1, self.key_length) + bytes_field_len(2, value))
    }

    /// How many bytes a field with a value of that length takes in its span.
    #[inline]
    pub(super) fn bytes_length(&self, value: usize) -> usize {
        match self.encoding {
            FieldEncoding::Text => self.attribute_length(bytes_field_len(1, value)),
            FieldEncoding::Other => self.attribute_length(value),
            FieldEncoding::StatusMessage => bytes_field_len(15, bytes_field_len(2, value) + 2),
            FieldEncoding::Name | FieldEncoding::TraceState | FieldEncoding::EventName => {
                bytes_field_len(5, value)
            }
            _ => value,
        }
    }

    /// The encoded size of the field with this integer value.
    #[inline]
    pub(super) fn int_length(&self, value: i64) -> usize {
        match self.encoding {
            FieldEncoding::Int => self.attribute_length(1 + varint_len(value.cast_unsigned())),
            FieldEncoding::Double => self.attribute_length(9),
            FieldEncoding::ParentElsewhere => 10,
            FieldEncoding::EarlyEnd | FieldEncoding::EventTime => 9,
            FieldEncoding::Flags => 6,
            _ => 1 + varint_len(value.cast_unsigned()),
        }
    }

    /// The encoded size of a field without a value. The header of an event is counted separately.
    pub(super) fn length(&self) -> usize {
        match self.encoding {
            FieldEncoding::TraceId => 18,
            FieldEncoding::SpanId | FieldEncoding::Parent => 10,
            FieldEncoding::Kind => 2,
            FieldEncoding::Start | FieldEncoding::End => 9,
            FieldEncoding::Status => 4,
            FieldEncoding::True | FieldEncoding::False => self.attribute_length(2),
            _ => 0,
        }
    }
}

impl RowCopyPlan {
    /// Builds the copy plan for one input shape. `input_shapes` has all shapes of the input block.
    pub(super) fn new(shape: &[u32], input_shapes: &SpanShapes) -> Option<RowCopyPlan> {
        let step = |from: &u32| {
            Some(FieldCopyStep::new(*from, input_shapes.fields().get(*from as usize)?))
        };
        let steps: Box<[FieldCopyStep]> = shape.iter().map(step).collect::<Option<_>>()?;
        let count = |forms: &[FieldEncoding]| {
            steps.iter().filter(|step| forms.contains(&step.encoding)).count()
        };
        let parents = count(&[FieldEncoding::Parent, FieldEncoding::ParentElsewhere]);
        Some(RowCopyPlan {
            shape: NONE,
            is_plain: input_shapes.is_plain(shape),
            has_name: count(&[FieldEncoding::Name]) > 0,
            is_root: parents == 0,
            has_parent: count(&[FieldEncoding::Parent]) > 0,
            steps,
        })
    }

    /// Registers the shape in the output block. Returns `None` if that is full.
    pub(super) fn register_shape(
        &mut self,
        input_shapes: &SpanShapes,
        shapes: &mut SpanShapesBuilder,
        terms: &mut TermStore,
    ) -> Option<()> {
        let (mut before, mut ordinals) = (0, Vec::with_capacity(self.steps.len()));
        for step in &mut self.steps {
            let field = input_shapes.fields().get(step.from as usize)?;
            before = shapes.field(before, field.encoding, field.in_event, &field.name)?;
            step.to = before;
            step.key = field.intern_key(terms).unwrap_or(NONE);
            ordinals.push(before);
        }
        self.shape = shapes.shape(&ordinals)?;
        Some(())
    }
}
