//! Shapes: which fields a span has and in which order. Spans of one operation share a shape, so a
//! block keeps each shape once and a page stores little more of a span than its values.
//!
//! Stored form (the shapes section): number of fields (varint); per field its form (1 byte),
//! whether it is inside an event (1 byte), its name (length and bytes); number of shapes (varint);
//! per shape the number of its fields and their ordinals (varints).

use std::sync::OnceLock;

use clew_model::otlp::view::is_utf8;
use clew_model::wire::put_varint;
use hashbrown::HashTable;

use crate::encoding::codec::{SectionReader, put_bytes, to_u32};
use crate::encoding::compare::bytes_equal;
use crate::encoding::hash::table_hash;
use crate::error::BlockError;
use crate::term::extract::weight_key;
use crate::term::store::{KeyOrdinal, TermStore};
use crate::term::{KeyScope, TermBytes, code, encode_float, encode_int, intrinsic};

const SECTION: &str = "shapes";

/// The maximum number of fields in a block. Further fields are stored as raw bytes.
const FIELDS_MAX: usize = 1 << 16;
/// The maximum number of shapes in a block. Spans with further shapes are stored as raw bytes.
const SHAPES_MAX: usize = 1 << 16;
/// The maximum total length of all shapes.
const STEPS_MAX: usize = 1 << 20;

/// How a field of a span is converted to and from a column value. The discriminants are part of the
/// block format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum FieldEncoding {
    /// Any bytes, as they are.
    Raw = 0,
    /// The trace's ID.
    TraceId = 1,
    /// The row's span ID.
    SpanId = 2,
    /// The span ID of the parent's row.
    Parent = 3,
    /// A parent's ID that no row of the page has.
    ParentElsewhere = 4,
    /// The span's name.
    Name = 5,
    /// The row's kind.
    Kind = 6,
    /// The row's start.
    Start = 7,
    /// The row's start plus its duration.
    End = 8,
    /// An end before the start.
    EarlyEnd = 9,
    /// The row's status code.
    Status = 10,
    /// A message and the row's status code.
    StatusMessage = 11,
    /// The W3C trace state.
    TraceState = 12,
    /// How many attributes were dropped.
    DroppedAttributes = 13,
    /// How many events were dropped.
    DroppedEvents = 14,
    /// How many links were dropped.
    DroppedLinks = 15,
    /// The W3C flags.
    Flags = 16,
    /// An attribute with text.
    Text = 17,
    /// An attribute with an integer.
    Int = 18,
    /// An attribute that is true.
    True = 19,
    /// An attribute that is false.
    False = 20,
    /// An attribute with a double, by its bits.
    Double = 21,
    /// An attribute with another value, as an encoded `AnyValue`.
    Other = 22,
    /// An event begins; the fields up to [`FieldEncoding::EventEnd`] are its own.
    Event = 23,
    /// When the event happened, from the span's start.
    EventTime = 24,
    /// The event's name.
    EventName = 25,
    /// The event ends.
    EventEnd = 26,
}

/// The type of the column that stores a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ColumnType {
    /// No column: the shape or the row's fixed columns determine the value.
    Empty,
    /// Byte strings.
    Bytes,
    /// 64-bit numbers.
    Ints,
}

impl FieldEncoding {
    const ALL: [FieldEncoding; 27] = [
        FieldEncoding::Raw,
        FieldEncoding::TraceId,
        FieldEncoding::SpanId,
        FieldEncoding::Parent,
        FieldEncoding::ParentElsewhere,
        FieldEncoding::Name,
        FieldEncoding::Kind,
        FieldEncoding::Start,
        FieldEncoding::End,
        FieldEncoding::EarlyEnd,
        FieldEncoding::Status,
        FieldEncoding::StatusMessage,
        FieldEncoding::TraceState,
        FieldEncoding::DroppedAttributes,
        FieldEncoding::DroppedEvents,
        FieldEncoding::DroppedLinks,
        FieldEncoding::Flags,
        FieldEncoding::Text,
        FieldEncoding::Int,
        FieldEncoding::True,
        FieldEncoding::False,
        FieldEncoding::Double,
        FieldEncoding::Other,
        FieldEncoding::Event,
        FieldEncoding::EventTime,
        FieldEncoding::EventName,
        FieldEncoding::EventEnd,
    ];

