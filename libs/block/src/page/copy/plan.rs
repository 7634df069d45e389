//! How the rows of a shape are carried over: worked out once per shape of a block that is read.

use clew_model::otlp::view::is_utf8;
use clew_model::wire::{bytes_field_len, varint_len};

use super::NONE;
use crate::page::shapes::{FieldEncoding, ShapeField, SpanShapes, SpanShapesBuilder};
use crate::term::extract::weight_key;
use crate::term::store::{KeyOrdinal, TermStore};
use crate::term::{KeyScope, intrinsic};

/// How the rows of a shape are taken over.
#[derive(Debug)]
pub(super) struct RowCopyPlan {
    /// The shape's ordinal in the block that is written, or [`NONE`] before it has its place there.
    pub(super) shape: u32,
    pub(super) steps: Box<[FieldCopyStep]>,
    /// Fields hold all that is indexed, unless a raw one says that only the span itself does.
    pub(super) is_plain: bool,
    pub(super) has_name: bool,
    /// No field tells of a parent.
    pub(super) is_root: bool,
    /// A field says that the parent is at another row.
    pub(super) has_parent: bool,
}

/// How a field is taken over.
#[derive(Debug)]
pub(super) struct FieldCopyStep {
    pub(super) form: FieldEncoding,
    in_event: bool,
    /// In the block that is read.
    pub(super) from: u32,
    /// In the block that is written, once the shape has its place there.
    pub(super) to: u32,
    /// What its values are indexed under, or [`NONE`]; once the shape has its place.
    pub(super) key: KeyOrdinal,
    key_length: usize,
}

impl FieldCopyStep {
    fn new(from: u32, field: &ShapeField) -> FieldCopyStep {
        let (form, in_event, key_length) = (field.form, field.in_event, field.name.len());
        FieldCopyStep { form, in_event, from, to: NONE, key: NONE, key_length }
    }

    fn register_field(&mut self, field: &ShapeField, to: u32, terms: &mut TermStore) {
        self.to = to;
        self.key = match field.form {
            FieldEncoding::Text
            | FieldEncoding::Int
            | FieldEncoding::True
            | FieldEncoding::False
            | FieldEncoding::Double
            | FieldEncoding::Other => {
                let scope = if field.in_event { KeyScope::Event } else { KeyScope::Span };
                terms.intern_key(scope, &field.name)
            }
            FieldEncoding::Name => intrinsic::NAME,
            FieldEncoding::StatusMessage => intrinsic::STATUS_MESSAGE,
            FieldEncoding::EventName => intrinsic::EVENT_NAME,
            FieldEncoding::TraceState => weight_key(terms),
            _ => NONE,
        };
    }

    /// How many bytes an attribute with an encoded value of that length takes.
    #[inline]
    fn attribute_length(&self, value: usize) -> usize {
        // The numbers of both fields take one byte.
        bytes_field_len(9, bytes_field_len(1, self.key_length) + bytes_field_len(2, value))
    }

    /// How many bytes a field with a value of that length takes in its span.
    #[inline]
    pub(super) fn bytes_length(&self, value: usize) -> usize {
        match self.form {
            FieldEncoding::Text => self.attribute_length(bytes_field_len(1, value)),
            FieldEncoding::Other => self.attribute_length(value),
            FieldEncoding::StatusMessage => bytes_field_len(15, bytes_field_len(2, value) + 2),
            FieldEncoding::Name | FieldEncoding::TraceState | FieldEncoding::EventName => {
                bytes_field_len(5, value)
            }
            _ => value,
        }
    }

    /// How many bytes a field with that number takes.
    #[inline]
    pub(super) fn int_length(&self, value: i64) -> usize {
        match self.form {
            FieldEncoding::Int => self.attribute_length(1 + varint_len(value.cast_unsigned())),
            FieldEncoding::Double => self.attribute_length(9),
            FieldEncoding::ParentElsewhere => 10,
            FieldEncoding::EarlyEnd | FieldEncoding::EventTime => 9,
            FieldEncoding::Flags => 6,
            _ => 1 + varint_len(value.cast_unsigned()),
        }
    }

    /// How many bytes a field without a value takes; an event's come on top of its fields.
    pub(super) fn length(&self) -> usize {
        match self.form {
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
    /// A plan for a shape of the block that is read, of which `known` are all.
    pub(super) fn new(shape: &[u32], known: &SpanShapes) -> Option<RowCopyPlan> {
        let step =
            |from: &u32| Some(FieldCopyStep::new(*from, known.fields().get(*from as usize)?));
        let steps: Box<[FieldCopyStep]> = shape.iter().map(step).collect::<Option<_>>()?;
        let count = |forms: &[FieldEncoding]| {
            steps.iter().filter(|step| forms.contains(&step.form)).count()
        };
        let parents = count(&[FieldEncoding::Parent, FieldEncoding::ParentElsewhere]);
        Some(RowCopyPlan {
            shape: NONE,
            is_plain: is_plain(&steps, known),
            has_name: count(&[FieldEncoding::Name]) > 0,
            is_root: parents == 0,
            has_parent: count(&[FieldEncoding::Parent]) > 0,
            steps,
        })
    }

    /// Gives the shape its place in the block that is written; `None` if that has no room for it.
    pub(super) fn register_shape(
        &mut self,
        known: &SpanShapes,
        shapes: &mut SpanShapesBuilder,
        terms: &mut TermStore,
    ) -> Option<()> {
        let (mut before, mut ordinals) = (0, Vec::with_capacity(self.steps.len()));
        for step in &mut self.steps {
            let field = known.fields().get(step.from as usize)?;
            before = shapes.field(before, field.form, field.in_event, &field.name)?;
            step.register_field(field, before, terms);
            ordinals.push(before);
        }
        self.shape = shapes.shape(&ordinals)?;
        Some(())
    }
}

/// Whether fields hold all that is indexed, apart from what raw ones say: keys are text, each
/// stands where its kind does, and nothing is there twice of which only one counts.
fn is_plain(steps: &[FieldCopyStep], known: &SpanShapes) -> bool {
    let single = |step: &FieldCopyStep| match step.form {
        FieldEncoding::Name => Some(0),
        FieldEncoding::Status | FieldEncoding::StatusMessage => Some(1),
        FieldEncoding::Parent | FieldEncoding::ParentElsewhere => Some(2),
        FieldEncoding::EventName => Some(3),
        FieldEncoding::TraceState => Some(4),
        _ => None,
    };
    let mut counts = [0; 5];
    let mut inside = false;
    for step in steps {
        let name = known.fields().get(step.from as usize).map_or(&[][..], |field| &field.name);
        if step.form == FieldEncoding::Event {
            counts[3] = 0;
            inside = true;
        }
        let of_event = matches!(step.form, FieldEncoding::EventName | FieldEncoding::EventTime);
        let of_span = matches!(step.form, FieldEncoding::Name | FieldEncoding::StatusMessage);
        if !is_utf8(name) || step.in_event != inside || (of_event && !inside) || (of_span && inside)
        {
            return false;
        }
        inside &= step.form != FieldEncoding::EventEnd;
        if let Some(at) = single(step) {
            counts[at] += 1;
            if counts[at] > 1 {
                return false;
            }
        }
    }
    true
}
