//! The protobuf wire format, read without copying and written without message structs.
//!
//! Source: the protobuf encoding specification (varints, tags, length-delimited fields). Groups
//! (wire types 3 and 4) are refused: OTLP has none.

use crate::byte_reader::{ByteReader, DecodeContext};

/// Bytes that are not a protobuf message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The message ends inside a field.
    #[error("the message ends in the middle of a field")]
    Truncated,
    /// A varint of more than ten bytes.
    #[error("a varint is longer than ten bytes")]
    VarintTooLong,
    /// A field number of zero or a wire type that does not exist.
    #[error("a field has an invalid tag")]
    BadTag,
    /// A known field has the wrong wire type.
    #[error("field {0} has the wrong wire type")]
    WrongType(u32),
    /// A string field that is not UTF-8.
    #[error("field {0} is not valid UTF-8")]
    NotUtf8(u32),
    /// Messages nested deeper than the limit.
    #[error("messages are nested too deeply")]
    TooDeep,
}

impl From<WireError> for std::io::Error {
    fn from(error: WireError) -> std::io::Error {
        std::io::Error::new(std::io::ErrorKind::InvalidData, error)
    }
}

/// The value of one field.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum WireValue<'a> {
    /// Wire type 0.
    Varint(u64),
    /// Wire type 1.
    Fixed64(u64),
    /// Wire type 2.
    Bytes(&'a [u8]),
    /// Wire type 5.
    Fixed32(u32),
}

/// One field of a message.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ProtobufField<'a> {
    pub number: u32,
    pub value: WireValue<'a>,
}

impl<'a> ProtobufField<'a> {
    /// The value as bytes.
    ///
    /// # Errors
    /// [`WireError::WrongType`] for any other wire type.
    pub fn bytes(&self) -> Result<&'a [u8], WireError> {
        match self.value {
            WireValue::Bytes(bytes) => Ok(bytes),
            _ => Err(WireError::WrongType(self.number)),
        }
    }

    /// The value as text.
    ///
    /// # Errors
    /// [`WireError`] when it is not a string field or not UTF-8.
    pub fn text(&self) -> Result<&'a str, WireError> {
        std::str::from_utf8(self.bytes()?).map_err(|_| WireError::NotUtf8(self.number))
    }

    /// The value of a varint field.
    ///
    /// # Errors
    /// [`WireError::WrongType`] for any other wire type.
    pub fn varint(&self) -> Result<u64, WireError> {
        match self.value {
            WireValue::Varint(value) => Ok(value),
            _ => Err(WireError::WrongType(self.number)),
        }
    }

    /// The value of a fixed64 field.
    ///
    /// # Errors
    /// [`WireError::WrongType`] for any other wire type.
    pub fn fixed64(&self) -> Result<u64, WireError> {
        match self.value {
            WireValue::Fixed64(value) => Ok(value),
            _ => Err(WireError::WrongType(self.number)),
        }
    }

    /// The value of a fixed32 field.
    ///
    /// # Errors
    /// [`WireError::WrongType`] for any other wire type.
    pub fn fixed32(&self) -> Result<u32, WireError> {
        match self.value {
            WireValue::Fixed32(value) => Ok(value),
            _ => Err(WireError::WrongType(self.number)),
        }
    }
}

/// Reads the fields of one message in order.
#[derive(Debug, Clone, Copy)]
pub struct ProtobufReader<'a> {
    bytes: ByteReader<'a, ProtobufContext>,
}

#[derive(Debug, Clone, Copy)]
struct ProtobufContext;

impl DecodeContext for ProtobufContext {
    type Error = WireError;

    #[inline]
    fn truncated(self) -> WireError {
        WireError::Truncated
    }

    /// An overlong varint is the only corruption that this reader detects.
    #[inline]
    fn corrupt(self, _: &'static str) -> WireError {
        WireError::VarintTooLong
    }
}

impl<'a> ProtobufReader<'a> {
    #[inline]
    pub fn new(bytes: &'a [u8]) -> ProtobufReader<'a> {
        ProtobufReader { bytes: ByteReader::new(ProtobufContext, bytes) }
    }

    /// The unread bytes. Comparing them before and after a field gives its raw bytes.
    pub const fn rest(&self) -> &'a [u8] {
        self.bytes.rest()
    }