    pub(crate) fn from_code(code: u8) -> Option<FieldEncoding> {
        FieldEncoding::ALL.get(usize::from(code)).copied()
    }

    pub(crate) const fn is_attribute(self) -> bool {
        use FieldEncoding::{Double, False, Int, Other, Text, True};
        matches!(self, Text | Int | Double | True | False | Other)
    }

    /// The term for a number in the column of an attribute.
    #[inline]
    pub(crate) fn number_term(self, number: i64) -> (u8, TermBytes<'static>) {
        match self {
            FieldEncoding::Double => {
                (code::FLOAT, TermBytes::Word(encode_float(f64::from_bits(number.cast_unsigned()))))
            }
            _ => (code::INT, TermBytes::Word(encode_int(number))),
        }
    }

    /// What its column holds.
    pub(crate) const fn column_type(self) -> ColumnType {
        match self {
            FieldEncoding::TraceId
            | FieldEncoding::SpanId
            | FieldEncoding::Parent
            | FieldEncoding::Kind
            | FieldEncoding::Start
            | FieldEncoding::End
            | FieldEncoding::Status
            | FieldEncoding::True
            | FieldEncoding::False
            | FieldEncoding::Event
            | FieldEncoding::EventEnd => ColumnType::Empty,
            FieldEncoding::Raw
            | FieldEncoding::Name
            | FieldEncoding::StatusMessage
            | FieldEncoding::TraceState
            | FieldEncoding::Text
            | FieldEncoding::Other
            | FieldEncoding::EventName => ColumnType::Bytes,
            FieldEncoding::ParentElsewhere
            | FieldEncoding::EarlyEnd
            | FieldEncoding::DroppedAttributes
            | FieldEncoding::DroppedEvents
            | FieldEncoding::DroppedLinks
            | FieldEncoding::Flags
            | FieldEncoding::Int
            | FieldEncoding::Double
            | FieldEncoding::EventTime => ColumnType::Ints,
        }
    }
}

/// A field in a shape. Attributes are identified by name and encoding, other fields by encoding
/// alone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ShapeField {
    pub(crate) encoding: FieldEncoding,
    pub(crate) in_event: bool,
    /// The attribute's key; empty for other forms.
    pub(crate) name: Box<[u8]>,
}

impl ShapeField {
    /// The key under which its values are indexed, if they are.
    pub(crate) fn intern_key(&self, terms: &mut TermStore) -> Option<KeyOrdinal> {
        let scope = if self.in_event { KeyScope::Event } else { KeyScope::Span };
        match self.encoding {
            FieldEncoding::Name => Some(intrinsic::NAME),
            FieldEncoding::StatusMessage => Some(intrinsic::STATUS_MESSAGE),
            FieldEncoding::EventName => Some(intrinsic::EVENT_NAME),
            FieldEncoding::TraceState => Some(weight_key(terms)),
            encoding => encoding.is_attribute().then(|| terms.intern_key(scope, &self.name)),
        }
    }

    #[inline(always)]
    fn matches_definition(&self, encoding: FieldEncoding, in_event: bool, name: &[u8]) -> bool {
        self.encoding == encoding && self.in_event == in_event && bytes_equal(&self.name, name)
    }
}

/// The fields and shapes of a block.
#[derive(Debug, Clone, Default)]
pub(crate) struct SpanShapes {
    fields: Vec<ShapeField>,
    shapes: Vec<Box<[u32]>>,
    /// For all shapes, the fields that have a value, and where those of each shape begin. Most queries
    /// read no page, and do not need them.
    value_fields: OnceLock<(Vec<u32>, Vec<u32>)>,
}

