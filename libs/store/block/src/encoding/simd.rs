//! Uses the instructions of newer processors where they exist. The build targets plain x86-64,
//! which cannot even count the bits of a word in one instruction.

use fearless_simd::{Level, dispatch};

/// Runs a copy of `work` that was compiled for this processor. Only code that is inlined into the
/// closure benefits, so mark the closure with `#[inline(always)]`.
#[inline(always)]
pub fn with_simd_dispatch<R>(work: impl FnOnce() -> R) -> R {
    dispatch!(Level::new(), _ => work())
}