    /// The next field, or `None` at the end of the message.
    ///
    /// # Errors
    /// [`WireError`] when the bytes are not a valid field; the position is then unspecified.
    #[inline(always)]
    pub fn next_field(&mut self) -> Result<Option<ProtobufField<'a>>, WireError> {
        if self.bytes.rest().is_empty() {
            return Ok(None);
        }
        // Most fields are short and length-delimited.
        if let [tag @ 8..0x80, length @ ..0x80, rest @ ..] = self.bytes.rest()
            && *tag & 7 == 2
            && let Some((content, rest)) = rest.split_at_checked(usize::from(*length))
        {
            *self = ProtobufReader::new(rest);
            let (number, value) = (u32::from(*tag >> 3), WireValue::Bytes(content));
            return Ok(Some(ProtobufField { number, value }));
        }
        let tag = self.varint()?;
        let number = u32::try_from(tag >> 3).map_err(|_| WireError::BadTag)?;
        if number == 0 {
            return Err(WireError::BadTag);
        }
        let value = match tag & 7 {
            0 => WireValue::Varint(self.varint()?),
            1 => WireValue::Fixed64(u64::from_le_bytes(self.bytes.array()?)),
            2 => {
                let length = usize::try_from(self.varint()?).map_err(|_| WireError::Truncated)?;
                WireValue::Bytes(self.bytes.take(length)?)
            }
            5 => WireValue::Fixed32(u32::from_le_bytes(self.bytes.array()?)),
            _ => return Err(WireError::BadTag),
        };
        Ok(Some(ProtobufField { number, value }))
    }

    /// Reads a number without a tag, as in a packed field.
    ///
    /// # Errors
    /// It is cut off, or too long.
    #[inline]
    pub fn varint(&mut self) -> Result<u64, WireError> {
        self.bytes.varint()
    }
}

impl<'a> Iterator for ProtobufReader<'a> {
    type Item = Result<ProtobufField<'a>, WireError>;

    /// As [`ProtobufReader::next_field`]; after an error the iterator ends.
    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        let item = self.next_field().transpose();
        if matches!(item, Some(Err(_))) {
            *self = ProtobufReader::new(&[]);
        }
        item
    }
}

/// Appends `value` as a varint.
#[inline]
pub fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push((value & 0x7f) as u8 | 0x80);
        value >>= 7;
    }
    out.push((value & 0x7f) as u8);
}

/// Maps small positive and negative numbers to small varints.
#[inline]
pub const fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

/// The inverse of [`zigzag`].
#[inline]
pub const fn unzigzag(coded: u64) -> i64 {
    (coded >> 1).cast_signed() ^ -((coded & 1).cast_signed())
}

/// How many bytes [`put_varint`] writes for `value`.
#[inline]
pub const fn varint_len(value: u64) -> usize {
    let bits = 64 - (value | 1).leading_zeros() as usize;
    bits.div_ceil(7)
}

/// Appends a varint field; zero is written too.
#[inline]
pub fn put_varint_field(out: &mut Vec<u8>, number: u32, value: u64) {
    put_varint(out, u64::from(number) << 3);
    put_varint(out, value);
}

/// Appends a fixed64 field.
#[inline]
pub fn put_fixed64_field(out: &mut Vec<u8>, number: u32, value: u64) {
    put_varint(out, u64::from(number) << 3 | 1);
    out.extend_from_slice(&value.to_le_bytes());
}

/// Appends a fixed32 field.
#[inline]
pub fn put_fixed32_field(out: &mut Vec<u8>, number: u32, value: u32) {
    put_varint(out, u64::from(number) << 3 | 5);
    out.extend_from_slice(&value.to_le_bytes());
}

/// Appends a length-delimited field.
#[inline]
pub fn put_bytes_field(out: &mut Vec<u8>, number: u32, bytes: &[u8]) {
    put_len_header(out, number, bytes.len());
    out.extend_from_slice(bytes);
}

/// Like [`put_bytes_field`], but leaves out the default value, as protobuf does.
#[inline]
pub(crate) fn put_unless_empty(out: &mut Vec<u8>, number: u32, bytes: &[u8]) {
    if !bytes.is_empty() {
        put_bytes_field(out, number, bytes);
    }
}

/// An encoded field of bytes, text or a message.
#[cfg(test)]
pub(crate) fn bytes_field(number: u32, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_bytes_field(&mut out, number, bytes);
    out
}