impl SpanShapes {
    /// Reads the raw section.
    pub(crate) fn parse(raw: &[u8]) -> Result<SpanShapes, BlockError> {
        let mut reader = SectionReader::new(SECTION, raw);
        let count = reader.count(3)?;
        let mut fields = Vec::with_capacity(count);
        for _ in 0..count {
            let encoding = FieldEncoding::from_code(reader.u8()?);
            let encoding = encoding.ok_or_else(|| reader.corrupt("a form is unknown"))?;
            let in_event = reader.u8()? != 0;
            fields.push(ShapeField { encoding, in_event, name: reader.bytes()?.into() });
        }
        let count = reader.count(1)?;
        let mut shapes = Vec::with_capacity(count);
        for _ in 0..count {
            let length = reader.count(1)?;
            let mut steps = Vec::with_capacity(length);
            for _ in 0..length {
                let field = reader.varint_u32()?;
                if field as usize >= fields.len() {
                    return Err(reader.corrupt("a field is missing"));
                }
                steps.push(field);
            }
            shapes.push(steps.into_boxed_slice());
        }
        reader.finish()?;
        Ok(SpanShapes { fields, shapes, value_fields: OnceLock::new() })
    }

    /// Writes the raw section.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint(&mut out, self.fields.len() as u64);
        for field in &self.fields {
            out.push(field.encoding as u8);
            out.push(u8::from(field.in_event));
            put_bytes(&mut out, &field.name);
        }
        put_varint(&mut out, self.shapes.len() as u64);
        for shape in &self.shapes {
            put_varint(&mut out, shape.len() as u64);
            shape.iter().for_each(|field| put_varint(&mut out, u64::from(*field)));
        }
        out
    }

    /// All fields; the position is the ordinal.
    pub(crate) fn fields(&self) -> &[ShapeField] {
        &self.fields
    }

    /// The fields of a shape, in order.
    pub(crate) fn shape(&self, ordinal: u32) -> Option<&[u32]> {
        self.shapes.get(ordinal as usize).map(|shape| &**shape)
    }

    /// Those fields of a shape that have a value, or none if there is no such shape. The shapes of the
    /// block must be complete.
    #[inline]
    pub(super) fn value_fields(&self, ordinal: u32) -> &[u32] {
        let (fields, starts) = self.value_fields.get_or_init(|| {
            let has_value =
                |at: &&u32| self.fields[**at as usize].encoding.column_type() != ColumnType::Empty;
            let (mut fields, mut starts) = (Vec::new(), vec![0]);
            for shape in &self.shapes {
                fields.extend(shape.iter().filter(has_value));
                starts.push(to_u32(fields.len()));
            }
            (fields, starts)
        });
        match starts.get(ordinal as usize..) {
            Some([start, end, ..]) => &fields[*start as usize..*end as usize],
            _ => &[],
        }
    }

    /// Whether spans of this shape can be indexed without assembling them. This requires UTF-8 keys,
    /// event fields only inside events, span fields only outside, and no repeated singular field. The
    /// caller has to check raw fields.
    pub(crate) fn is_plain(&self, steps: &[u32]) -> bool {
        let single = |encoding| match encoding {
            FieldEncoding::Name => Some(0),
            FieldEncoding::Status | FieldEncoding::StatusMessage => Some(1),
            FieldEncoding::Parent | FieldEncoding::ParentElsewhere => Some(2),
            FieldEncoding::EventName => Some(3),
            FieldEncoding::TraceState => Some(4),
            _ => None,
        };
        let mut seen = [false; 5];
        let mut event_keys = std::collections::BTreeSet::new();
        let mut inside = false;
        for step in steps {
            let Some(ShapeField { encoding, in_event, name }) = self.fields.get(*step as usize)
            else {
                return false;
            };
            if *encoding == FieldEncoding::Event {
                seen[3] = false;
                event_keys.clear();
                inside = true;
            }
            let is_misplaced = match encoding {
                FieldEncoding::EventName | FieldEncoding::EventTime => !inside,
                FieldEncoding::Name | FieldEncoding::StatusMessage => inside,
                _ => false,
            };
            let is_repeated = single(*encoding)
                .is_some_and(|at: usize| std::mem::replace(&mut seen[at], true))
                || (inside && encoding.is_attribute() && !event_keys.insert(name));
            if !is_utf8(name) || *in_event != inside || is_misplaced || is_repeated {
                return false;
            }
            inside &= *encoding != FieldEncoding::EventEnd;
        }
        true
    }

    /// The ordinal of the field with the times of events, if any span has one.
    pub(crate) fn event_time_field(&self) -> Option<u32> {
        self.attribute(FieldEncoding::EventTime, true, &[])
    }

    /// The ordinal of an attribute's field, if any span has it.
    pub(crate) fn attribute(
        &self,
        encoding: FieldEncoding,
        in_event: bool,
        name: &[u8],
    ) -> Option<u32> {
        self.fields
            .iter()
            .position(|field| field.matches_definition(encoding, in_event, name))
            .map(to_u32)
    }
}

