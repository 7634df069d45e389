//! Typed batches: the form in which spans travel from a distributor through the log to the head.
//!
//! A sender keeps a [`TypeTable`] of numbered *definitions*: what its spans, resources and scopes repeat.
//! A row names its span type, and has only the values that this leaves open. A batch carries those of its
//! definitions that the receiver lacks, so the first one can be decoded alone. The receiver collects
//! them in a [`TypeStore`].
//!
//! Stored form: the ID of the sender's table (8 bytes); the streams `codes` and `text`, each as its raw
//! length (varint) and a zstd frame (bytes); the streams `bits` and `plain` (bytes); the CRC-32C of all that.
//!
//! `codes` begins with the number of [definitions](definition), which follow. Then come runs of spans:
//! the numbers of a resource and a scope, the number of rows, and for each row these varints.
//!
//! 1. The number of its type.
//! 2. Its trace ID and its span ID, and its parent's ID if the type has one. Each is 0 if the ID follows
//!    in `plain`, and otherwise counts back among the IDs that the batch has had.
//! 3. The codes of two [varying numbers](crate::encoding::varying_number), with their bits in `bits`: how
//!    far its start is from the last one of its trace or else of the batch (twice the code, plus one if
//!    it is earlier), and its duration.
//! 4. Its open values: a [`StringCode`], a zigzag integer, or nothing for a double, which is in `plain`.
//! 5. Its size as OTLP without its open strings, less the size that its type has for that (zigzag).

mod decode;
mod definition;
mod encode;
mod hex_id;
mod otlp;
mod type_store;
mod type_table;

pub use self::decode::DecodedBatch;
pub(crate) use self::decode::{TypedSpan, TypedValue};
pub use self::definition::DefinitionSet;
pub use self::encode::{BatchEncoder, EncodedBatch, SpanEnvelope};
pub use self::type_store::TypeStore;
pub use self::type_table::TypeTable;

const SECTION: &str = "typed batch";

/// The code of an ID that the batch has not had.
const NEW_ID: u32 = 0;

/// How a row gives an open string.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StringCode {
    /// Its length follows, and it is in `text`.
    Text,
    /// It is an [ID](hex_id) of lower case digits. The number of its bytes follows, which are in `plain`.
    Hex,
    /// It is a UUID in lower case, whose 16 bytes are in `plain`.
    Uuid,
    /// A string of these three kinds, counted back from the latest one.
    Earlier(u32),
    /// The number of a constant.
    Constant(u32),
}

impl StringCode {
    #[inline]
    fn to_number(self) -> u64 {
        match self {
            StringCode::Text => 0,
            StringCode::Hex => 1,
            StringCode::Uuid => 2,
            StringCode::Earlier(back) => 3 + 2 * u64::from(back),
            StringCode::Constant(number) => 4 + 2 * u64::from(number),
        }
    }

    #[inline]
    const fn from_number(code: u32) -> StringCode {
        match code {
            0 => StringCode::Text,
            1 => StringCode::Hex,
            2 => StringCode::Uuid,
            _ if code.is_multiple_of(2) => StringCode::Constant(code / 2 - 2),
            _ => StringCode::Earlier(code / 2 - 1),
        }
    }
}