/// Appends the tag and length of a length-delimited field whose content follows.
#[inline]
pub fn put_len_header(out: &mut Vec<u8>, number: u32, length: usize) {
    put_varint(out, u64::from(number) << 3 | 2);
    put_varint(out, length as u64);
}

/// Begins a length-delimited field whose length is not known yet; gives where its content starts,
/// for [`end_message`].
#[inline]
pub fn begin_message(out: &mut Vec<u8>, number: u32) -> usize {
    put_varint(out, u64::from(number) << 3 | 2);
    // Most messages are short enough for a length of one byte.
    out.push(0);
    out.len()
}

/// Ends a field of [`begin_message`]: writes its length, and moves the content by the few bytes
/// that this takes. There are no buffers for nested messages, and nesting is bounded.
pub fn end_message(out: &mut Vec<u8>, start: usize) {
    let end = out.len();
    let mut rest = (end - start) as u64;
    let extra = varint_len(rest) - 1;
    if extra > 0 {
        out.resize(end + extra, 0);
        out.copy_within(start..end, start + extra);
    }
    for byte in &mut out[start - 1..start + extra] {
        *byte = (rest & 0x7f) as u8 | 0x80;
        rest >>= 7;
    }
    out[start + extra - 1] &= 0x7f;
}

/// How many bytes a length-delimited field of `length` content bytes takes.
#[inline]
pub const fn bytes_field_len(number: u32, length: usize) -> usize {
    varint_len((number as u64) << 3 | 2) + varint_len(length as u64) + length
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn varints_round_trip(value: u64) {
            let mut bytes = Vec::new();
            put_varint(&mut bytes, value);
            prop_assert_eq!(bytes.len(), varint_len(value));
            let mut reader = ProtobufReader::new(&bytes);
            prop_assert_eq!(reader.varint(), Ok(value));
            prop_assert!(reader.rest().is_empty());
        }

        #[test]
        fn any_bytes_end_without_panic(bytes: Vec<u8>) {
            let fields = ProtobufReader::new(&bytes).count();
            prop_assert!(fields <= bytes.len());
        }
    }

    #[test]
    fn fields_come_back_as_written() {
        let mut bytes = Vec::new();
        put_varint_field(&mut bytes, 1, 300);
        put_fixed64_field(&mut bytes, 2, 7);
        put_bytes_field(&mut bytes, 3, b"abc");
        put_fixed32_field(&mut bytes, 100, 9);
        let fields: Vec<_> = ProtobufReader::new(&bytes).map(|f| f.unwrap()).collect();
        assert_eq!(fields[0], ProtobufField { number: 1, value: WireValue::Varint(300) });
        assert_eq!(fields[1], ProtobufField { number: 2, value: WireValue::Fixed64(7) });
        assert_eq!(fields[2], ProtobufField { number: 3, value: WireValue::Bytes(b"abc") });
        assert_eq!(fields[3], ProtobufField { number: 100, value: WireValue::Fixed32(9) });
    }

    #[test]
    fn a_message_of_unknown_length_is_as_one_of_known_length() {
        for length in [0, 1, 127, 128, 20_000, 3_000_000] {
            let content = vec![7; length];
            let (mut expected, mut out) = (Vec::new(), b"before".to_vec());
            put_bytes_field(&mut expected, 2_000, &content);
            let start = begin_message(&mut out, 2_000);
            out.extend_from_slice(&content);
            end_message(&mut out, start);
            assert_eq!(out.strip_prefix(b"before").unwrap(), expected);
        }
    }

    #[test]
    fn damaged_messages_are_errors() {
        assert_eq!(ProtobufReader::new(&[0x0a, 5, 1]).next_field(), Err(WireError::Truncated));
        assert_eq!(ProtobufReader::new(&[0x08]).next_field(), Err(WireError::Truncated));
        assert_eq!(ProtobufReader::new(&[0x08, 0x80]).next_field(), Err(WireError::Truncated));
        assert_eq!(ProtobufReader::new(&[0xff; 11]).next_field(), Err(WireError::VarintTooLong));
        assert_eq!(ProtobufReader::new(&[0x0b]).next_field(), Err(WireError::BadTag));
        assert_eq!(ProtobufReader::new(&[0x00, 0]).next_field(), Err(WireError::BadTag));
    }
}
