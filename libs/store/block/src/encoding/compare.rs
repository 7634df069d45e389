//! Compares short byte strings without a call to `memcmp`.
//!
//! Indexing and shredding compare a key and a value for every attribute. Most have a few bytes or
//! none, so the call costs more than the comparison.

/// The same as `a == b`, and quicker for up to 32 bytes.
#[inline]
pub(crate) fn bytes_equal(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len()
        && match a.len() {
            0 => true,
            1 => a[0] == b[0],
            2..4 => ends_equal::<2>(a, b),
            4..8 => ends_equal::<4>(a, b),
            8..16 => ends_equal::<8>(a, b),
            16..=32 => ends_equal::<16>(a, b),
            _ => a == b,
        }
}

/// Compares the first and the last `N` bytes, which cover a string of up to twice that length.
#[inline]
fn ends_equal<const N: usize>(a: &[u8], b: &[u8]) -> bool {
    a.first_chunk::<N>() == b.first_chunk::<N>() && a.last_chunk::<N>() == b.last_chunk::<N>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_is_found_at_every_position_and_length() {
        for length in 0..40u8 {
            let a: Vec<u8> = (0..length).collect();
            assert!(bytes_equal(&a, &a.clone()));
            for at in 0..a.len() {
                let mut b = a.clone();
                b[at] ^= 0x80;
                assert!(!bytes_equal(&a, &b), "{length} bytes, position {at}");
                assert!(!bytes_equal(&a, &a[..at]));
            }
        }
    }
}
