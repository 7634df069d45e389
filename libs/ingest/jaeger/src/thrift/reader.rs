//! Reads Thrift's binary and compact protocols from a slice.
//!
//! The crate `thrift` allocates every string, at the length that the message announces. This
//! reader borrows them instead.

use clew_model::wire::{ProtobufReader, unzigzag};

use crate::JaegerError;

/// How deeply values of unknown fields may be nested.
const DEPTH_MAX: usize = 16;

/// The first byte of a message in the compact protocol.
const COMPACT_PROTOCOL_ID: u8 = 0x82;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ThriftProtocol {
    Binary,
    Compact,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ThriftType {
    Bool,
    /// A boolean field of the compact protocol, whose value is in its header.
    InlineBool(bool),
    Byte,
    I16,
    I32,
    I64,
    Double,
    Binary,
    Struct,
    Map,
    /// A list or a set.
    List,
    Uuid,
}

#[derive(Debug, Clone)]
pub(super) struct ThriftReader<'a> {
    rest: &'a [u8],
    protocol: ThriftProtocol,
}

impl<'a> ThriftReader<'a> {
    pub(super) fn new(bytes: &'a [u8], protocol: ThriftProtocol) -> ThriftReader<'a> {
        ThriftReader { rest: bytes, protocol }
    }

    /// Reads the header of a call in either protocol. Returns the name of the method, and a reader
    /// at its arguments.
    pub(super) fn open_call(bytes: &'a [u8]) -> Result<(&'a [u8], ThriftReader<'a>), JaegerError> {
        let mut reader = ThriftReader::new(bytes, ThriftProtocol::Binary);
        let method = match bytes {
            [COMPACT_PROTOCOL_ID, ..] => {
                reader.protocol = ThriftProtocol::Compact;
                reader.take(2)?;
                reader.read_varint()?;
                reader.read_binary()?
            }
            [0x80, 1, ..] => {
                reader.take(4)?;
                let method = reader.read_binary()?;
                reader.take(4)?;
                method
            }
            // The binary protocol without a version: the name, the type and the sequence number.
            [0, ..] => {
                let method = reader.read_binary()?;
                reader.take(5)?;
                method
            }
            _ => return Err(JaegerError::malformed("it is not a Thrift call")),
        };
        Ok((method, reader))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Calls `read_field` with the ID and the type of each field, to read or skip its value.
    pub(super) fn read_struct(
        &mut self,
        mut read_field: impl FnMut(&mut Self, i64, ThriftType) -> Result<(), JaegerError>,
    ) -> Result<(), JaegerError> {
        let mut id = 0i64;
        loop {
            let [header] = self.take_array()?;
            if header == 0 {
                return Ok(());
            }
            let field_type = match (self.protocol, header & 0xf) {
                (ThriftProtocol::Binary, _) => self.parse_type(header)?,
                (ThriftProtocol::Compact, code @ (1 | 2)) => ThriftType::InlineBool(code == 1),
                (ThriftProtocol::Compact, code) => self.parse_type(code)?,
            };
            id = match (self.protocol, header >> 4) {
                (ThriftProtocol::Compact, delta @ 1..) => id.saturating_add(delta.into()),
                _ => self.read_integer(ThriftType::I16)?,
            };
            read_field(self, id, field_type)?;
        }
    }

    /// Calls `read_element` for each element of a list of structs.
    pub(super) fn read_struct_list(
        &mut self,
        mut read_element: impl FnMut(&mut Self) -> Result<(), JaegerError>,
    ) -> Result<(), JaegerError> {
        let (code, length) = self.read_list_header()?;
        if length > 0 && self.parse_type(code)? != ThriftType::Struct {
            return Err(JaegerError::malformed("a list has elements of the wrong type"));
        }
        (0..length).try_for_each(|_| read_element(self))
    }

    /// Reads an `I16`, `I32` or `I64`.
    pub(super) fn read_integer(&mut self, width: ThriftType) -> Result<i64, JaegerError> {
        Ok(match (self.protocol, width) {
            (ThriftProtocol::Compact, _) => unzigzag(self.read_varint()?),
            (_, ThriftType::I16) => i16::from_be_bytes(self.take_array()?).into(),
            (_, ThriftType::I32) => i32::from_be_bytes(self.take_array()?).into(),
            _ => i64::from_be_bytes(self.take_array()?),
        })
    }

    pub(super) fn read_bool(&mut self) -> Result<bool, JaegerError> {
        Ok(self.take_array()? == [1])
    }

    pub(super) fn read_double(&mut self) -> Result<f64, JaegerError> {
        let bytes = self.take_array()?;
        Ok(match self.protocol {
            ThriftProtocol::Binary => f64::from_be_bytes(bytes),
            ThriftProtocol::Compact => f64::from_le_bytes(bytes),
        })
    }

    pub(super) fn read_binary(&mut self) -> Result<&'a [u8], JaegerError> {
        let length = self.read_length()?;
        self.take(length)
    }

    pub(super) fn skip(&mut self, value_type: ThriftType) -> Result<(), JaegerError> {
        self.skip_nested(value_type, 0)
    }

    fn skip_nested(&mut self, value_type: ThriftType, depth: usize) -> Result<(), JaegerError> {
        if depth > DEPTH_MAX {
            return Err(JaegerError::malformed("values are nested too deeply"));
        }
        match value_type {
            ThriftType::InlineBool(_) => Ok(()),
            ThriftType::Bool | ThriftType::Byte => self.take(1).map(drop),
            ThriftType::I16 | ThriftType::I32 | ThriftType::I64 => {
                self.read_integer(value_type).map(drop)
            }
            ThriftType::Double => self.take(8).map(drop),
            ThriftType::Uuid => self.take(16).map(drop),
            ThriftType::Binary => self.read_binary().map(drop),
            ThriftType::Struct => {
                self.read_struct(|reader, _, field_type| reader.skip_nested(field_type, depth + 1))
            }
            ThriftType::List => {
                let (code, length) = self.read_list_header()?;
                (0..length).try_for_each(|_| self.skip_nested(self.parse_type(code)?, depth + 1))
            }
            ThriftType::Map => {
                let ([key, value], length) = self.read_map_header()?;
                (0..length).try_for_each(|_| {
                    self.skip_nested(self.parse_type(key)?, depth + 1)?;
                    self.skip_nested(self.parse_type(value)?, depth + 1)
                })
            }
        }
    }

    /// The code of the elements' type, and their number.
    fn read_list_header(&mut self) -> Result<(u8, usize), JaegerError> {
        let [header] = self.take_array()?;
        Ok(match (self.protocol, header >> 4) {
            (ThriftProtocol::Binary, _) => (header, self.read_length()?),
            (ThriftProtocol::Compact, 0xf) => (header & 0xf, self.read_length()?),
            (ThriftProtocol::Compact, length) => (header & 0xf, length.into()),
        })
    }

    /// The codes of the types of keys and values, and the number of entries.
    fn read_map_header(&mut self) -> Result<([u8; 2], usize), JaegerError> {
        if self.protocol == ThriftProtocol::Binary {
            return Ok((self.take_array()?, self.read_length()?));
        }
        let length = self.read_length()?;
        let [codes] = if length == 0 { [0] } else { self.take_array()? };
        Ok(([codes >> 4, codes & 0xf], length))
    }

    /// A number of bytes or elements. Every element takes at least one byte.
    fn read_length(&mut self) -> Result<usize, JaegerError> {
        let length = match self.protocol {
            ThriftProtocol::Binary => u32::from_be_bytes(self.take_array()?).into(),
            ThriftProtocol::Compact => self.read_varint()?,
        };
        usize::try_from(length).ok().filter(|length| *length <= self.rest.len()).ok_or_else(|| {
            JaegerError::malformed(format_args!("the length {length} exceeds the message"))
        })
    }

    fn parse_type(&self, code: u8) -> Result<ThriftType, JaegerError> {
        use ThriftProtocol::{Binary, Compact};
        Ok(match (self.protocol, code) {
            (Binary, 2) | (Compact, 1 | 2) => ThriftType::Bool,
            (_, 3) => ThriftType::Byte,
            (Binary, 6) | (Compact, 4) => ThriftType::I16,
            (Binary, 8) | (Compact, 5) => ThriftType::I32,
            (Binary, 10) | (Compact, 6) => ThriftType::I64,
            (Binary, 4) | (Compact, 7) => ThriftType::Double,
            (Binary, 11) | (Compact, 8) => ThriftType::Binary,
            (_, 12) => ThriftType::Struct,
            (Binary, 13) | (Compact, 11) => ThriftType::Map,
            (Binary, 14 | 15) | (Compact, 9 | 10) => ThriftType::List,
            (Binary, 16) | (Compact, 13) => ThriftType::Uuid,
            _ => return Err(JaegerError::malformed(format_args!("unknown Thrift type {code}"))),
        })
    }

    /// The compact protocol has the varints of protobuf.
    fn read_varint(&mut self) -> Result<u64, JaegerError> {
        let mut reader = ProtobufReader::new(self.rest);
        let value = reader.varint()?;
        self.rest = reader.rest();
        Ok(value)
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], JaegerError> {
        self.rest.split_off(..length).ok_or_else(|| JaegerError::malformed("it is truncated"))
    }

    fn take_array<const N: usize>(&mut self) -> Result<[u8; N], JaegerError> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N)?);
        Ok(array)
    }
}
