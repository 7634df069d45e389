//! The hash functions of this crate: [`table_hash`] for tables in memory, and [`hash64`] wherever
//! the result must be the same in every release and on every machine.
//!
//! With the seeds 0 and 1, `hash64` is part of the block format (trace ID filters, long values) and must
//! never change. `fold(a, b)` is the exclusive or of the two halves of the 128-bit product.
//!
//! ```text
//! state = seed ^ fold(length ^ A, B)
//! for each 8-byte little-endian word, the last one filled up with zeros:
//!     state = fold(state ^ word, A)
//! hash = fold(state ^ B, C)
//! ```

use std::hash::Hasher;

use foldhash::SharedSeed;
use foldhash::quality::FoldHasher;

const A: u64 = 0x9e37_79b9_7f4a_7c15;
const B: u64 = 0xc2b2_ae3d_27d4_eb4f;
const C: u64 = 0x1656_67b1_9e37_79f9;

#[inline]
#[allow(clippy::cast_possible_truncation, reason = "both halves of the product are used")]
fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a).wrapping_mul(u128::from(b));
    (product as u64) ^ ((product >> 64) as u64)
}

#[inline]
pub(crate) fn hash64(seed: u64, bytes: &[u8]) -> u64 {
    let mut state = seed ^ fold(bytes.len() as u64 ^ A, B);
    let (words, rest) = bytes.as_chunks::<8>();
    for word in words {
        state = fold(state ^ u64::from_le_bytes(*word), A);
    }
    if !rest.is_empty() {
        // Copying a variable number of bytes into a word would call `memcpy`.
        let word = match bytes.last_chunk() {
            Some(last) => u64::from_le_bytes(*last) >> (64 - 8 * rest.len()),
            None => rest.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte)),
        };
        state = fold(state ^ word, A);
    }
    fold(state ^ B, C)
}

/// Several times as fast as [`hash64`] on long values, and without a loop for short ones. Like
/// the hashes of `hashbrown`, its results differ between processes.
#[inline]
pub(crate) fn table_hash(seed: u64, bytes: &[u8]) -> u64 {
    let mut hasher = table_hasher(seed);
    hasher.write(bytes);
    hasher.write_usize(bytes.len());
    hasher.finish()
}

/// As [`table_hash`], for several numbers.
#[inline]
pub(crate) fn table_hasher(seed: u64) -> impl Hasher {
    FoldHasher::with_seed(seed, SharedSeed::global_random())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_hashes_never_change() {
        assert_eq!(hash64(0, b""), 0x6ad7_6fae_d696_1fb9);
        assert_eq!(hash64(0, b"clew"), 0xcf3f_6364_ef97_b1b8);
        assert_eq!(hash64(0, &[0xff; 16]), 0xfffb_0666_4a1d_edf4);
        assert_eq!(hash64(1, &[0xff; 16]), 0xb65b_10da_ed67_3dbc);
    }

    #[test]
    fn the_last_word_is_filled_up_with_zeros() {
        for length in 0..30u8 {
            let bytes: Vec<u8> = (0..length).map(|at| 200 + at).collect();
            let mut state = 7 ^ fold(u64::from(length) ^ A, B);
            for chunk in bytes.chunks(8) {
                let mut word = [0; 8];
                word[..chunk.len()].copy_from_slice(chunk);
                state = fold(state ^ u64::from_le_bytes(word), A);
            }
            assert_eq!(hash64(7, &bytes), fold(state ^ B, C), "{length} bytes");
        }
    }

    #[test]
    fn length_and_seed_matter() {
        assert_ne!(hash64(0, b"a"), hash64(0, b"a\0"));
        assert_ne!(hash64(0, b"a"), hash64(1, b"a"));
    }
}
