//! Encodings of numbers and bytes that all sections of a block share.

pub(crate) mod bitpacking;
pub(crate) mod codec;
pub(crate) mod compare;
pub(crate) mod hash;
pub(crate) mod simd;
pub(crate) mod varying_number;