/// Collects the fields and shapes of a block, each once.
#[derive(Debug)]
pub(crate) struct SpanShapesBuilder {
    seed: u64,
    shapes: SpanShapes,
    field_index: HashTable<(u64, u32)>,
    /// For each field, its most recent successor. Senders tend to repeat the order of fields.
    successors: Vec<u32>,
    shape_index: HashTable<(u64, u32)>,
    steps: usize,
    name_bytes: usize,
}

impl SpanShapesBuilder {
    /// `seed` goes into hash tables only.
    pub(crate) fn new(seed: u64) -> SpanShapesBuilder {
        let mut builder = SpanShapesBuilder {
            seed,
            shapes: SpanShapes::default(),
            field_index: HashTable::new(),
            successors: Vec::new(),
            shape_index: HashTable::new(),
            steps: 0,
            name_bytes: 0,
        };
        // These always exist: raw is the fallback beyond the limits, and an event needs both its
        // start and its end.
        for (encoding, in_event) in [
            (FieldEncoding::Raw, false),
            (FieldEncoding::Event, true),
            (FieldEncoding::EventEnd, true),
        ] {
            builder.find_field(encoding, in_event, &[]);
        }
        builder
    }

    /// Interns a field that follows `before` in the current span. Returns `None` if there are too
    /// many.
    #[inline(always)]
    pub(crate) fn field(
        &mut self,
        before: u32,
        encoding: FieldEncoding,
        in_event: bool,
        name: &[u8],
    ) -> Option<u32> {
        if let Some(&predicted) = self.successors.get(before as usize)
            && self.shapes.fields[predicted as usize].matches_definition(encoding, in_event, name)
        {
            return Some(predicted);
        }
        self.unpredicted_field(before, encoding, in_event, name)
    }

    #[inline(never)]
    fn unpredicted_field(
        &mut self,
        before: u32,
        encoding: FieldEncoding,
        in_event: bool,
        name: &[u8],
    ) -> Option<u32> {
        let field = self.find_field(encoding, in_event, name)?;
        if let Some(follower) = self.successors.get_mut(before as usize) {
            *follower = field;
        }
        Some(field)
    }

