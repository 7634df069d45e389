//! Reads and writes the numbers and strings of encoded rollups and span trees.

use std::sync::Arc;

use clew_model::byte_reader::{ByteReader, DecodeContext};
use clew_model::wire::{self, put_varint};

/// A rollup that cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the rollup is damaged: {0}")]
pub struct RollupDecodeError(pub(crate) &'static str);

impl RollupDecodeError {
    pub const fn reason(self) -> &'static str {
        self.0
    }
}

pub(crate) const SHORT: RollupDecodeError = RollupDecodeError("unexpected end");
pub(crate) const OUT_OF_RANGE: RollupDecodeError = RollupDecodeError("a number is out of range");

#[derive(Debug, Clone, Copy)]
pub(crate) struct RollupContext;

impl DecodeContext for RollupContext {
    type Error = RollupDecodeError;

    fn truncated(self) -> RollupDecodeError {
        SHORT
    }

    fn corrupt(self, reason: &'static str) -> RollupDecodeError {
        RollupDecodeError(reason)
    }
}

pub(crate) type RollupInput<'a> = ByteReader<'a, RollupContext>;

#[inline]
pub(crate) fn reader(bytes: &[u8]) -> RollupInput<'_> {
    RollupInput::new(RollupContext, bytes)
}

/// [`wire::zigzag`] for a difference that has wrapped around.
pub(crate) const fn zigzag(difference: u64) -> u64 {
    wire::zigzag(difference.cast_signed())
}

pub(crate) const fn unzigzag(number: u64) -> u64 {
    wire::unzigzag(number).cast_unsigned()
}

/// Reads `count` varints.
pub(super) fn read_column(
    input: &mut RollupInput<'_>,
    count: usize,
) -> Result<Vec<u64>, RollupDecodeError> {
    if input.rest().get(..count).ok_or(SHORT)?.is_ascii() {
        return Ok(input.take(count)?.iter().copied().map(u64::from).collect());
    }
    // A copy stays in registers.
    let (mut column, mut copy) = (vec![0; count], *input);
    for value in &mut column {
        *value = copy.long_varint()?;
    }
    *input = copy;
    Ok(column)
}

pub(crate) fn put_text(out: &mut Vec<u8>, text: &str) {
    put_varint(out, text.len() as u64);
    out.extend_from_slice(text.as_bytes());
}

pub(crate) fn put_texts(out: &mut Vec<u8>, texts: &[Arc<str>]) {
    put_varint(out, texts.len() as u64);
    texts.iter().for_each(|text| put_text(out, text));
}

pub(crate) fn read_texts(input: &mut RollupInput<'_>) -> Result<Vec<Arc<str>>, RollupDecodeError> {
    (0..input.count(1)?).map(|_| input.text().map(Arc::from)).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn columns_round_trip(numbers in prop::collection::vec((any::<u64>(), 0u32..64), 0..20)) {
            let numbers = Vec::from_iter(numbers.into_iter().map(|(bits, shift)| bits >> shift));
            let mut bytes = Vec::new();
            numbers.iter().for_each(|number| put_varint(&mut bytes, *number));
            prop_assert_eq!(read_column(&mut reader(&bytes), numbers.len() + 1), Err(SHORT));
            prop_assert_eq!(read_column(&mut reader(&bytes), numbers.len()), Ok(numbers));
        }
    }
}
