//! The open values of a field in a page: those that the [types](super::types) of their rows lack.
//!
//! Strings begin with the number of *own* values, which the page stores itself (varint). These follow
//! in the order of their first use, in form 1 or 2 of [`super::values`]. Unless all values are new ones,
//! a [`ValueCode`] for each comes last. Numbers are a column of [`super::values`].

use clew_model::wire::put_varint;

/// How a page names an open string. Most repeats are within a trace, and get small codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueCode {
    /// The next own value.
    New,
    /// The open value before this one.
    Same,
    /// An own value, counted back from the latest new one.
    Earlier(u32),
    /// An ordinal in the value dictionary.
    Shared(u32),
}

impl ValueCode {
    #[inline]
    pub(super) fn put(self, out: &mut Vec<u8>) {
        let code = match self {
            ValueCode::New => 0,
            ValueCode::Same => 1,
            ValueCode::Earlier(back) => 2 + 2 * u64::from(back),
            ValueCode::Shared(ordinal) => 3 + 2 * u64::from(ordinal),
        };
        put_varint(out, code);
    }

    #[inline]
    pub(super) const fn from_number(code: u32) -> ValueCode {
        match code {
            0 => ValueCode::New,
            1 => ValueCode::Same,
            _ if code.is_multiple_of(2) => ValueCode::Earlier(code / 2 - 1),
            _ => ValueCode::Shared(code / 2 - 1),
        }
    }
}
