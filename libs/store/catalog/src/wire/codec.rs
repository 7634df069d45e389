//! How fields and messages are written and read.

use clew_model::TenantId;
use clew_model::wire::{self, ProtobufReader, WireError};

use crate::error::CatalogDecodeError;

pub(crate) type Result<T> = std::result::Result<T, CatalogDecodeError>;

/// A type that is encoded as numbered fields.
pub(crate) trait WireMessage: Sized {
    fn write(&self, out: &mut MessageWriter);

    fn read(fields: MessageFields<'_>) -> Result<Self>;
}

/// A type that a field of a message can have.
pub(crate) trait WireField: Sized {
    /// Writes the field, even if it is zero.
    fn put(&self, out: &mut MessageWriter, number: u32);

    /// Reads the value from all occurrences of the field. There may be none.
    fn get(found: MessageFields<'_>) -> Result<Self>;

    /// Whether this is the value of a missing field.
    fn is_zero(&self) -> bool {
        false
    }
}

/// Implements [`WireMessage`] for structs. List the fields in ascending order of their numbers.
/// Fields that are not stored come from the value after `..`.
macro_rules! messages {
    ($($name:ident {
        $($number:literal: $field:ident $(with $with:ident)?),+ $(, ..$rest:expr)? $(,)?
    })+) => {$(
        impl $crate::wire::WireMessage for $name {
            fn write(&self, out: &mut $crate::wire::MessageWriter) {
                $($($with::)?put(out, $number, &self.$field);)+
            }

            fn read(fields: $crate::wire::MessageFields<'_>) -> $crate::wire::Result<Self> {
                Ok($name { $($field: $($with::)?get(fields, $number)?,)+ $(..$rest)? })
            }
        }
    )+};
}
pub(crate) use messages;

/// Writes a field, unless it is zero.
pub(crate) fn put(out: &mut MessageWriter, number: u32, value: &impl WireField) {
    if !value.is_zero() {
        value.put(out, number);
    }
}

pub(crate) fn get<T: WireField>(fields: MessageFields<'_>, number: u32) -> Result<T> {
    T::get(fields.field(number))
}

/// A message whose field 1 is the version of its encoding.
pub(crate) fn encode(version: u32, write: impl FnOnce(&mut MessageWriter)) -> Vec<u8> {
    let mut out = MessageWriter::default();
    put(&mut out, 1, &version);
    write(&mut out);
    out.bytes
}

/// Reads what [`encode`] wrote, if it has the version `known`.
pub(crate) fn decode<T>(
    known: u32,
    bytes: &[u8],
    read: impl FnOnce(MessageFields<'_>) -> Result<T>,
) -> Result<T> {
    MessageFields::parse(bytes, |fields| match get(fields, 1)? {
        0 => Err(CatalogDecodeError::Malformed),
        version if version == known => read(fields),
        version => Err(CatalogDecodeError::Unsupported { version }),
    })
}

/// Refuses a value that the catalog never writes.
pub(crate) fn ensure(is_possible: bool, what: &'static str) -> Result<()> {
    if is_possible { Ok(()) } else { Err(CatalogDecodeError::Inconsistent { what }) }
}

#[derive(Default)]
pub(crate) struct MessageWriter {
    pub(super) bytes: Vec<u8>,
    /// The sorted tenant table, to which blocks refer by index.
    pub(super) tenants: Vec<TenantId>,
}

impl MessageWriter {
    /// Writes a field that holds a message.
    pub(super) fn nested(&mut self, number: u32, write: impl FnOnce(&mut MessageWriter)) {
        let start = wire::begin_message(&mut self.bytes, number);
        write(self);
        wire::end_message(&mut self.bytes, start);
    }
}

/// The fields of a message, or some of them.
#[derive(Clone, Copy)]
pub(crate) struct MessageFields<'a> {
    /// Sorted by number.
    pub(super) all: &'a [wire::ProtobufField<'a>],
    /// The tenant table, to which blocks refer by index.
    pub(super) tenants: &'a [TenantId],
}

impl<'a> MessageFields<'a> {
    pub(super) fn parse<T>(
        bytes: &[u8],
        read: impl FnOnce(MessageFields<'_>) -> Result<T>,
    ) -> Result<T> {
        let whole = wire::ProtobufField { number: 0, value: wire::WireValue::Bytes(bytes) };
        MessageFields { all: &[whole], tenants: &[] }.nested(read)
    }

    /// The occurrences of one field.
    pub(super) fn field(self, number: u32) -> MessageFields<'a> {
        let rest = &self.all[self.all.partition_point(|field| field.number < number)..];
        MessageFields { all: &rest[..rest.partition_point(|field| field.number == number)], ..self }
    }

    /// The elements of a repeated field.
    pub(super) fn occurrences(self) -> impl Iterator<Item = MessageFields<'a>> {
        self.all.chunks(1).map(move |all| MessageFields { all, ..self })
    }

    /// Reads a scalar. Of several occurrences, the last one counts.
    pub(super) fn last<T: Default>(
        self,
        read: fn(&wire::ProtobufField<'a>) -> std::result::Result<T, WireError>,
    ) -> Result<T> {
        Ok(self.all.iter().try_fold(T::default(), |_, field| read(field))?)
    }

    /// Reads a message, which has to be there. Several occurrences are merged.
    pub(super) fn nested<T>(self, read: impl FnOnce(MessageFields<'_>) -> Result<T>) -> Result<T> {
        read(MessageFields { all: &self.contents()?, tenants: self.tenants })
    }

    fn contents(self) -> Result<Vec<wire::ProtobufField<'a>>> {
        ensure(!self.all.is_empty(), "a field is missing")?;
        let mut fields = Vec::with_capacity(16);
        for occurrence in self.all {
            for field in ProtobufReader::new(occurrence.bytes()?) {
                fields.push(field?);
            }
        }
        fields.sort_by_key(|field| field.number);
        Ok(fields)
    }
}

impl<M: WireMessage> WireField for M {
    fn put(&self, out: &mut MessageWriter, number: u32) {
        out.nested(number, |out| self.write(out));
    }

    fn get(found: MessageFields<'_>) -> Result<M> {
        found.nested(M::read)
    }
}

impl<T: WireField> WireField for Option<T> {
    fn put(&self, out: &mut MessageWriter, number: u32) {
        self.iter().for_each(|value| value.put(out, number));
    }

    fn get(found: MessageFields<'_>) -> Result<Self> {
        (!found.all.is_empty()).then(|| T::get(found)).transpose()
    }
}

impl<T: WireField> WireField for Vec<T> {
    fn put(&self, out: &mut MessageWriter, number: u32) {
        self.iter().for_each(|value| value.put(out, number));
    }

    fn get(found: MessageFields<'_>) -> Result<Self> {
        found.occurrences().map(T::get).collect()
    }
}

impl<A: WireField, B: WireField> WireMessage for (A, B) {
    fn write(&self, out: &mut MessageWriter) {
        put(out, 1, &self.0);
        put(out, 2, &self.1);
    }

    fn read(fields: MessageFields<'_>) -> Result<Self> {
        Ok((get(fields, 1)?, get(fields, 2)?))
    }
}

impl<A: WireField, B: WireField, C: WireField> WireMessage for (A, B, C) {
    fn write(&self, out: &mut MessageWriter) {
        put(out, 1, &self.0);
        put(out, 2, &self.1);
        put(out, 3, &self.2);
    }

    fn read(fields: MessageFields<'_>) -> Result<Self> {
        Ok((get(fields, 1)?, get(fields, 2)?, get(fields, 3)?))
    }
}