    fn find_field(&mut self, encoding: FieldEncoding, in_event: bool, name: &[u8]) -> Option<u32> {
        let salt = (encoding as u64) << 1 | u64::from(in_event);
        let hash = table_hash(self.seed ^ salt.rotate_right(8), name);
        let fields = &self.shapes.fields;
        let existing = self.field_index.find(hash, |(stored_hash, field)| {
            *stored_hash == hash
                && fields[*field as usize].matches_definition(encoding, in_event, name)
        });
        if let Some((_, field)) = existing {
            return Some(*field);
        }
        if fields.len() >= FIELDS_MAX {
            return None;
        }
        let ordinal = to_u32(fields.len());
        self.shapes.fields.push(ShapeField { encoding, in_event, name: name.into() });
        self.name_bytes += name.len();
        self.successors.push(0);
        self.field_index.insert_unique(hash, (hash, ordinal), |(hash, _)| *hash);
        Some(ordinal)
    }

    /// Interns a shape. Returns `None` if there are too many.
    #[inline]
    pub(crate) fn shape(&mut self, steps: &[u32]) -> Option<u32> {
        let mut hash = self.seed;
        for step in steps {
            hash = (hash.rotate_left(5) ^ u64::from(*step)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        }
        let shapes = &self.shapes.shapes;
        let existing = self.shape_index.find(hash, |(stored_hash, shape)| {
            *stored_hash == hash && *shapes[*shape as usize] == *steps
        });
        if let Some((_, shape)) = existing {
            return Some(*shape);
        }
        // One raw field is the shape of all spans whose own shape finds no room, so it always does.
        let is_full = shapes.len() >= SHAPES_MAX || self.steps + steps.len() > STEPS_MAX;
        if is_full && steps != [0] {
            return None;
        }
        let ordinal = to_u32(shapes.len());
        self.steps += steps.len();
        self.shapes.shapes.push(steps.into());
        self.shape_index.insert_unique(hash, (hash, ordinal), |(hash, _)| *hash);
        Some(ordinal)
    }

    pub(crate) fn shapes(&self) -> &SpanShapes {
        &self.shapes
    }

    /// The approximate memory use in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.shapes.fields.capacity() * (size_of::<ShapeField>() + 4)
            + self.shapes.shapes.capacity() * size_of::<Box<[u32]>>()
            + (self.field_index.capacity() + self.shape_index.capacity()) * 17
            + self.name_bytes
            + self.steps * 4
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forms_have_their_numbers() {
        for (code, encoding) in (0u8..).zip(FieldEncoding::ALL) {
            assert_eq!(encoding as u8, code);
        }
        assert_eq!(FieldEncoding::from_code(27), None);
    }

    #[test]
    fn fields_and_shapes_are_kept_once_and_round_trip() {
        let mut builder = SpanShapesBuilder::new(5);
        let name = builder.field(0, FieldEncoding::Name, false, &[]).unwrap();
        let a = builder.field(name, FieldEncoding::Text, false, b"a").unwrap();
        let in_event = builder.field(a, FieldEncoding::Text, true, b"a").unwrap();
        assert_eq!(builder.field(name, FieldEncoding::Text, false, b"a"), Some(a));
        assert_eq!(builder.field(in_event, FieldEncoding::Text, false, b"a"), Some(a));
        assert_ne!(a, in_event);
        let shape = builder.shape(&[name, a]).unwrap();
        let other = builder.shape(&[a, name]).unwrap();
        assert_ne!(shape, other);
        assert_eq!(builder.shape(&[name, a]), Some(shape));
        let read = SpanShapes::parse(&builder.shapes().to_bytes()).unwrap();
        assert_eq!(read.fields(), builder.shapes().fields());
        assert_eq!(read.shape(other), Some(&[a, name][..]));
        assert_eq!(read.attribute(FieldEncoding::Text, true, b"a"), Some(in_event));
        assert_eq!(read.shape(2), None);
    }

    #[test]
    fn a_shape_of_fields_that_are_not_there_is_refused() {
        assert!(SpanShapes::parse(&[1, 5, 0, 0, 1, 1, 1]).is_err());
        assert!(SpanShapes::parse(&[1, 5, 0, 0, 1, 1, 0]).is_ok());
    }
}
