//! Protobuf field presence: whether a zero or null JSON value is written.

/// Whether zero and null values of a field are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FieldPresence {
    /// Zero values are the same as absent ones and left out.
    NonZero,
    /// A member of a `oneof`: written also when zero, absent when null.
    Explicit,
    /// An element of an array: always written, null as zero.
    Element,
}
